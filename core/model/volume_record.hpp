// The managers' record of where data is: this volume, of this driver, exists on this node, and these
// services have mounted it there.
//
// A row comes from what the managers have assigned, or from an administrator's request. So a worker
// can't add a row for somebody's service, or change one's labels. A row outlives the tasks, the
// service and the node, as the data may. A slot's VolumeClaim says which of these rows it uses.
// Cluster volumes have rows of their own (cluster_volume.hpp).
//
// The rules: docs/reference/semantics.md#the-record-of-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include "core/model/objects.hpp"

namespace skep::model {

using VolumeRecordId = Id<struct VolumeRecordTag>;

// How one service has mounted a volume.
struct ServiceMount {
  std::string service;  // its name
  uint64_t slot = 0;    // the last that has started with it on this node; 0 in the global modes
  std::string stack{};
  std::string source{};  // as the spec has it, perhaps a template; empty for an anonymous volume
  // Its paths in the container, with commas between. Empty for a volume that the image declares.
  std::string target{};
  // The mount's labels about data (data_labels_in()), and those of the service that it doesn't set.
  // Read them with store::labels_of(), which prefers the service's present spec.
  Labels labels{};
  // When that slot started. Kept only if the volume is named after its node, and so has no claim.
  WallTime used_at{};
  bool operator==(const ServiceMount&) const = default;
};

// A volume on one node, or a bind mount's path that may hold data there.
struct VolumeRecord {
  enum class State : uint32_t {
    expected,   // a task that mounts it was assigned, and may not have created it yet
    confirmed,  // that task has started, or an administrator has made the volume
    gone,       // its node no longer has it, and nobody has removed it through a manager
  };
  VolumeRecordId id{};  // record_id() of the node and the name
  Meta meta{};
  std::string name{};  // with templates expanded; for a bind, its path
  NodeId node{};
  std::string hostname{};  // of `node`, which may have been removed since
  State state = State::expected;
  bool shared = false;  // other nodes reach the same data under this name and driver
  // Its node says that it is shared. That frees the slots that ran there, and nothing else.
  bool reported_shared = false;
  // It is a project's folder that holds only uploaded files, which any node can get again.
  bool unwritten = false;
  bool filled = false;                         // an administrator has put files into it
  std::optional<VolumeDriverConfig> driver{};  // absent: whatever the node has, or else `local`
  Labels labels{};                             // about data, as an administrator has given them
  std::vector<ServiceMount> mounts{};          // one for each service
  std::string owner{};                         // see "Owners" in stack.hpp
  bool operator==(const VolumeRecord&) const = default;
};

// Whether all services that have mounted the volume belong to `stack`. True if none has.
inline bool is_mounted_only_by(const VolumeRecord& record, const std::string& stack) {
  return std::ranges::all_of(record.mounts, [&](const auto& one) { return one.stack == stack; });
}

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
  VolumeRecord record{};
  bool operator==(const VolumeNews&) const = default;
};

}  // namespace skep::model
