// Opens the firewalls that other software keeps on the node for containers' traffic.
//
// A packet must pass every table, so the driver's own table (firewall.hpp) can't overrule a drop in
// another. iptables and firewalld are therefore told to forward the traffic of skep's interfaces
// (docs/internals/networks.md#the-nodes-firewall). The rules match prefixes of interface names, so
// they don't change with the networks. Any other nftables chain that drops forwarded packets
// belongs to the operator: it is reported, and never edited.
//
// visit() never fails because of such a firewall, but returns a message for each firewall that isn't
// as it should be. Calls block, and work in the namespace of the calling thread. Thread-safe.
//
// Such a chain counts as open once any of its rules names one of skep's interfaces. Until then
// skepd tries a repair every minute. A table that iptables-nft can't list counts as the operator's.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "input_rules.hpp"
#include "sdk/net/nftables.hpp"

namespace skep::net_bridge {

class HostFirewalls {
 public:
  enum class Goal : uint8_t { check, open, close };

  // `chain` names this plugin's chain in iptables, and begins with "skep_". `bridge` is the default
  // bridge from the driver's configuration, which may have any name.
  HostFirewalls(std::string chain, const std::string& bridge);

  // Goes through other programs' firewalls on this machine, and returns a message for each problem.
  // `open` adds the rules that let containers' traffic pass, `close` removes them, and `check` only
  // looks for them.
  std::vector<std::string> visit(Goal goal);
  // Whether visit() hasn't run for several seconds, so that a firewall may have changed unnoticed.
  // That happens on a node without tasks, which runs no periodic drift check.
  bool unwatched();

  struct Closure {
    std::string command;  // opens the port in each firewall that closes it
    bool partly = true;   // each of them admits some clients to every port
  };
  // Returns those of the ports that a firewall closes to other machines.
  std::map<InputPort, Closure> closed_among(const std::vector<InputPort>& ports);

 private:
  // Each checks, opens or closes one firewall, as `goal` says, and returns whether that firewall is
  // now in the wanted state. They throw sdk::Failure on errors.
  bool visit_iptables(const std::string& program, const std::string& listing, Goal goal);
  bool visit_firewalld(Goal goal);
  // Runs `work`, which calls visit_iptables() or visit_firewalld(). Returns "" if `work` returns
  // true, or else a message for the operator, which includes `advice` if `work` threw.
  std::string attempt(const std::string& firewall, const char* advice,
                      const std::function<bool()>& work);
  std::string error_about(const std::string& chain);  // "FAMILY TABLE NAME"

  const std::string chain_;
  const std::vector<std::string> links_;  // the configured bridge, then the prefixes
  net::Nftables nftables_;
  std::mutex mutex_;
  std::map<std::string, std::string> failures_;  // why opening last failed, by firewall
  std::chrono::steady_clock::time_point visited_;
};

}  // namespace skep::net_bridge
