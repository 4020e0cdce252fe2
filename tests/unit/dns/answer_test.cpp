// Tests name visibility and the replies' wire format.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/answer.hpp"

#include <catch2/catch.hpp>
#include <ctime>

#include "daemon/dns/control.hpp"
#include "tests/unit/dns/messages.hpp"

namespace skep::dns {
namespace {

struct TwoNetworks {
  TwoNetworks() {
    add("front", record("10.0.1.2", {"Web", "www"}));
    add("back", record("10.0.2.2", {"db"}));
  }
  void add(const std::string& zone, const Record& one) {
    names.apply({.zone = zone, .name = zone + "_net", .upsert = {one}});
  }
  Decision decision(const std::string& query, Transport transport = Transport::udp) {
    return decide(query, transport, names, client, random);
  }
  Reply ask(const std::string& name, ldns_rr_type type = LDNS_RR_TYPE_A, uint16_t edns_bytes = 0) {
    return Reply(decision(query_for(name, type, edns_bytes)).reply);
  }
  bool forwards(const std::string& name) {
    return decision(query_for(name)).action == Decision::Action::forward;
  }

  NameTable names;
  Client client{.zones = {"unknown", "front"}};
  std::minstd_rand random;
};

TEST_CASE_METHOD(TwoNetworks,
                 "a name resolves case-insensitively, by alias and with its network's name") {
  const Reply reply = ask(GENERATE("web", "WEB", "www", "web.Front_net"));
  CHECK(reply.answers == Texts{"10.0.1.2"});
  CHECK(reply.ttl <= 5);
}

TEST_CASE_METHOD(TwoNetworks, "names and addresses of other networks are treated as unknown") {
  const std::string name = GENERATE("db", "db.back_net", "web.back_net", "web\\.front_net",
                                    "2.2.0.10.in-addr.arpa", ".");
  CHECK(forwards(name));
  CHECK(ask(name).code == LDNS_RCODE_SERVFAIL);
}

TEST_CASE_METHOD(TwoNetworks, "a link's alias comes first, while the task sees what it means") {
  add("front", record("10.0.1.3", {"other"}));
  client.links = {{"WWW", "other"}, {"web", "stopped"}, {"store", "db"}};
  client = std::get<Client>(decode_command(encode_command(client)).value());
  CHECK(ask("www").answers == Texts{"10.0.1.3"});
  CHECK(ask("web").answers == Texts{"10.0.1.2"});
  CHECK(forwards("store"));
}

TEST_CASE_METHOD(TwoNetworks, "a full change in parts removes old names only with its last part") {
  const ZoneChange first{
      .zone = "front", .full = true, .upsert = {record("10.0.1.3", {"new"})}, .more = true};
  names.apply(std::get<ZoneChange>(decode_command(encode_command(first)).value()));
  CHECK(ask("web").answers == Texts{"10.0.1.2"});
  names.apply({.zone = "front"});
  CHECK(forwards("web"));
  CHECK(ask("new").answers == Texts{"10.0.1.3"});
}

// Moby's CVE-2024-29018.
TEST_CASE_METHOD(TwoNetworks, "a confined task's queries go to no server but its own") {
  client.confined = true;
  CHECK_FALSE(forwards("secret.example.org"));
  CHECK(ask("secret.example.org").code == LDNS_RCODE_SERVFAIL);
  CHECK(ask("web").answers == Texts{"10.0.1.2"});
  client.upstreams = {"10.0.1.53"};
  CHECK(forwards("secret.example.org"));
}

TEST_CASE_METHOD(TwoNetworks, "other types of a known name get an empty answer, not NXDOMAIN") {
  const Reply reply = ask("web", GENERATE(LDNS_RR_TYPE_AAAA, LDNS_RR_TYPE_MX, LDNS_RR_TYPE_PTR));
  CHECK(reply.code == LDNS_RCODE_NOERROR);
  CHECK(reply.answers.empty());
}

TEST_CASE_METHOD(TwoNetworks, "of a known domain, only types without addresses are forwarded") {
  Record shop = record("10.0.1.3", {"shop.test"});
  shop.reserved = {"idle.test"};
  add("front", shop);
  const auto leaves = [&](const std::string& name, ldns_rr_type type) {
    return decision(query_for(name, type)).action == Decision::Action::forward;
  };
  const std::string name = GENERATE("shop.test", "idle.test");
  for (const auto type : {LDNS_RR_TYPE_TXT, LDNS_RR_TYPE_SOA, LDNS_RR_TYPE_MX, LDNS_RR_TYPE_CAA})
    CHECK(leaves(name, type));
  for (const auto type :
       {LDNS_RR_TYPE_A, LDNS_RR_TYPE_AAAA, LDNS_RR_TYPE_CNAME, LDNS_RR_TYPE_HTTPS})
    CHECK_FALSE(leaves(name, type));
  CHECK_FALSE(leaves("web", LDNS_RR_TYPE_TXT));
  client.confined = true;
  CHECK_FALSE(leaves(name, LDNS_RR_TYPE_TXT));
}

TEST_CASE_METHOD(TwoNetworks, "a reverse lookup returns the first name, if DNS can represent it") {
  CHECK(ask("2.1.0.10.IN-ADDR.arpa", LDNS_RR_TYPE_PTR).answers == Texts{"Web.front_net."});
  add("front", record("10.0.1.2", {std::string(64, 'x')}));
  CHECK(ask("2.1.0.10.in-addr.arpa", LDNS_RR_TYPE_PTR).answers.empty());
}

TEST_CASE_METHOD(TwoNetworks,
                 "a name in the task's own stack wins, then one in the first network") {
  client.zones = {"front", "back"};
  add("front", record("10.0.1.3", {"a_app", "app"}, "a"));
  add("front", record("10.0.1.4", {"b_app", "app"}, "b"));
  add("back", record("10.0.2.5", {"c_app", "app"}, "c"));
  CHECK(ask("app").answers.size() == 2);
  client.stack = "b";
  CHECK(ask("app").answers == Texts{"10.0.1.4"});
  CHECK(ask("a_app").answers == Texts{"10.0.1.3"});
  client.stack = "c";
  CHECK(ask("app").answers == Texts{"10.0.2.5"});
}

TEST_CASE_METHOD(TwoNetworks,
                 "a reserved name without an address gets NXDOMAIN, and stays inside") {
  Record service = record("10.0.1.3", {"a_app"}, "a");
  service.reserved = {"tasks.app"};
  add("front", service);
  CHECK_FALSE(forwards("tasks.app"));
  CHECK(ask("Tasks.app.front_net", LDNS_RR_TYPE_AAAA).code == LDNS_RCODE_NXDOMAIN);
  add("front", record("10.0.1.4", {"tasks.app"}, "b"));
  CHECK(ask("tasks.app").answers == Texts{"10.0.1.4"});
  client.stack = "a";
  CHECK(ask("tasks.app").code == LDNS_RCODE_NXDOMAIN);
  names.apply({.zone = "front", .remove = {"10.0.1.3", "10.0.1.4"}});
  CHECK(forwards("tasks.app"));
}

TEST_CASE_METHOD(TwoNetworks, "a record that is replaced or removed leaves no name behind") {
  SECTION("replaced") {
    add("front", record("10.0.1.2", {}));
  }
  SECTION("removed") {
    names.apply({.zone = "front", .remove = {"10.0.1.2", "unknown"}});
  }
  SECTION("left out of a full change") {
    names.apply({.zone = "front", .full = true});
  }
  SECTION("with its zone") {
    names.keep_zones({"back"});
  }
  CHECK(forwards("www"));
  CHECK(forwards("2.1.0.10.in-addr.arpa"));
}

TEST_CASE_METHOD(TwoNetworks, "many replicas are shuffled and truncated to the client's limit") {
  for (int host = 10; host < 110; ++host)
    add("front", record("10.0.1." + std::to_string(host), {"tasks.web"}));
  const Reply plain = ask("Tasks.web");
  CHECK(plain.truncated);
  CHECK(plain.bytes <= 512);
  CHECK(plain.answers.size() == 30);
  CHECK_FALSE(plain.edns);
  CHECK(plain.answers != ask("tasks.web").answers);
  CHECK(ask("tasks.web", LDNS_RR_TYPE_A, 1232).bytes <= 1232);
  const Reply large = ask("tasks.web", LDNS_RR_TYPE_A, 4096);
  CHECK(large.edns);
  CHECK_FALSE(large.truncated);
  CHECK(large.answers.size() == 100);
  CHECK(Reply(decision(query_for("tasks.web"), Transport::tcp).reply).answers.size() == 100);
}

TEST_CASE_METHOD(TwoNetworks, "anything but an ordinary query gets an error or no reply") {
  const std::string query = query_for("web", LDNS_RR_TYPE_A, 1232);
  const auto code_with = [&](size_t offset, char byte) {
    return Reply(decision(std::string(query).replace(offset, 1, 1, byte)).reply).code;
  };
  CHECK(decision("short").action == Decision::Action::drop);
  CHECK(decision(decision(query).reply).action == Decision::Action::drop);
  CHECK(Reply(decision(query.substr(0, 14)).reply).code == LDNS_RCODE_FORMERR);
  CHECK(code_with(2, 0x28) == LDNS_RCODE_NOTIMPL);  // an update
  CHECK(code_with(5, 2) == LDNS_RCODE_FORMERR);     // two questions
  CHECK(code_with(20, 3) == LDNS_RCODE_REFUSED);    // class CH
  CHECK(code_with(27, 1) == 16);                    // EDNS version 1: BADVERS
}

TEST_CASE_METHOD(TwoNetworks, "a name that is too long, cut off or compressed is refused") {
  const std::string query = query_for(longest_name());
  CHECK(decision(query).action == Decision::Action::forward);
  CHECK(Reply(decision(std::string(query).replace(12, 1, "\2b")).reply).code == LDNS_RCODE_FORMERR);
  CHECK(Reply(decision(query.substr(0, query.size() - 1)).reply).code == LDNS_RCODE_FORMERR);
  CHECK(Reply(decision(std::string(query).replace(14, 2, "\xc0\x0c")).reply).code ==
        LDNS_RCODE_FORMERR);
}

// Regression: each query for such a name took 18 ms.
TEST_CASE_METHOD(TwoNetworks, "a name of 127 labels costs little") {
  const std::string query = query_for(longest_name());
  const std::clock_t start = std::clock();
  for (int count = 0; count < 200; ++count) REQUIRE(decision(query).reply.size() == query.size());
  CHECK(std::clock() - start < CLOCKS_PER_SEC / 2);
}

TEST_CASE("a command of another version may have more or fewer fields, but no unknown verb") {
  const Result<Command> command = decode_command(R"(["attach", {"task": "t", "new": 1}])");
  REQUIRE(command);
  CHECK(std::get<Client>(*command).task == "t");
  CHECK_FALSE(decode_command(R"(["new", {}])"));
  CHECK_FALSE(decode_command("["));
}

}  // namespace
}  // namespace skep::dns
