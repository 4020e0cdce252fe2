// Where net-bridge puts its rules among those that Docker, ufw and operators have in iptables.
// SPDX-License-Identifier: Apache-2.0
#include "plugins/net-bridge/iptables.hpp"

#include <catch2/catch.hpp>

namespace {

const std::string kDropPolicy = "-P INPUT ACCEPT\n-P FORWARD DROP\n";
const std::string kOwnRules =
    "-A skep_1 -o skb+ -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT\n"
    "-A skep_1 -i skb+ -j ACCEPT\n";
const std::string kOpened = "-N skep_1\n" + kOwnRules + "-A FORWARD -j skep_1\n";
const std::string kEmptied = "*filter\n:skep_1 - [0:0]\n";

std::string opening(const std::string& listing) {
  return skep::net_bridge::iptables_changes(listing, "skep_1", {"skb+"});
}

std::string rules_at(int position) {
  return kOwnRules + "-I FORWARD " + std::to_string(position) + " -j skep_1\nCOMMIT\n";
}

}  // namespace

TEST_CASE("a firewall that forwards by default gets no rules") {
  CHECK(opening("-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-A FORWARD -i eth1 -j DROP\n") == "");
}

TEST_CASE("the opening comes after the rules of others, and before their default") {
  const std::string rule = "-A FORWARD -d 169.254.169.254/32 -j DROP\n";
  CHECK(opening(kDropPolicy + rule) == kEmptied + rules_at(2));
  for (const char* const last :
       {"-j REJECT --reject-with icmp-host-prohibited", "-m comment --comment \"drop all\" -j DROP",
        "-g refuse", "-j ufw-after-logging-forward"}) {
    INFO(last);
    CHECK(opening("-N refuse\n-A refuse -j LOG\n-A refuse -j REJECT\n" + rule + "-A FORWARD " +
                  last + "\n-A FORWARD -j LOG\n") == kEmptied + rules_at(2));
  }
}

TEST_CASE("an opening that is in place isn't touched, also while the firewall reloads") {
  CHECK(opening(kDropPolicy + kOpened) == "");
  CHECK(opening("# Warning: iptables-legacy tables present\n" + kOpened) == "");
  CHECK(opening(kDropPolicy + kOpened + "-A FORWARD -j skep_2\n") == "");
}

TEST_CASE("an opening that is changed, doubled or no longer last is made again") {
  const std::string once = kEmptied + "-D FORWARD -j skep_1\n";
  CHECK(opening(kOpened + "-A skep_1 -j ACCEPT\n") == once + rules_at(1));
  CHECK(opening(kOpened + "-A FORWARD -j ufw-before-forward\n") == once + rules_at(2));
  CHECK(opening("-A FORWARD -j DROP\n" + kOpened) == once + rules_at(1));
  CHECK(opening(kOpened + "-A FORWARD -j skep_1\n") ==
        once + "-D FORWARD -j skep_1\n" + rules_at(1));
}

TEST_CASE("Docker's bridges stay closed") {
  CHECK(opening(kDropPolicy + "-N DOCKER-ISOLATION-STAGE-2\n" + kOpened)
            .find("-i skb+ -j DOCKER-ISOLATION-STAGE-2\n-A skep_1 -i skb+ -j ACCEPT") !=
        std::string::npos);
}

TEST_CASE("INPUT is opened for decrypted packets only") {
  CHECK(opening("-P INPUT DROP\n-A INPUT -s 10.0.0.0/24 -j ACCEPT\n") ==
        "*filter\n:skep_1_in - [0:0]\n-A skep_1_in -s 241.0.0.0/16 -i skw+ -p udp -j ACCEPT\n"
        "-I INPUT 2 -j skep_1_in\nCOMMIT\n");
}

TEST_CASE("without links the opening is removed") {
  using skep::net_bridge::iptables_changes;
  CHECK(iptables_changes(kDropPolicy + kOpened, "skep_1", {}) ==
        kEmptied + "-D FORWARD -j skep_1\n-X skep_1\nCOMMIT\n");
  CHECK(iptables_changes(kDropPolicy, "skep_1", {}) == "");
}
