// The simulated network delays, duplicates, reorders and drops messages.
//
// An address book maps each raft id to its current or last host. So a message for a removed member
// reaches that host's new member.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <deque>
#include <vector>

#include "core/raft/types.hpp"
#include "tests/sim/trace.hpp"

namespace skep::sim {

class World;

class Network {
 public:
  static constexpr int kHostsMax = 7;

  explicit Network(World& world) : world_(world) {}

  void send(int from, raft::Message message);
  // Creates a partition, replacing any current one.
  void cut();
  void cut_over(uint64_t cut);
  // Ends all loss, duplication, slowness and partitions.
  void heal();
  // Draws a message delay for the current conditions; nullopt: lost.
  std::optional<uint64_t> delay();
  void moved(raft::RaftId member, int host);
  int host_of(raft::RaftId member) const { return hosts_[member.value]; }

 private:
  static constexpr size_t kOldMessages = 64;

  // Sends a harmful message from a source that members must reject.
  void send_foreign(raft::Message message, uint64_t delay);
  bool is_cut(int from, int to) const { return cut_[from][to]; }

  World& world_;
  bool healed_ = false;
  uint64_t cut_number_ = 0;
  std::array<std::array<bool, kHostsMax>, kHostsMax> cut_{};
  std::vector<int> hosts_;  // by raft id
  std::deque<raft::Message> old_;
};

// Traces the message. `other` is its recipient or sender.
void trace(World& world, What what, int host, raft::RaftId other, const raft::Message& message);

}  // namespace skep::sim
