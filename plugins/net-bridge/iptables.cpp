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

// Docker's chain that drops packets to any of its bridges. Our rules jump to it, so that they don't
// open Docker's containers to ours: before Docker 28, those were protected only by the FORWARD
// chain's default policy, which doesn't apply to packets that our rules accept.
constexpr const char* kDockerIsolation = "DOCKER-ISOLATION-STAGE-2";
// Accepts the tunnelled traffic of published ports after WireGuard has decrypted it. These packets
// come from the nodes' addresses inside WireGuard, so they don't match a firewall rule that the
// operator wrote for the nodes' real addresses.
constexpr const char* kDecryptedRule = "-s 241.0.0.0/16 -i skw+ -p udp -j ACCEPT";
// Rules that accept IPv6 clients of published ports, which skep serves through a relay socket. They
// recognise that socket by IP_TRANSPARENT and its socket mark; setting either needs a capability.
//
// A socket in TIME_WAIT shows no mark, which would lock out a client that reuses its source port.
// So the first rule puts the mark on each packet for a transparent socket. The second overwrites it
// with the socket's own mark, except in TIME_WAIT, and accepts the packet if the mark is skep's.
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
  // Treat ufw's logging chain as a drop, so that our ACCEPT rules are placed before it. Otherwise
  // ufw would log the containers' packets as blocked.
  if (target == "DROP" || target == "REJECT" || target.starts_with("ufw-after-logging-"))
    return true;
  const auto chain = chains.find(target);
  if (chain == chains.end()) return false;
  return std::ranges::any_of(chain->second,
                             [&](const std::string& one) { return is_default_rule(chains, one); });
}

// The iptables rules that accept the traffic of the interfaces `links`. They can safely accept too
// much: the driver's own nftables table (firewall.hpp) filters the same packets, and an ACCEPT here
// can't override a drop there.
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

// Returns the iptables commands that fill `chain` with `rules`, and make the built-in chain `hook`
// jump to `chain`. If `rules` is empty, the commands remove `chain`.
std::string changes_at(const std::string& listing, const std::string& hook,
                       const std::string& chain, const std::vector<std::string>& rules) {
  RulesByChain chains = parse_listing(listing);
  const std::string jump = "-j " + chain;
  const std::vector<std::string>& calls = chains[hook];
  const auto end = std::ranges::find_if(
      calls, [&](const std::string& rule) { return is_default_rule(chains, rule); });
  const bool closed =
      end != calls.end() || listing.find("-P " + hook + " DROP") != std::string::npos;
  // Create our chain only if the host's firewall drops packets by default. If the chain exists,
  // keep it even if the firewall looks open: a firewall is briefly open while it reloads.
  if (!chains.contains(chain) && (rules.empty() || !closed)) return "";

  const auto jumps = std::ranges::count(calls, jump);
  const auto own = std::find(calls.begin(), end, jump);
  // The jump to our chain belongs just before the firewall's catch-all rule (`end`). Only jumps to
  // the chains of other instances of this driver may come between the two.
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
  // Find the error message in the program's output. Skip the rules and comments that it printed
  // before it failed.
  std::istringstream lines(exit->output);
  std::string reason;
  while (std::getline(lines, reason) && (reason.starts_with('-') || reason.starts_with('#'))) {
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE, program + " failed: " + reason);
}

}  // namespace skep::net_bridge
