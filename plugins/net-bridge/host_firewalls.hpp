// The firewalls that other software keeps on the node, and the rules that open them for containers.
//
// A packet must pass every table, so the driver's own table (firewall.hpp) can't overrule a drop in
// another. iptables and firewalld are therefore opened for what skep's links forward (decision
// 0063). These rules name prefixes of links, so they don't change with the networks. Any other
// nftables chain that drops forwarded packets belongs to the operator: it is reported, and never
// edited.
//
// No call fails because of such a firewall. visit() returns a message for each firewall that isn't
// as it should be. Calls block, and work in the namespace of the calling thread. Thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "sdk/net/nftables.hpp"

namespace skep::net_bridge {

class HostFirewalls {
 public:
  enum class Goal : uint8_t { check, open, close };

  // `chain` names this plugin's chain in iptables, and begins with "skep_". `bridge` is the
  // configured one, which may have any name.
  HostFirewalls(std::string chain, const std::string& bridge);

  // Checks, opens or closes every firewall, and returns a message for each problem. The goal
  // `check` changes nothing.
  std::vector<std::string> visit(Goal goal);
  // Whether the last visit is so long ago that the host's periodic check can't be running.
  bool unwatched();

 private:
  // These return whether the firewall is now as `goal` needs it, and throw sdk::Failure.
  bool visit_iptables(const std::string& program, const std::string& listing, Goal goal);
  bool visit_firewalld(Goal goal);
  // These return an error message, or "" if all is well. `work` calls one of the two functions
  // above.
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
