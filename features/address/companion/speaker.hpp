// Announces a node's addresses on its LAN, and gives one up when another node announces a later epoch of it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>

#include "features/address/held_order.hpp"
#include "features/address/interfaces.hpp"

namespace skep::address {

inline constexpr std::chrono::milliseconds kListenPeriod{100};

class Speaker {
 public:
  explicit Speaker(std::string run_dir) : run_dir_(std::move(run_dir)) {}

  // Call it every kListenPeriod. Returns whether the node has an address on a LAN. Prints what goes wrong.
  bool tick();

 private:
  // One epoch of an address.
  struct Voice {
    Arp arp;
    int announcements = 0;
    std::chrono::steady_clock::time_point announced_at{};
  };

  // Errors: conflict if a node has announced a later epoch.
  Status speak(const Order::Address& address);
  void warn(const std::string& text);

  const std::string run_dir_;
  std::map<std::pair<model::Ipv4, uint64_t>, Voice> voices_;
  std::string last_warning_;
};

}  // namespace skep::address
