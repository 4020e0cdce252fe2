// A *fence* lets the managers know that a node has stopped writing, although they can't reach it.
//
// The node's containers may go on while either of two *witnesses* promises that they won't be replaced. Once both have
// stopped promising, and their last promises have run out, others may take over. docs/internals/failover.md has the
// rules and their reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

using FenceId = Id<struct FenceTag>;

// A row is armed once at most, and its phase only rises. So a late message can't be taken for a new one.
struct Fence {
  enum class Phase : uint32_t {
    arming,    // the node may be fenced already
    armed,     // it is
    revoking,  // the witnesses are told to stop
    released,  // their promises have run out
    lifting,   // the node is told to go on without promises, which the witnesses still give
    over,      // all three are told to forget it; what is shut stays shut
  };
  FenceId id{};
  Meta meta{};
  NodeId node{};
  std::vector<NodeId> witnesses{};  // two
  std::string key{};                // of their datagrams; secret
  // One of these is set. Containers that mount one of `volumes` lose their network; `task` is paused.
  std::vector<std::string> volumes{};
  TaskId task{};
  Nanoseconds lease{};  // how long a promise lasts
  Nanoseconds wait{};   // for a silent node
  Phase phase = Phase::arming;
  bool may_replace = false;      // something could take over
  bool is_announced = false;     // the node has said that it will be away
  std::string problem{};         // why it isn't armed yet
  std::vector<NodeId> untold{};  // once it is over
  // These two are set only while the node is down, when its containers may still be serving.
  WallTime heard_at{};     // by a witness, for the last time before the wait was over
  WallTime heard_limit{};  // if it was heard after this, a takeover would lose too much
  bool operator==(const Fence&) const = default;
};

// What the leader has concluded from the nodes' answers. It is ignored unless the row is still in the phase `from`.
struct FenceChange {
  FenceId id{};
  Fence::Phase from = Fence::Phase::arming;
  Fence::Phase to = Fence::Phase::arming;
  std::string problem{};
  std::vector<NodeId> told{};
  WallTime heard_at{};
  bool operator==(const FenceChange&) const = default;
};

}  // namespace skep::model
