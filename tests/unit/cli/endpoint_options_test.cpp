// The syntax of --publish and --network, and how ports are shown.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/endpoint_options.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

namespace skep::cli {
namespace {

std::string ports_column(const Strings& published) {
  Json spec;
  REQUIRE(edit_ports({.add = published, .remove = {}}, spec));
  return ingress_ports_text(spec["EndpointSpec"]["Ports"]);
}

TEST_CASE("published ports are read in the short and in the long syntax") {
  CHECK(compact(parse_published_ports("8080:80/UDP").value()) ==
        R"([{"Protocol":"udp","TargetPort":80,"PublishedPort":8080,"PublishMode":"ingress"}])");
  CHECK(compact(parse_published_ports("Published=1,target=2,mode=host,protocol=udp").value()) ==
        R"([{"Protocol":"udp","TargetPort":2,"PublishedPort":1,"PublishMode":"host"}])");
  for (const char* wrong :
       {"", "99999", "80:", "9-8", "1-2:1-3", "1:1-2", "80/icmp", "127.0.0.1:80:80", "published=80",
        "target=80,x", "target=80,x=1", "target=80,mode=mesh"}) {
    INFO(wrong);
    CHECK_FALSE(parse_published_ports(wrong));
  }
}

TEST_CASE("a range of ports is sent port by port and shown as a range") {
  CHECK(parse_published_ports("8000-8002:80-82")->size() == 3);
  CHECK(ports_column({"53:53/udp", "8000-8002:80-82"}) == "*:8000-8002->80-82/tcp, *:53->53/udp");
  CHECK(ports_column({"8000-8002:80", "8003:81"}) == "*:8000-8002->80/tcp, *:8003->81/tcp");
  CHECK(ports_column({"80-81"}) == "*:0->80/tcp, *:0->81/tcp");
}

TEST_CASE("a service's network is a name, or fields with aliases") {
  CHECK(compact(parse_network_attachment("Net").value()) == R"({"Target":"Net"})");
  CHECK(compact(parse_network_attachment("alias=a,name=n,alias=b,driver-opt=k=v").value()) ==
        R"({"Target":"n","Aliases":["a","b"],"DriverOpts":{"k":"v"}})");
  for (const char* wrong : {"", "alias=a", "name=n,ip=10.0.0.1", "name=n,alias"}) {
    INFO(wrong);
    CHECK_FALSE(parse_network_attachment(wrong));
  }
}

}  // namespace
}  // namespace skep::cli
