// Which clients net-bridge takes a firewall to admit. It must never call an open port closed.
// SPDX-License-Identifier: Apache-2.0
#include "plugins/net-bridge/input_rules.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

namespace {

using skep::net_bridge::Clients;

const skep::net_bridge::InputPort kWebPort{"tcp", 8080};

Clients behind_iptables(const std::string& policy, const std::string& rules) {
  return admitted_by_iptables("-P INPUT " + policy + "\n" + rules + "\n", kWebPort, {"eth0"});
}

// The chain drops by default, and has one rule. The set `web` has the ports 8000 to 8100.
Clients behind_nftables(const std::string& rule) {
  const auto chain =
      nlohmann::json::parse(R"([{"chain":{"policy":"drop"}},{"rule":{"expr":[)" + rule + "]}}]");
  const auto set = nlohmann::json::parse(R"([{"set":{"elem":[22,{"range":[8000,8100]}]}}])");
  const auto lookup = [&](const std::string& kind, const std::string&) -> const nlohmann::json& {
    return kind == "set" ? set : chain;
  };
  return admitted_by_nftables(lookup, "input", kWebPort, {"eth0"});
}

std::string accepting(const std::string& left, const std::string& op, const std::string& right) {
  return R"({"match":{"op":")" + op + R"(","left":)" + left + R"(,"right":)" + right +
         R"(}},{"accept":null})";
}

}  // namespace

TEST_CASE("the usual rules of iptables admit nobody to another port") {
  CHECK(behind_iptables("DROP",
                        "-A INPUT -i lo -j ACCEPT\n"
                        "-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n"
                        "-A INPUT -p udp -m udp --dport 8080 -j ACCEPT\n"
                        "-A INPUT -p tcp -m tcp ! --dport 8000:9000 -j ACCEPT\n"
                        "-A INPUT -m comment --comment \"-j ACCEPT\" -j LOG") == Clients::none);
  CHECK(behind_iptables("ACCEPT", "-A INPUT -p tcp -m tcp --dport 8080 -j DROP") == Clients::none);
}

TEST_CASE("a rule that names the port has decided, whomever it admits") {
  CHECK(behind_iptables("DROP",
                        "-A INPUT -s 10.0.0.0/8 -j inside\n"
                        "-A inside -p tcp -m multiport --dports 22,8080 -j ACCEPT") ==
        Clients::chosen);
}

TEST_CASE("a port that only trusted addresses or interfaces reach is partly open") {
  CHECK(behind_iptables("DROP", "-A INPUT -i tailscale0 -j ACCEPT") == Clients::some);
  CHECK(behind_iptables("ACCEPT", "-A INPUT ! -s 10.0.0.0/8 -j REJECT") == Clients::some);
  CHECK(behind_iptables("ACCEPT", "-A INPUT -i eth0 -j DROP") == Clients::some);
  CHECK(behind_iptables("DROP", "-A INPUT -i eth+ -j ACCEPT") == Clients::all);
}

TEST_CASE("a list of banned clients closes no port") {
  CHECK(behind_iptables("ACCEPT",
                        "-A INPUT -p tcp -m tcp --dport 8080 -j bans\n"
                        "-A bans -m set --match-set banned src -j DROP\n"
                        "-A bans -j RETURN") == Clients::all);
}

TEST_CASE("nftables' sets and maps are read, and what is unknown counts as open") {
  const std::string port = R"({"payload":{"protocol":"tcp","field":"dport"}})";
  CHECK(behind_nftables(accepting(port, "==", R"("@web")")) == Clients::chosen);
  CHECK(behind_nftables(accepting(port, "!=", R"("@web")")) == Clients::none);
  CHECK(behind_nftables(accepting(port, "==", R"({"set":[22,80]})")) == Clients::none);
  CHECK(behind_nftables(accepting(R"({"concat":[]})", "==", R"("@pairs")")) == Clients::all);
  const std::string states = R"({"vmap":{"key":{"ct":{"key":"state"}},"data":{"set":[[)";
  CHECK(behind_nftables(states + R"("related",{"accept":null}]]}}})") == Clients::none);
  CHECK(behind_nftables(states + R"("new",{"accept":null}]]}}})") == Clients::all);
}
