// A *cluster volume* is storage that any node can reach, and that the managers assign to tasks.
//
// It has one *attachment* for each node that uses it or is about to. An attachment's *users* are
// the tasks on that node. A node mounts the volume for a task only while that task is *granted*
// access. A grant ends only when the node releases it, the node is fenced, or the operator declares
// the node switched off. Missed heartbeats and task states never end it. An attachment's states:
//
//   waiting -> attaching -> staging -> attached -> releasing -> detaching -> waiting
//   any of the middle four -> fencing -> breaking -> fenced -> dropped -> unfencing -> waiting
//
// Some transitions are the planner's decisions (core/planner/volumes/attachments.cpp). The others
// happen when a driver call completes (volume_steps.hpp). All enumerators are stored by number:
// append only.
//
// The rules: docs/reference/cluster-volumes.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <array>

#include "core/model/objects.hpp"

namespace skep::model {

// VolumeScope says how many nodes may use a volume at once. VolumeSharing says which tasks may use
// it at once. The arrays hold Docker's names for the enumerators, in the same order.
enum class VolumeScope : uint32_t { single, multi };
inline constexpr std::array<std::string_view, 2> kVolumeScopes = {"single", "multi"};
enum class VolumeSharing : uint32_t { none, readonly, onewriter, all };
inline constexpr std::array<std::string_view, 4> kVolumeSharings = {"none", "readonly", "onewriter",
                                                                    "all"};

// A mount whose source is "group:NAME" gets any one volume of the volume group NAME.
inline constexpr std::string_view kVolumeGroupPrefix = "group:";

// A part of the cluster, such as a zone. A node belongs to it if the node's ClusterDriver::topology
// contains every key-value pair in `segments`.
struct Topology {
  Labels segments;
  bool operator==(const Topology&) const = default;
};

// A secret of the cluster that a volume's driver gets.
struct VolumeSecret {
  std::string key;     // the driver's name for it
  std::string secret;  // the secret's name; a request may give its id
  bool operator==(const VolumeSecret&) const = default;
};

// The user's settings for a cluster volume. After its creation, only `availability` and
// `required_bytes` can be changed.
struct ClusterVolumeSpec {
  std::string name;
  std::string driver;
  Labels options{};  // for the driver
  Labels labels{};
  std::string group{};
  VolumeScope scope = VolumeScope::single;
  VolumeSharing sharing = VolumeSharing::none;
  NodeAvailability availability = NodeAvailability::active;  // as for a node
  int64_t required_bytes = 0;                                // 0: the driver chooses
  int64_t limit_bytes = 0;                                   // 0: none
  std::vector<VolumeSecret> secrets{};
  std::vector<Topology> required{};   // the storage makes it reachable in at least one of these
  std::vector<Topology> preferred{};  // the best first
  bool operator==(const ClusterVolumeSpec&) const = default;

  // Whether only one node may attach the volume at a time. With the sharing mode `none`, this is
  // true even if the scope is `multi`: a task on a second node would miss writes that are still in
  // the first node's cache.
  bool is_for_one_node() const {
    return scope == VolumeScope::single || sharing == VolumeSharing::none;
  }
};

// Records the failed attempts of a volume driver call that has yet to succeed.
struct VolumeFailure {
  std::string error{};    // of the last failure; empty: the call hasn't failed
  uint32_t failures = 0;  // sets the pause before the next try
  bool given_up = false;  // the call is not tried again
  bool operator==(const VolumeFailure&) const = default;
};

enum class VolumeUse : uint32_t {
  reads,
  writes,
  observes,  // a volume lease that only reads, so tasks may keep running
  owns,      // a volume lease that excludes all tasks
};

enum class UserState : uint32_t {
  waiting,
  granted,
  leaving,  // the task or lease has ended, and its node has yet to confirm the unmount
};

struct VolumeUser {
  TaskId id;  // of a task, or of a volume lease
  VolumeUse use = VolumeUse::writes;
  UserState state = UserState::waiting;
  bool operator==(const VolumeUser&) const = default;

  bool is_lease() const { return use >= VolumeUse::observes; }
};

enum class AttachmentState : uint32_t {
  waiting,    // attaching hasn't begun
  attaching,  // the storage is told to admit the node
  staging,    // the node maps and mounts it
  attached,
  releasing,  // the node flushes and unmounts it
  detaching,  // the storage is told that the node has released the volume
  fencing,    // the storage is told to refuse the node
  breaking,   // the volume is detached without the node's cooperation
  fenced,     // other nodes may use the volume; this node must drop its mapping
  dropped,    // the node has dropped this mapping, but has others to drop
  unfencing,  // the node lifts its fence
};
inline constexpr std::array<std::string_view, 11> kAttachmentStates = {
    "waiting", "attaching", "staging", "attached", "releasing", "detaching",
    "fencing", "breaking",  "fenced",  "dropped",  "unfencing"};

struct VolumeAttachment {
  NodeId node;
  std::string hostname{};  // of `node`, which may have been removed since
  ClusterDriver driver{};  // the node's driver, as it was when `attaching` began
  AttachmentState state = AttachmentState::waiting;
  uint64_t epoch = 0;          // the volume's epoch when this state began
  std::string context{};       // JSON that the driver's `attach` returned, passed to its `stage`
  int64_t capacity_bytes = 0;  // the volume's size when the node last staged it
  std::vector<VolumeUser> users{};
  std::string wait_reason{};  // why its users wait; empty: only for the attachment's own steps
  VolumeFailure failure{};
  uint32_t refusals = 0;  // how often `staging` hit a fence that the managers didn't know
  bool operator==(const VolumeAttachment&) const = default;

  // Whether the storage may accept this node's writes.
  bool has_access() const {
    return state > AttachmentState::waiting && state < AttachmentState::fenced;
  }
  // Whether the node is losing, or has lost, its access to the volume by force.
  bool is_revoked() const { return state >= AttachmentState::fencing; }
};

// The lifecycle state of a volume or a volume snapshot in the storage system.
enum class StorageState : uint32_t { creating, ready, removing };
inline constexpr std::array<std::string_view, 3> kStorageStates = {"creating", "ready", "removing"};

struct VolumeSnapshot {
  std::string name;
  WallTime created_at{};
  StorageState state = StorageState::creating;
  VolumeFailure failure{};
  std::string source{};  // JSON by which the driver finds it; may be empty
  bool operator==(const VolumeSnapshot&) const = default;
};

struct ClusterVolume {
  VolumeId id;
  Meta meta{};
  ClusterVolumeSpec spec;
  StorageState state = StorageState::creating;
  std::string handle{};        // JSON from the driver's create
  int64_t capacity_bytes = 0;  // 0: unknown
  VolumeFailure failure{};     // failures of create, expand or remove
  // The node that makes driver calls such as create and attach on the managers' behalf. None: no
  // call is pending, or no node can make it.
  NodeId controller{};
  // A counter that lets the storage system recognize and refuse outdated driver calls. It grows
  // whenever the volume's attachment to a node changes state. Each new value is at least the
  // current time in microseconds, so the counter keeps growing even if the cluster's state is
  // restored from a backup.
  uint64_t epoch = 0;
  std::vector<VolumeAttachment> attachments{};
  std::vector<VolumeSnapshot> snapshots{};
  // The "group:NAME" mounts for which this volume was chosen, each as "SERVICE.SLOT:TARGET". Later
  // tasks of those slots get the same volume.
  std::vector<std::string> owners{};
  bool managers_only = false;          // no worker may be its controller
  std::vector<Topology> accessible{};  // where nodes can reach it; empty: everywhere
  // These two are never stored. The leader fills them in for a node (store::add_driver_inputs()).
  Labels secret_data{};  // by VolumeSecret::key
  std::string source{};  // of the snapshot that the option "from" names
  bool operator==(const ClusterVolume&) const = default;
};

// The attachment of `node` in a ClusterVolume, const or not; null if it has none.
auto* attachment_of(auto& volume, NodeId node) {
  const auto found = std::ranges::find(volume.attachments, node, &VolumeAttachment::node);
  return found == volume.attachments.end() ? nullptr : &*found;
}

// A client's request to create or change a cluster volume (core/requests/volume_requests.hpp).
struct VolumeChange {
  enum class Kind : uint32_t { create, update, remove, release, snapshot, remove_snapshot };
  Kind kind = Kind::create;
  VolumeId volume{};         // unset for `create`
  uint64_t version = 0;      // for update: the version that the client read
  ClusterVolumeSpec spec{};  // create and update
  std::string snapshot{};    // the snapshot's name
  bool force = false;        // remove
};

// An operation on a cluster volume: a driver call, or a node's confirmation (volume_steps.hpp).
enum class VolumeAction : uint32_t {
  // Performed by ClusterVolume::controller, the node that acts for the managers:
  create,
  expand,
  remove,
  snapshot,
  remove_snapshot,
  attach,
  detach,
  fence,
  force_detach,
  // Performed by the node that the volume attachment belongs to:
  stage,
  confirm_unmount,
  unstage,
  discard,
  unfence,
};

// One operation that a node must perform on a cluster volume. The fields identify it uniquely: once
// it is done, no equal step is ever requested again.
struct VolumeStep {
  VolumeId volume;
  VolumeAction action = VolumeAction::create;
  NodeId node{};               // the attachment's node, if the step is about an attachment
  uint64_t epoch = 0;          // of that attachment, or the time of the snapshot
  int64_t capacity_bytes = 0;  // create, expand and stage
  TaskId user{};               // only for `confirm_unmount`
  std::string snapshot{};
  bool operator==(const VolumeStep&) const = default;
};

enum class StepOutcome : uint32_t {
  done,
  failed,   // a retry may succeed
  invalid,  // no retry can succeed
  refused,  // `stage` failed because the node is fenced
  // These two are no results. A controller sends them before and after a call that gives a node a
  // volume or takes it away, if the storage may be unable to refuse an outdated call.
  about_to_call,  // the leader answers with an error if the step is no longer due
  has_called,     // the leader undoes the call if the step is no longer due
};

struct VolumeReport {
  VolumeStep step;
  StepOutcome outcome = StepOutcome::done;
  std::string text{};          // the error; else the JSON from create, attach or snapshot
  int64_t capacity_bytes = 0;  // from create and expand; 0: unknown
  bool staged_late = false;    // for discard: a late stage or unstage may have hit the next node
  std::vector<Topology> accessible{};  // from create
};

}  // namespace skep::model
