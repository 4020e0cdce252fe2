// Finds other programs' firewalls on the node, and opens them for containers. A firewall is
// detected by its kernel tables in this network namespace. Running iptables to find out would load
// the legacy tables, and asking firewalld could reach the instance of another namespace.
// SPDX-License-Identifier: Apache-2.0
#include "host_firewalls.hpp"

#include <systemd/sd-bus.h>

#include <algorithm>
#include <fstream>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "firewall.hpp"
#include "iptables.hpp"
#include "sdk/os/json.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net_bridge {
namespace {

// Asks firewalld, over D-Bus, to put skep's network interfaces ("links") into its zone `trusted`.
//
// From version 2.2 on no other program can write to firewalld's nftables table. A zone of skep's
// own would be narrower, but needs a reload, which discards whatever the operator hasn't saved. Our
// change isn't saved either: a reload forgets it, and the next drift repair makes it again.
//
// Every call blocks, for up to 2 s per answer, and throws sdk::Failure. One thread at a time. In
// all lists, an interface name that ends in + is a prefix.
class Firewalld {
 public:
  // Connects to the system D-Bus. Our calls disable auto-start, so they never launch firewalld.
  Firewalld();

  // Returns the interfaces among `links` that are in firewalld's default zone, for trust() to move
  // to the zone `trusted`. Leaves out any that the operator has put into another zone.
  std::vector<std::string> untrusted(const std::vector<std::string>& links);
  void trust(const std::vector<std::string>& links);
  // Takes the links out of the zone `trusted`. Skips links that aren't in it.
  void distrust(const std::vector<std::string>& links);

 private:
  // Calls `method` of the D-Bus interface kFirewalldName + `part`. Returns the reply's strings.
  std::vector<std::string> call(const char* part, const char* method,
                                const std::vector<std::string>& arguments);

  std::unique_ptr<sd_bus, sd_bus* (*)(sd_bus*)> bus_;
};

constexpr const char* kFirewalldName = "org.fedoraproject.FirewallD1";
constexpr const char* kFirewalldPath = "/org/fedoraproject/FirewallD1";
constexpr const char* kTrustedZone = "trusted";
constexpr uint64_t kAnswerLimitUs = 2'000'000;

using BusMessage = std::unique_ptr<sd_bus_message, sd_bus_message* (*)(sd_bus_message*)>;

void require_bus(int result) {
  if (result >= 0) return;
  throw sdk::Failure(SKEP_E_UNAVAILABLE, "D-Bus: " + std::generic_category().message(-result));
}

Firewalld::Firewalld() : bus_(nullptr, &sd_bus_close_unref) {
  sd_bus* bus = nullptr;
  require_bus(sd_bus_open_system(&bus));
  bus_.reset(bus);
}

// Returns the interfaces among `links` that still have to be moved to the zone `trusted`: those in
// no zone or in the default zone. Takes only one D-Bus call if all are already trusted.
std::vector<std::string> Firewalld::untrusted(const std::vector<std::string>& links) {
  const std::vector<std::string> trusted = call(".zone", "getInterfaces", {kTrustedZone});
  std::vector<std::string> found;
  for (const std::string& link : links) {
    if (std::ranges::count(trusted, link) != 0) continue;
    const std::vector<std::string> zone = call(".zone", "getZoneOfInterface", {link});
    if (zone.at(0).empty() || zone == call("", "getDefaultZone", {})) found.push_back(link);
  }
  return found;
}

void Firewalld::trust(const std::vector<std::string>& links) {
  for (const std::string& link : links)
    call(".zone", "changeZoneOfInterface", {kTrustedZone, link});
}

void Firewalld::distrust(const std::vector<std::string>& links) {
  for (const std::string& link : call(".zone", "getInterfaces", {kTrustedZone})) {
    if (std::ranges::count(links, link) != 0)
      call(".zone", "removeInterface", {kTrustedZone, link});
  }
}

std::vector<std::string> Firewalld::call(const char* part, const char* method,
                                         const std::vector<std::string>& arguments) {
  const std::string interface = std::string(kFirewalldName) + part;
  sd_bus_message* message = nullptr;
  require_bus(sd_bus_message_new_method_call(bus_.get(), &message, kFirewalldName, kFirewalldPath,
                                             interface.c_str(), method));
  const BusMessage request(message, &sd_bus_message_unref);
  require_bus(sd_bus_message_set_auto_start(message, 0));
  for (const std::string& argument : arguments)
    require_bus(sd_bus_message_append_basic(message, 's', argument.c_str()));
  sd_bus_error error{};
  const std::unique_ptr<sd_bus_error, void (*)(sd_bus_error*)> owner(&error, &sd_bus_error_free);
  const int result = sd_bus_call(bus_.get(), request.get(), kAnswerLimitUs, &error, &message);
  if (result < 0 && error.message != nullptr) throw sdk::Failure(SKEP_E_UNAVAILABLE, error.message);
  require_bus(result);
  const BusMessage reply(message, &sd_bus_message_unref);
  if (sd_bus_message_has_signature(message, "as") > 0)
    require_bus(sd_bus_message_enter_container(message, 'a', "s"));
  std::vector<std::string> words;
  const char* word = nullptr;
  while (sd_bus_message_read_basic(message, 's', &word) > 0) words.emplace_back(word);
  return words;
}

// If the firewalls weren't checked for this long, unwatched() concludes that the periodic drift
// check isn't running. That check runs every 4 s, but only while the node has tasks.
constexpr std::chrono::seconds kWatchedFor{5};
constexpr const char* kIptablesAdvice =
    "install the package iptables, and load the modules that it asks for";
constexpr const char* kFirewalldAdvice = "start it, and allow root to change it over D-Bus";

// The chains on one of IPv4's hooks as "FAMILY TABLE NAME", and whether their policy is to drop.
std::map<std::string, bool> chains_on(const std::string& hook, const std::string& listing) {
  std::map<std::string, bool> chains;
  std::istringstream lines(listing);
  std::string family, table, chain;
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string first;
    words >> first;
    if (first == "table") words >> family >> table;
    if (first == "chain") words >> chain;
    if ((family == "ip" || family == "inet") &&
        line.find(" hook " + hook + " ") != std::string::npos)
      chains[family + " " + table + " " + chain] = line.find("policy drop") != std::string::npos;
  }
  return chains;
}

// Whether legacy iptables has a filter table in this namespace. `family` is "ip" or "ip6".
bool has_legacy_filter(const std::string& family) {
  std::ifstream tables("/proc/thread-self/net/" + family + "_tables_names");
  for (std::string name; tables >> name;) {
    if (name == "filter") return true;
  }
  return false;
}

// The output of `iptables-nft -S`, or nullopt if there is no filter table. Also nullopt if the
// program is missing or fails; we then assume that the table was written with nft, not iptables.
std::optional<std::string> iptables_nft_listing(const std::string& family,
                                                const std::string& chains) {
  if (chains.find("table " + family + " filter {") == std::string::npos) return std::nullopt;
  try {
    return run_iptables(family + "tables-nft", "-S", "");
  } catch (const sdk::Failure&) {
    return std::nullopt;
  }
}

Uplinks find_uplinks() {
  Uplinks names;
  std::ifstream routes("/proc/thread-self/net/route");
  for (std::string name, destination, rest; std::getline(routes >> name >> destination, rest);) {
    if (destination == "00000000") names.push_back(name);
  }
  return names;
}

}  // namespace

// The name prefixes match, in this order: user-defined bridges, internal bridges, the balancers'
// interfaces, and the veth on which packets arrive after WireGuard has decrypted them.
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

// Returns advice about an operator's nftables chain that drops forwarded packets. Returns "" if the
// chain has any rule about one of skep's interfaces: then the operator has already decided.
std::string HostFirewalls::error_about(const std::string& chain) {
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
  std::map<std::string, bool> forward = chains_on("forward", chains);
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
    // Recognize firewalld's chains by a prefix, to include its second table. That table drops all
    // packets while firewalld reloads, and must not be reported as an unknown firewall.
    const bool known = chain.starts_with("inet firewalld") || chain.starts_with("ip skep_");
    if (chain == "inet firewalld filter_FORWARD") {
      sentences.push_back(
          attempt("firewalld", kFirewalldAdvice, [&] { return visit_firewalld(goal); }));
    } else if (drops && !known && goal != Goal::close) {
      sentences.push_back(error_about(chain));
    }
  }
  std::erase(sentences, std::string());
  visited_ = std::chrono::steady_clock::now();
  return sentences;
}

std::map<InputPort, HostFirewalls::Closure> HostFirewalls::closed_among(
    const std::vector<InputPort>& ports) {
  std::map<InputPort, Closure> closed;
  const auto note = [&](const InputPort& port, Clients admitted, const std::string& command) {
    if (admitted > Clients::some) return;
    Closure& closure = closed[port];
    closure.command += (closure.command.empty() ? "" : " && ") + command;
    closure.partly = closure.partly && admitted == Clients::some;
  };
  const Uplinks uplinks = find_uplinks();
  const auto read_iptables = [&](const std::string& program, const std::string& listing) {
    for (const InputPort& port : ports)
      note(port, admitted_by_iptables(listing, port, uplinks),
           iptables_opening(program, listing, port));
  };
  const std::string chains = nftables_.list("chains");
  std::map<std::string, bool> input = chains_on("input", chains);
  if (has_legacy_filter("ip"))
    read_iptables("iptables-legacy", run_iptables("iptables-legacy", "-S", ""));
  if (const std::optional<std::string> listing = iptables_nft_listing("ip", chains)) {
    read_iptables("iptables-nft", *listing);
    input.erase("ip filter INPUT");
  }
  std::map<std::string, sdk::json> objects;
  for (const auto& one : input) {
    const std::string& chain = one.first;
    const std::string table = chain.substr(0, chain.rfind(' ') + 1);
    if (table.starts_with("ip skep_") || table.starts_with("inet skep_")) continue;
    const NftLookup lookup = [&](const std::string& kind,
                                 const std::string& name) -> const sdk::json& {
      const auto [at, is_new] = objects.try_emplace(kind + " " + table + name);
      const std::string text = is_new ? nftables_.list_json(at->first) : "";
      if (!text.empty()) at->second = parse_json(text).at("nftables");
      return at->second;
    };
    for (const InputPort& port : ports)
      note(port, admitted_by_nftables(lookup, chain.substr(table.size()), port, uplinks),
           nftables_opening(chain, port));
  }
  return closed;
}

}  // namespace skep::net_bridge
