// Tests the wrapper's balancer request parsing, and lb-null, the example that implements the full
// generation contract.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/examples/lb-null/driver.cpp"
#include "tests/unit/sdk/fake_host.hpp"

namespace skep::sdk::test {
namespace {

struct Balancer : HostOf<NullBalancer> {
  Balancer() { REQUIRE(configure({{"max_backends", 2}}).status == SKEP_OK); }

  static json service(const std::string& id, int backends = 1) {
    json list = json::array();
    for (int i = 0; i < backends; ++i) {
      list.push_back(
          {{"task", "t" + std::to_string(i)}, {"address", "10.0.0." + std::to_string(i)}});
    }
    return {{"service", id},
            {"ports", {{{"protocol", "tcp"}, {"published", 80}, {"target", 8080}}}},
            {"backends", list}};
  }
  Outcome apply(int64_t base, int64_t generation, const json& upsert,
                const std::vector<std::string>& remove = {}) {
    return lb(&skep_lb_1::apply, {{"scope", "ingress"},
                                  {"base_generation", base},
                                  {"generation", generation},
                                  {"upsert", upsert},
                                  {"remove", remove}});
  }
  std::vector<std::string> in_force() {
    std::vector<std::string> ids;
    const Outcome dumped = lb(&skep_lb_1::dump, {{"scope", "ingress"}});
    for (const json& one : dumped.reply.at("services")) {
      ids.push_back(one.at("service"));
    }
    return ids;
  }
};

using Names = std::vector<std::string>;

}  // namespace

TEST_CASE("an apply moves a scope from its generation to the next, and only from there") {
  Balancer host;
  CHECK(host.lb(&skep_lb_1::dump, {{"scope", "ingress"}}).status == SKEP_E_NOTFOUND);
  CHECK(host.apply(0, 5, json::array({Balancer::service("a"), Balancer::service("b")}))
            .reply.at("generation") == 5);
  CHECK(host.in_force() == Names{"a", "b"});

  SECTION("a change leaves the rest alone") {
    CHECK(host.apply(5, 6, json::array({Balancer::service("c")}), {"a", "unknown"}).status ==
          SKEP_OK);
    CHECK(host.in_force() == Names{"b", "c"});
  }
  SECTION("a change with another base is refused and changes nothing") {
    CHECK(host.apply(4, 7, json::array({Balancer::service("c")})).status == SKEP_E_PRECONDITION);
    CHECK(host.in_force() == Names{"a", "b"});
  }
  SECTION("a stale change succeeds without effect and reports the current generation") {
    CHECK(host.apply(0, 5, json::array({Balancer::service("c")})).reply.at("generation") == 5);
    CHECK(host.apply(3, 4, json::array({Balancer::service("c")})).reply.at("generation") == 5);
    CHECK(host.in_force() == Names{"a", "b"});
  }
  SECTION("a full state replaces everything") {
    CHECK(host.apply(0, 9, json::array({Balancer::service("c")})).status == SKEP_OK);
    CHECK(host.in_force() == Names{"c"});
  }
  SECTION("failed services are named, the rest are applied, and the generation stays") {
    const auto outcome =
        host.apply(5, 6, json::array({Balancer::service("c"), Balancer::service("d", 3)}));
    CHECK(outcome.status == SKEP_E_INTERNAL);
    CHECK(outcome.reply.at("failed").at(0).at("service") == "d");
    CHECK(host.in_force() == Names{"a", "b", "c"});
    CHECK(host.apply(5, 7, json::array({Balancer::service("d", 2)})).reply.at("generation") == 7);
  }
  SECTION("release removes everything and is idempotent") {
    CHECK(host.lb(&skep_lb_1::release, {{"scope", "ingress"}}).status == SKEP_OK);
    CHECK(host.lb(&skep_lb_1::release, {{"scope", "ingress"}}).status == SKEP_OK);
    CHECK(host.lb(&skep_lb_1::dump, {{"scope", "ingress"}}).status == SKEP_E_NOTFOUND);
    CHECK(host.apply(0, 1, json::array({Balancer::service("a")})).status == SKEP_OK);
  }
}

TEST_CASE("the pages of a full state reach the driver as one change") {
  Balancer host;
  REQUIRE(host.apply(0, 1, json::array({Balancer::service("a")})).status == SKEP_OK);
  json page = {{"scope", "ingress"}, {"base_generation", 0}, {"generation", 2}, {"more", true}};
  page["upsert"] = json::array({Balancer::service("b")});
  CHECK(host.lb(&skep_lb_1::apply, page).reply.at("generation") == 0);
  CHECK(host.in_force() == Names{"a"});
  const json last = json::array({Balancer::service("c")});

  SECTION("the last page applies all pages") {
    CHECK(host.apply(0, 2, last).reply.at("generation") == 2);
    CHECK(host.in_force() == Names{"b", "c"});
  }
  SECTION("another generation drops the pages") {
    host.apply(0, 3, last);
    CHECK(host.in_force() == Names{"c"});
  }
  SECTION("release drops the pages") {
    host.lb(&skep_lb_1::release, {{"scope", "ingress"}});
    host.apply(0, 2, last);
    CHECK(host.in_force() == Names{"c"});
  }
  SECTION("a diff can't be paged") {
    page["base_generation"] = 1;
    CHECK(host.lb(&skep_lb_1::apply, page).status == SKEP_E_INVALID);
  }
}

TEST_CASE("a backend's node address and MAC come back in a dump") {
  Balancer host;
  json service = Balancer::service("a");
  service["backends"][0].update({{"node_address", "192.0.2.1"}, {"mac", "02:42:0a:00:00:02"}});
  REQUIRE(host.apply(0, 1, json::array({service})).status == SKEP_OK);
  json dumped = host.lb(&skep_lb_1::dump, {{"scope", "ingress"}}).reply["services"][0];
  CHECK(dumped["backends"][0]["node_address"] == "192.0.2.1");
  CHECK(dumped["backends"][0]["mac"] == "02:42:0a:00:00:02");
}

TEST_CASE("a service's allowed clients and closed ports come back in a dump") {
  Balancer host;
  json service = Balancer::service("a");
  service["allow"] = json::array({"192.0.2.0/24"});
  service["closed_ports"] = service["ports"];
  service["closed_ports"][0]["published"] = 81;
  REQUIRE(host.apply(0, 1, json::array({service})).status == SKEP_OK);
  json dumped = host.lb(&skep_lb_1::dump, {{"scope", "ingress"}}).reply["services"][0];
  CHECK(dumped["allow"] == service["allow"]);
  CHECK(dumped["closed_ports"][0]["published"] == 81);
}

TEST_CASE("an endpoint is attached once, and a conflicting attach is refused") {
  Balancer host;
  json request = {{"scope", "net"}, {"endpoint", "e"}, {"addresses", {"10.0.0.2/24"}}};
  CHECK(host.lb(&skep_lb_1::endpoint_attach, request).status == SKEP_OK);
  CHECK(host.lb(&skep_lb_1::endpoint_attach, request).status == SKEP_OK);
  request["interface"] = "eth7";
  CHECK(host.lb(&skep_lb_1::endpoint_attach, request).status == SKEP_E_EXISTS);
  CHECK(host.lb(&skep_lb_1::endpoint_detach, request).status == SKEP_OK);
  CHECK(host.lb(&skep_lb_1::endpoint_detach, request).status == SKEP_OK);
  CHECK(host.lb(&skep_lb_1::endpoint_attach, request).status == SKEP_OK);
}

TEST_CASE("an invalid entry is reported by position, and nothing is applied") {
  Balancer host;
  const auto refusal = [&](const char* pointer, const json& value) {
    json service = Balancer::service("a", 2);
    service[json::json_pointer(pointer)] = value;
    const auto outcome = host.apply(0, 1, json::array({Balancer::service("b"), service}));
    CHECK(outcome.status == SKEP_E_INVALID);
    return outcome.error;
  };
  CHECK(refusal("/ports/0/published", 0) ==
        "\"upsert[1].ports[0].published\" must be from 1 to 65535");
  CHECK(refusal("/ports/0/protocol", "icmp") ==
        "\"upsert[1].ports[0].protocol\" must be one of \"tcp\", \"udp\"");
  CHECK(refusal("/backends/1/address", "localhost") ==
        "\"upsert[1].backends[1].address\" must be an IP address");
  CHECK(refusal("/backends/1/task", nullptr) == "\"upsert[1].backends[1].task\" is missing");
  CHECK(refusal("/backends", nullptr) == "\"upsert[1].backends\" is missing");
  CHECK(refusal("/allow", json::array({"10.0.0.1"})) ==
        "\"upsert[1].allow[0]\" must be an IP address with a prefix");
  CHECK(refusal("/vips", {"10.0.0.1/24"}) == "\"upsert[1].vips[0]\" must be an IP address");
  CHECK(host.lb(&skep_lb_1::dump, {{"scope", "ingress"}}).status == SKEP_E_NOTFOUND);
  json endpoint = {{"scope", "net"}, {"endpoint", "e"}, {"addresses", {"10.0.0.2/33"}}};
  CHECK(host.lb(&skep_lb_1::endpoint_attach, endpoint).error ==
        "\"addresses[0]\" must be an IP address with a prefix");
}

}  // namespace skep::sdk::test
