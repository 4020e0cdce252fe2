// Finds the node's other firewalls and opens them. A firewall is found by its tables in this
// namespace. Asking its program instead would load the legacy tables, or reach the firewalld of
// another namespace.
// SPDX-License-Identifier: Apache-2.0
#include "host_firewalls.hpp"

#include <fstream>
#include <optional>
#include <sstream>
#include <utility>

#include "firewall.hpp"
#include "firewalld.hpp"
#include "iptables.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net_bridge {
namespace {

// The host checks every 4 s while the node has tasks.
constexpr std::chrono::seconds kWatchedFor{5};
constexpr const char* kIptablesAdvice =
    "install the package iptables, and load the modules that it asks for";
constexpr const char* kFirewalldAdvice = "start it, and allow root to change it over D-Bus";

// The chains on IPv4's forward hook as "FAMILY TABLE NAME", and whether their policy is to drop.
std::map<std::string, bool> forward_chains(const std::string& listing) {
  std::map<std::string, bool> chains;
  std::istringstream lines(listing);
  std::string family, table, chain;
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string first;
    words >> first;
    if (first == "table") words >> family >> table;
    if (first == "chain") words >> chain;
    if ((family == "ip" || family == "inet") && line.find(" hook forward ") != std::string::npos)
      chains[family + " " + table + " " + chain] = line.find("policy drop") != std::string::npos;
  }
  return chains;
}

// `family` is "ip" or "ip6".
bool has_legacy_filter(const std::string& family) {
  std::ifstream tables("/proc/thread-self/net/" + family + "_tables_names");
  for (std::string name; tables >> name;) {
    if (name == "filter") return true;
  }
  return false;
}

// The output of `iptables-nft -S`, or nullopt if there is no filter table. Also nullopt if the
// program is missing or can't read the table, which then was written with nft.
std::optional<std::string> iptables_nft_listing(const std::string& family,
                                                const std::string& chains) {
  if (chains.find("table " + family + " filter {") == std::string::npos) return std::nullopt;
  try {
    return run_iptables(family + "tables-nft", "-S", "");
  } catch (const sdk::Failure&) {
    return std::nullopt;
  }
}

}  // namespace

// The prefixes are those of user-defined bridges, of internal ones, of the balancers' links, and of
// the link by which decrypted packets arrive.
HostFirewalls::HostFirewalls(std::string chain, const std::string& bridge)
    : chain_(std::move(chain)),
      links_{bridge, "skb+", std::string(kInternalBridgePrefix) + "+", "skep-+", "skw+"} {}

bool HostFirewalls::unwatched() {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  return lock.owns_lock() && std::chrono::steady_clock::now() - visited_ > kWatchedFor;
}

bool HostFirewalls::visit_iptables(const std::string& program, const std::string& listing,
                                   Goal goal) {
  std::vector<std::string> links = links_;
  links.emplace_back("lo");  // see forward_chain() in firewall.cpp
  if (goal == Goal::close) links.clear();
  const auto changes_for = program.starts_with("ip6") ? ip6tables_changes : iptables_changes;
  const std::string changes = changes_for(listing, chain_, links);
  if (changes.empty() || goal == Goal::check) return changes.empty();
  run_iptables(program + "-restore", "--noflush", changes);
  return true;
}

bool HostFirewalls::visit_firewalld(Goal goal) {
  Firewalld firewalld;
  if (goal == Goal::check) return firewalld.untrusted(links_).empty();
  if (goal == Goal::open) firewalld.trust(firewalld.untrusted(links_));
  if (goal == Goal::close) firewalld.distrust(links_);
  return true;
}

// If the chain has any rule about one of our links, its author has decided, and nothing is
// reported.
std::string HostFirewalls::complaint_about(const std::string& chain) {
  const std::string rules = nftables_.list("chain " + chain);
  const std::string bridge = '"' + links_.front() + '"';
  if (rules.find("\"sk") != std::string::npos || rules.find(bridge) != std::string::npos) return "";
  const std::string names = bridge.starts_with("\"sk") ? "\"sk*\"" : "{ \"sk*\", " + bridge + " }";
  return "the nftables chain " + chain + " drops the containers' traffic: add the rules `iifname " +
         names + " accept` and `oifname " + names + " accept` to it";
}

std::string HostFirewalls::attempt(const std::string& firewall, const char* advice,
                                   const std::function<bool()>& work) {
  try {
    if (work()) {
      failures_.erase(firewall);
      return "";
    }
  } catch (const sdk::Failure& failure) {
    failures_[firewall] = "skep can't change " + firewall + " (" + failure.what() + "): " + advice;
  }
  const auto known = failures_.find(firewall);
  return known != failures_.end() ? known->second : firewall + " isn't open for the containers";
}

std::vector<std::string> HostFirewalls::visit(Goal goal) {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> sentences;
  const std::string chains = nftables_.list("chains");
  std::map<std::string, bool> forward = forward_chains(chains);
  for (const std::string family : {"ip", "ip6"}) {
    const std::string legacy = family + "tables-legacy", nft = family + "tables-nft";
    if (has_legacy_filter(family)) {
      sentences.push_back(attempt(legacy, kIptablesAdvice, [&] {
        return visit_iptables(legacy, run_iptables(legacy, "-S", ""), goal);
      }));
    }
    if (const std::optional<std::string> listing = iptables_nft_listing(family, chains)) {
      sentences.push_back(
          attempt(nft, kIptablesAdvice, [&] { return visit_iptables(nft, *listing, goal); }));
      forward.erase(family + " filter FORWARD");
    }
  }
  for (const auto& [chain, drops] : forward) {
    // firewalld has a second table, which drops everything during a reload.
    const bool known = chain.starts_with("inet firewalld") || chain.starts_with("ip skep_");
    if (chain == "inet firewalld filter_FORWARD") {
      sentences.push_back(
          attempt("firewalld", kFirewalldAdvice, [&] { return visit_firewalld(goal); }));
    } else if (drops && !known && goal != Goal::close) {
      sentences.push_back(complaint_about(chain));
    }
  }
  std::erase(sentences, std::string());
  visited_ = std::chrono::steady_clock::now();
  return sentences;
}

}  // namespace skep::net_bridge
