// Tests network.hpp: subnet arithmetic, interface names, request validation and idempotent removal.
// SPDX-License-Identifier: Apache-2.0
#include "skep/cpp/network.hpp"

#include <set>

#include "tests/unit/sdk/fake_host.hpp"

namespace skep::sdk::test {
namespace {

class Nowhere final : public NetworkDriver {
 public:
  CreatedNetwork create(const CreateNetwork& request) override {
    last_create = request;
    CreatedNetwork created;
    created.mtu = request.mtu != 0 ? request.mtu : 1500;
    return created;
  }
  void remove(const std::string& id) override { gone(id); }
  CreatedEndpoint endpoint_create(const CreateEndpoint& request) override { gone(request.network); }
  void endpoint_remove(const std::string&, const std::string& id) override { gone(id); }
  std::string join(const JoinEndpoint& request) override {
    last_join = request;
    return request.interface;
  }
  void leave(const std::string& /*network*/, const std::string& endpoint,
             const std::string& /*netns*/) override {
    gone(endpoint);
  }
  std::vector<std::string> check(const std::string&, const std::string& id) override { gone(id); }
  NetworkList list() override { return {}; }
  void restore(const RestoreNetworkObject& request) override { gone(request.id); }
  int64_t peers_apply(const Apply<Peer>& change) override {
    peers = change.upsert;
    return change.generation;
  }

  CreateNetwork last_create;
  JoinEndpoint last_join;
  std::vector<Peer> peers;

 private:
  [[noreturn]] static void gone(const std::string& id) {
    throw Failure(SKEP_E_NOTFOUND, "there is no " + id);
  }
};

struct Networks : HostOf<Nowhere> {
  Networks() { REQUIRE(configure().status == SKEP_OK); }
  Outcome network(skep_call skep_network_1::*member, const json& request) {
    return call(table<skep_network_1>(SKEP_NETWORK_1).*member, request.dump());
  }
};

}  // namespace

TEST_CASE("a subnet is parsed, or refused with its field's name") {
  const Ipv4Subnet subnet = Ipv4Subnet::read("10.1.2.0/29", "subnet");
  CHECK(subnet.text() == "10.1.2.0/29");
  CHECK(subnet.size() == 8);
  CHECK(Ipv4Subnet::text_of(subnet.last()) == "10.1.2.7");
  CHECK(subnet.text_of_host(subnet.first + 3) == "10.1.2.3/29");
  CHECK(subnet.is_host(subnet.first + 1));
  CHECK_FALSE(subnet.is_host(subnet.first));
  CHECK_FALSE(subnet.is_host(subnet.last()));
  CHECK(subnet.overlaps(Ipv4Subnet::read("10.1.0.0/16", "s")));
  CHECK(Ipv4Subnet::read("10.1.0.0/16", "s").overlaps(subnet));
  CHECK_FALSE(subnet.overlaps(Ipv4Subnet::read("10.1.2.8/29", "s")));
  for (const char* wrong : {"", "10.1.2.0", "10.1.2.0/", "10.1.2.1/29", "10.1.2.0/31", "10.0.0.0/7",
                            "10.1.2.0/2x", "10.1.2/24", "fd00::/64", "10.1.2.0/029"}) {
    CHECK_THROWS_WITH(Ipv4Subnet::read(wrong, "subnet"), Catch::StartsWith("\"subnet\" must be"));
  }
}

TEST_CASE("an interface name fits the kernel's limit and is stable and unique per id") {
  std::set<std::string> names;
  for (int i = 0; i < 1000; ++i)
    names.insert(interface_name("prt", "endpoint-" + std::to_string(i)));
  CHECK(names.size() == 1000);
  for (const std::string& name : names) REQUIRE(name.size() == 15);
  CHECK(interface_name("prt", "a") == interface_name("prt", "a"));
  CHECK(interface_name("bri", "a") != interface_name("prt", "a"));
}

TEST_CASE("network requests are validated first, and removing a missing object succeeds") {
  Networks host;
  const json create = {{"network", "n"}, {"name", "mine"}, {"mtu", 1400}};
  CHECK(host.network(&skep_network_1::create, create).reply.at("mtu") == 1400);
  CHECK(
      host.network(&skep_network_1::create, {{"network", "n"}, {"name", "m"}, {"mtu", 67}}).error ==
      "\"mtu\" must be from 68 to 65535");
  json join = {{"network", "n"}, {"endpoint", "e"}, {"netns", "/n"}, {"interface", "eth0"}};
  CHECK(host.network(&skep_network_1::join, join).reply == json{{"interface", "eth0"}});
  join["interface"] = "a/b";
  CHECK(host.network(&skep_network_1::join, join).status == SKEP_E_INVALID);
  join["netns"] = "n";
  CHECK(host.network(&skep_network_1::join, join).error == "\"netns\" must be an absolute path");
  const json endpoint = {{"network", "n"}, {"endpoint", "e"}};
  CHECK(host.network(&skep_network_1::remove, endpoint).status == SKEP_OK);
  CHECK(host.network(&skep_network_1::endpoint_remove, endpoint).status == SKEP_OK);
  CHECK(host.network(&skep_network_1::leave, endpoint).status == SKEP_OK);
  CHECK(host.network(&skep_network_1::check, endpoint).status == SKEP_E_NOTFOUND);
  CHECK(host.network(&skep_network_1::endpoint_create, endpoint).status == SKEP_E_NOTFOUND);
  CHECK(host.base(&skep_base_1::restore, {{"id", "n"}, {"handle", nullptr}}).status ==
        SKEP_E_NOTFOUND);
}

TEST_CASE("a tunnel and the options of a join reach the driver") {
  Networks host;
  json request = {{"network", "n"}, {"name", "mine"}, {"ingress", true}};
  request["tunnel"] = {{"id", 0}, {"port", 4790}, {"local", "192.0.2.1"}};
  host.network(&skep_network_1::create, request);
  CHECK(host.driver().last_create.ingress);
  CHECK(host.driver().last_create.tunnel == Tunnel{0, 4790, "192.0.2.1"});
  request["tunnel"]["local"] = "here";
  CHECK(host.network(&skep_network_1::create, request).error ==
        "\"tunnel.local\" must be an IPv4 address");
  request = {{"network", "n"}, {"endpoint", "e"}, {"netns", "/n"}, {"interface", "eth1"}};
  request.update({{"default_route", false}, {"isolated", true}});
  host.network(&skep_network_1::join, request);
  CHECK_FALSE(host.driver().last_join.default_route);
  CHECK(host.driver().last_join.isolated);
}

TEST_CASE(
    "a network driver has only the global operations that it overrides, and gets whole sets") {
  Networks host;
  CHECK(host.table<skep_network_1>(SKEP_NETWORK_1).ingress_tunnel == nullptr);
  json page = {{"network", "n"}, {"base_generation", 0}, {"generation", 3}, {"more", true}};
  page["upsert"][0] = {{"endpoint", "a"},
                       {"address", "10.0.0.2"},
                       {"mac", "02:42:0a:00:00:02"},
                       {"node_address", "192.0.2.2"}};
  CHECK(host.network(&skep_network_1::peers_apply, page).reply.at("generation") == 0);
  CHECK(host.driver().peers.empty());
  page["more"] = false;
  page["upsert"][0]["endpoint"] = "b";
  CHECK(host.network(&skep_network_1::peers_apply, page).reply.at("generation") == 3);
  REQUIRE(host.driver().peers.size() == 2);
  CHECK(host.driver().peers[0].node_address == "192.0.2.2");
  CHECK(host.driver().peers[1].endpoint == "b");
}

}  // namespace skep::sdk::test
