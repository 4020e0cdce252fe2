// The managers' row for each body of data: a local volume, a bound folder, or one node's way to a share.
//
// Its id stays when it moves, and no other data ever gets that id, so a name or a host name decides
// nothing about it. The row has one *main copy*, which is the only one that containers may mount:
//
//                 a task is placed             a person makes or fills it
//                        │                                 │
//     (row erased) ◄─ expected ──── the task starts ────► live ◄──► moved: the main copy gets another node
//                                                          │  ▲
//                            its node says that it is gone ▼  │ a person fills it again
//                                                          lost
//     any state ── a person removes it or gives it up ──► removed
//
// A removed row stays only while a claim or another copy refers to it. An import may claim a volume
// that the managers don't know yet, and that claim gets a removed row too. A row comes from what the managers
// have assigned, or from an administrator's request, so a worker can't add one for somebody's service. It
// outlives the tasks, the service and the node, as the data may. Only core/data/changes.cpp writes these
// rows. Cluster volumes have rows of their own (cluster_volume.hpp).
//
// The rules: docs/internals/data.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/model/objects.hpp"

namespace skep::model {

// How one service has mounted a volume.
struct ServiceMount {
  std::string service;   // its name
  uint64_t slot = 0;     // the last that has started with it on this node; 0 in the global modes
  std::string stack{};   // a service of the same name in another stack is another service
  std::string source{};  // as the spec has it, perhaps a template; empty for an anonymous volume
  // Its paths in the container, with commas between. Empty for a volume that the image declares.
  std::string target{};
  // The mount's labels about data (data_labels_in()), and those of the service that it doesn't set.
  // Read them with data::labels_of(), which prefers the service's present spec.
  Labels labels{};
  // When that slot started. Kept only if the volume is named after its node, and so has no claim.
  WallTime used_at{};
  bool operator==(const ServiceMount&) const = default;
};

// A copy besides the main one. It takes up the data's name on its node, and can't be mounted.
struct DataCopy {
  enum class State : uint32_t {
    incoming,  // a move is writing it
    standby,   // a feature keeps it up to date, or has yet to remove it
    spare,     // a move has left it behind
  };
  NodeId node{};
  std::string hostname{};
  State state = State::spare;
  bool operator==(const DataCopy&) const = default;
};

struct Data {
  enum class State : uint32_t { expected, live, lost, removed };
  DataId id{};
  Meta meta{};
  std::string name{};      // with templates expanded; for a bind, its path
  NodeId node{};           // of the main copy; none: an imported volume's machine has yet to join
  std::string hostname{};  // of `node`, which may have been removed since
  State state = State::expected;
  bool shared = false;  // other nodes reach the same files under this name and driver
  // Its node says that it is shared. That frees the slots that ran there, and nothing else.
  bool reported_shared = false;
  // It is a project's folder that holds only uploaded files, which any node can get again. Or it is a path that
  // tasks only read (core/data/bound_paths.hpp).
  bool unwritten = false;
  bool filled = false;                         // an administrator has put files into it
  std::optional<VolumeDriverConfig> driver{};  // absent: whatever the node has, or else `local`
  Labels labels{};                             // about data, as an administrator has given them
  std::vector<ServiceMount> mounts{};          // one for each service
  std::string owner{};                         // see "Owners" in stack.hpp
  std::vector<DataCopy> copies{};              // at most one for each node
  // Rises whenever the main copy is held, released or moved, so that a node can tell a late order from a
  // current one. It is 0, or at least the leader's time in milliseconds, and so also rises after a restore
  // of an older state.
  uint64_t epoch = 0;
  WallTime since{};  // when the main copy came to `node`
  // `node` has left, and this node has joined under its host name since. Tasks go there, but wait until it
  // shows that it has the data. It gets nothing else by its name (core/data/adopt.hpp).
  NodeId heir{};
  // It is removed, but nobody has deleted its main copy or asked for that. So a spare may be the last of it.
  bool given_up = false;
  bool operator==(const Data&) const = default;

  bool is_removed() const { return state == State::removed; }
  bool is_deleted() const { return is_removed() && !given_up; }
};

// Whether all services that have mounted the data belong to `stack`. True if none has.
inline bool is_mounted_only_by(const Data& data, const std::string& stack) {
  return std::ranges::all_of(data.mounts, [&](const auto& one) { return one.stack == stack; });
}

using VolumeClaimId = Id<struct VolumeClaimTag>;

// Says which data a replica (slot) has under a volume's name. It outlives the service, as the data does.
struct VolumeClaim {
  // A node, by its id or else by its host name.
  struct Place {
    NodeId node{};
    std::string hostname{};
    bool operator==(const Place&) const = default;
  };
  VolumeClaimId id{};  // claim_id() of the service, slot and volume
  Meta meta{};
  std::string service{};  // its name
  uint64_t slot = 0;
  std::string volume{};  // a bind's path is as the spec has it
  DataId data{};
  // Stands in for `data` in a request, and in the rows of skep 1.0. Otherwise data::place_of() says where.
  Place place{};
  // These two are set only if the replica has changed nodes. `former_hostname` names the node that it last
  // left. `moved_task` is its first task after that, but is unset if its data came along.
  std::string former_hostname{};
  TaskId moved_task{};
  bool operator==(const VolumeClaim&) const = default;
};

// What a manager has learned about a volume from a request that it has served.
struct VolumeNews {
  enum class Kind : uint32_t {
    made,      // the volume exists. `record` has its driver and labels, as the request gave them
    filled,    // like `made`, and it has got files
    restored,  // `record` is from a backup, and its data is in place
    gone,      // the node says that it has no such volume
    removed,   // the user has removed the volume, or does without it
  };
  Kind kind = Kind::made;
  // Has at least the name and the node. Its owner, if any, is on the word of an administrator or a backup.
  // If it has an id, news of a loss or a removal is ignored for any other data.
  Data record{};
  bool operator==(const VolumeNews&) const = default;
};

}  // namespace skep::model
