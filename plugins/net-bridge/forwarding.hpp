// The kernel's switch for IPv4 forwarding, and whether this driver turned it on.
//
// Containers need forwarding, but the switch applies to every interface. If the driver turns it on,
// it owns it: the firewall then forwards only containers' traffic, and the switch is turned off
// with the last network. Ownership is a file in the run folder. Like the switch itself, it survives
// a restart of the driver and a flushed rule set, but not a reboot.
//
// Throws sdk::Failure. Only enabled() may run concurrently with other calls.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

namespace skep::net_bridge {

inline constexpr const char* kForwardingSwitch = "ipv4/ip_forward";

class Forwarding {
 public:
  explicit Forwarding(const std::string& run_dir) : marker_(run_dir + "/owns-forwarding") {}

  // Whether forwarding is on in the calling thread's namespace.
  static bool enabled();
  // Takes ownership if forwarding is off. Returns whether the driver owns the switch.
  bool claim();
  // Takes ownership whether forwarding is on or off.
  void adopt();
  // Turns forwarding on if the driver owns the switch.
  void enable();
  // Turns forwarding off if the driver owns the switch, and gives up ownership.
  void release();

 private:
  bool owned() const;

  const std::string marker_;
};

}  // namespace skep::net_bridge
