// Computes and applies the changes to iptables. The rules are written exactly as `iptables -S`
// prints them, so they are compared as text.
// SPDX-License-Identifier: Apache-2.0
#include "iptables.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <sstream>

#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"
#include "skep/lb.h"

namespace skep::net_bridge {
namespace {

// Each chain's rules, without "-A CHAIN ".
using RulesByChain = std::map<std::string, std::vector<std::string>>;

// Docker's chain that drops packets to any of its bridges. Our rules jump to it, because before
// Docker 28 only the FORWARD policy would drop such packets, and our rules come before the policy.
constexpr const char* kDockerIsolation = "DOCKER-ISOLATION-STAGE-2";
// Accepts the ingress tunnel's packets once WireGuard has decrypted them (decision 0066). An
// operator who opens the tunnel's port for the nodes' addresses doesn't know these inner addresses.
constexpr const char* kDecryptedRule = "-s 241.0.0.0/16 -i skw+ -p udp -j ACCEPT";
// Rules that accept IPv6 clients of published ports. skep's relay socket for them is transparent
// and has this mark, both of which need a capability. A socket in TIME_WAIT shows no mark, which
// would lock out the next client from the same port, so the first rule marks the packet. For any
// other socket, the second rule replaces that with the socket's real mark before testing it.
static_assert(SKEP_LB_RESERVED_MARK == 0x736b6570);
constexpr const char* kRelayRules[] = {
    "-m socket --transparent --nowildcard -j MARK --set-xmark 0x736b6570/0xffffffff",
    "-m socket --transparent --nowildcard --restore-skmark -m mark --mark 0x736b6570 -j ACCEPT"};

RulesByChain parse_listing(const std::string& listing) {
  RulesByChain chains;
  std::istringstream lines(listing);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string command, chain, rule;
    words >> command >> chain >> std::ws;
    if (command == "-N") chains.try_emplace(chain);
    if (command == "-A" && std::getline(words, rule)) chains[chain].push_back(rule);
  }
  return chains;
}

// Whether the rule is a catch-all that drops or rejects every packet, directly or through another
// chain. The recursion ends, because the kernel allows no loop among chains.
bool is_default_rule(const RulesByChain& chains, std::string rule) {
  if (rule.starts_with("-m comment ") && rule.find(" -m ") == std::string::npos) {
    rule.erase(0, rule.rfind(" -j ") + 1);
  }
  if (!rule.starts_with("-j ") && !rule.starts_with("-g ")) return false;
  const std::string target = rule.substr(3, rule.find(' ', 3) - 3);
  // ufw's logging chain counts too: if it came before our rules, it would log packets as blocked.
  if (target == "DROP" || target == "REJECT" || target.starts_with("ufw-after-logging-"))
    return true;
  const auto chain = chains.find(target);
  if (chain == chains.end()) return false;
  return std::ranges::any_of(chain->second,
                             [&](const std::string& one) { return is_default_rule(chains, one); });
}

// The rules that accept the traffic of `links`. They can be wide, because the driver's own table
// (firewall.hpp) sees the same packets, and its drops are final.
std::vector<std::string> opening_rules(const std::string& listing,
                                       const std::vector<std::string>& links) {
  const bool docker = listing.find(std::string("-N ") + kDockerIsolation) != std::string::npos;
  std::vector<std::string> rules;
  for (const std::string& link : links) {
    rules.push_back("-o " + link + " -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT");
    if (docker) rules.push_back("-i " + link + " -j " + kDockerIsolation);
    rules.push_back("-i " + link + " -j ACCEPT");
  }
  return rules;
}

// The commands that make `chain` hold `rules`, and the built-in chain `hook` call it. Without rules
// they remove it.
std::string changes_at(const std::string& listing, const std::string& hook,
                       const std::string& chain, const std::vector<std::string>& rules) {
  RulesByChain chains = parse_listing(listing);
  const std::string jump = "-j " + chain;
  const std::vector<std::string>& calls = chains[hook];
  const auto end = std::ranges::find_if(
      calls, [&](const std::string& rule) { return is_default_rule(chains, rule); });
  const bool closed =
      end != calls.end() || listing.find("-P " + hook + " DROP") != std::string::npos;
  // Create our chain only if the firewall blocks. Keep an existing one: reloads open it briefly.
  if (!chains.contains(chain) && (rules.empty() || !closed)) return "";

  const auto jumps = std::ranges::count(calls, jump);
  const auto own = std::find(calls.begin(), end, jump);
  // Our jump belongs just before the catch-all rule, but other instances' jumps may follow it.
  const auto of_skep = [](const std::string& rule) { return rule.starts_with("-j skep_"); };
  const bool placed = jumps == 1 && own != end && std::all_of(own, end, of_skep);
  if (placed && !rules.empty() && chains[chain] == rules) return "";

  std::string changes = ":" + chain + " - [0:0]\n";  // creates or empties the chain
  for (auto left = jumps; left > 0; --left) changes += "-D " + hook + " " + jump + "\n";
  if (rules.empty()) return changes + "-X " + chain + "\n";
  for (const std::string& rule : rules) changes += "-A " + chain + " " + rule + "\n";
  const auto before = (end - calls.begin()) - std::count(calls.begin(), end, jump);
  return changes + "-I " + hook + " " + std::to_string(before + 1) + " " + jump + "\n";
}

std::string transaction(const std::string& changes) {
  return changes.empty() ? changes : "*filter\n" + changes + "COMMIT\n";
}

}  // namespace

std::string iptables_changes(const std::string& listing, const std::string& chain,
                             const std::vector<std::string>& links) {
  std::vector<std::string> arrivals;
  if (!links.empty()) arrivals.emplace_back(kDecryptedRule);
  return transaction(changes_at(listing, "FORWARD", chain, opening_rules(listing, links)) +
                     changes_at(listing, "INPUT", chain + "_in", arrivals));
}

std::string ip6tables_changes(const std::string& listing, const std::string& chain,
                              const std::vector<std::string>& links) {
  std::vector<std::string> arrivals;
  if (!links.empty()) arrivals.assign(std::begin(kRelayRules), std::end(kRelayRules));
  return transaction(changes_at(listing, "INPUT", chain + "_in", arrivals));
}

std::string run_iptables(const std::string& program, const char* option, const std::string& input) {
  const os::Command command{
      .arguments = {program, "--wait=2", option}, .output = os::kCaptured, .errors = os::kCaptured};
  const os::Result<os::Exit> exit = os::run(command, {.input = input});
  if (!exit) throw sdk::Failure(SKEP_E_UNAVAILABLE, program + ": " + exit.error().reason());
  if (exit->status == 0) return exit->output;
  // The error message comes after the rules that the program has already listed.
  std::istringstream lines(exit->output);
  std::string reason;
  while (std::getline(lines, reason) && (reason.starts_with('-') || reason.starts_with('#'))) {
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE, program + " failed: " + reason);
}

}  // namespace skep::net_bridge
