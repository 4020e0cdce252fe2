// The roles and addresses that `skep machine add` chooses, and what it refuses.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "cli/machine/plan.hpp"
#include "core/base/text.hpp"

using namespace skep;
using namespace skep::cli::machine;

namespace {

// The machine mN, which ssh has reached at `address`. `more` are further lines of its survey.
Facts surveyed(int number, const std::string& more = "", std::string address = "") {
  const std::string name = "m" + std::to_string(number);
  if (address.empty()) address = "10.1.0." + std::to_string(number);
  Facts facts =
      parse_facts("hostname=" + name + "\nboot=" + name + "\ntime=0\nwireguard=yes\n" +
                      "connection=192.0.2.9 5000 " + address +
                      " 22\ninterface=docker0 172.17.0.1\n" + more + "\ninterface=eth0 " + address,
                  {})
          .value();
  facts.target = name;
  return facts;
}

Facts behind_nat(int number, const std::string& own, const char* dialled) {
  Facts facts = surveyed(number, "", own);
  facts.dialled = *model::Ipv4::parse(dialled);
  return facts;
}

ClusterFacts formed_by_m1() {
  return {{{.id = "id1",
            .name = "m1",
            .manager_address = "10.1.0.1:2377",
            .is_manager = true,
            .is_ready = true}}};
}

// The refusal, or the addresses with a star for each manager.
std::string planned(const std::vector<Facts>& machines, const ClusterFacts& cluster = {},
                    const Choices& choices = {}) {
  const Result<Plan> plan = plan_entries(machines, cluster, choices);
  if (!plan) return plan.error().message;
  std::string text = plan->encrypts ? "encrypted" : "";
  for (const Entry& entry : plan->entries)
    model::append_item(text, " ",
                       (entry.address ? entry.address.str() : "-") + (entry.as_manager ? "*" : ""));
  return text;
}

}  // namespace

TEST_CASE("a cluster gets one manager or three, also over several runs") {
  const Facts one = surveyed(1), two = surveyed(2), three = surveyed(3), four = surveyed(4);
  CHECK(planned({one, two}) == "10.1.0.1* 10.1.0.2");
  CHECK(planned({one, two, three, four}) == "10.1.0.1* 10.1.0.2* 10.1.0.3* 10.1.0.4");
  CHECK(planned({surveyed(1, "state=active\nnode=id1"), two, three, four}, formed_by_m1()) ==
        "- 10.1.0.2* 10.1.0.3* 10.1.0.4");
  CHECK(planned({two}, formed_by_m1()) == "10.1.0.2");
  CHECK(planned({two}, formed_by_m1(), {.role = "manager"}) == "10.1.0.2*");
  CHECK(planned({one, two, three}, {}, {.role = "worker"}) == "10.1.0.1* 10.1.0.2 10.1.0.3");
}

TEST_CASE("only a new cluster takes an address pool") {
  const Choices pool{.address_pools = {"10.200.0.0/16"}};
  CHECK(planned({surveyed(2)}, {}, pool) == "10.1.0.2*");
  CHECK_THAT(planned({surveyed(2)}, formed_by_m1(), pool), Catch::Contains("only for a new"));
}

TEST_CASE("a machine advertises the address at which ssh arrives, unless another is chosen") {
  const Facts both = surveyed(1, "interface=eth1 10.2.0.1", "203.0.113.1");
  CHECK(planned({both}) == "encrypted 203.0.113.1*");
  CHECK(planned({both}, {}, {.advertise = "eth1"}) == "10.2.0.1*");
  CHECK(planned({both}, {}, {.advertise = "10.0.0.0/8"}) == "10.2.0.1*");
  CHECK_THAT(planned({both}, {}, {.advertise = "eth2"}), Catch::Contains("no IPv4 address"));
  CHECK(planned({surveyed(1, "connection=fd00::9 5000 fd00::1 22")}) == "10.1.0.1*");
  CHECK(planned({surveyed(1, "interface=eth1 10.2.0.1", "10.0.2.15"),
                 surveyed(2, "interface=eth1 10.2.0.2", "10.0.2.15")}) == "10.2.0.1* 10.2.0.2");
}

TEST_CASE("machines behind NAT use their public addresses, unless they share a private network") {
  const Facts one = behind_nat(1, "172.31.0.1", "203.0.113.1");
  const Facts near = behind_nat(2, "172.31.16.2", "203.0.113.2");
  const std::string in_public = "encrypted 203.0.113.1* 203.0.113.2";
  CHECK(planned({one, near}) == "172.31.0.1* 172.31.16.2");
  CHECK(planned({one, near}, {}, {.advertise = "public"}) == in_public);
  CHECK(planned({one, behind_nat(2, "10.0.0.2", "203.0.113.2")}) == in_public);
  CHECK(planned({one, behind_nat(2, "172.31.0.1", "203.0.113.2")}) == in_public);
  CHECK(planned({one, behind_nat(2, "10.0.0.2", "203.0.113.1")}) == "172.31.0.1* 10.0.0.2");
  CHECK_THAT(planned({near}, formed_by_m1()), Catch::Contains("--encrypt-networks"));
}

TEST_CASE("each fault of a machine gets one line") {
  const auto [lines, sentence] = GENERATE(table<std::string, std::string>({
      {"hostname=M1", "it is called m1, and so is m1: rename it"},
      {"boot=m1", "it is the same machine as m1"},
      {"swarm=yes\nport=TCP 2377", "it is in a Docker Swarm"},
      {"port=UDP 4789", "UDP 4789 is in use"},
      {"time=7200", "its clock is 2 hours ahead of the other machines"},
      {"state=active\nnode=other", "it is in another cluster"},
      {"state=locked", "it is a locked manager"},
      {"state=stopped", "it is in a cluster, but skepd doesn't answer"},
      {"state=pending", "it is still joining"},
  }));
  CHECK_THAT(planned({surveyed(1), surveyed(2, lines)}),
             Catch::StartsWith("m2: " + sentence) && !Catch::Contains("\n"));
}

TEST_CASE("a machine must fit the cluster that it joins") {
  ClusterFacts cluster = formed_by_m1();
  CHECK_THAT(planned({surveyed(2, "hostname=m1")}, cluster), Catch::Contains("a node called m1"));
  cluster.is_encrypted = true;
  CHECK_THAT(planned({surveyed(2, "wireguard=")}, cluster), Catch::Contains("module wireguard"));
  cluster.clock_ahead = std::chrono::hours(3);
  CHECK_THAT(planned({surveyed(2)}, cluster), Catch::Contains("3 hours behind"));
}

TEST_CASE("a hostile survey is refused or escaped") {
  CHECK_FALSE(parse_facts("boot=1\ntime=9223372036854775807", {}));
  CHECK_THAT(
      planned({surveyed(1, "hostname=\x1b[2j\ninterface="), surveyed(2, "hostname=\x1b[2j")}),
      Catch::Contains("\\x1b[2j"));
}
