// An operation has some volumes to itself, so that no two ever work on the same data.
//
// A *hold* is attended: a backup, a restore or a standby's job renews it while it works, and it expires if
// they die. The leader carries out all other kinds by itself, step by step:
//
//     checking ─► stopping ─► working ─► settling ─► ended
//
// The write that ends `working` decides: before it nothing has changed, whatever the nodes have done.
// A failure skips to `settling`, which only tidies up. An ended row stays a while, for those who watch.
//
// The rules: core/data/operations.hpp
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

using OperationId = Id<struct OperationTag>;

struct Operation {
  enum class Kind : uint32_t {
    hold,
    move,      // copies the volumes to `to`, which then has their main copies
    redirect,  // gives their replicas the volumes that `to` has under those names, and copies nothing
    convert,  // gives them the driver that has snapshots
    remove,   // deletes them, with their spare copies
  };
  enum class Step : uint32_t {
    working,
    checking,
    stopping,
    settling,
    ended
  };  // a hold is `working`
  OperationId id{};
  Meta meta{};
  std::vector<std::string> volumes{};  // their names; a restore's need not exist yet
  NodeId node{};
  std::string purpose{};  // such as "a backup"
  bool stops_users = false;
  bool writes = false;
  WallTime expires_at{};      // zero: never
  VolumeId cluster_volume{};  // set by the leader if `volumes` names a cluster volume
  // A *lasting* hold marks a restore of several volumes as unfinished. It never expires, and has no
  // node. It only keeps tasks that mount a volume of these names from being placed, so other holds
  // can be taken beside it. Its `purpose` has the options with which to repeat the restore.
  bool lasting = false;
  Kind kind = Kind::hold;
  Step step = Step::working;
  NodeId to{};
  std::vector<DataId>
      data{};          // what the leader works on, in the order of `volumes`; empty for a hold
  uint64_t bytes = 0;  // of all volumes, once they are measured
  uint64_t done_bytes = 0;
  std::string failure{};  // why it had no effect; empty: it has succeeded, or still may
  std::string warning{};  // what `settling` has left undone
  bool operator==(const Operation&) const = default;

  bool excludes_tasks() const { return stops_users || writes; }
  bool has_ended() const { return step == Step::ended; }
};

// A write to an operation that the leader carries out.
struct OperationChange {
  enum class Kind : uint32_t {
    begin,     // has `kind`, `volumes`, `node` and perhaps `to`
    progress,  // has `id`, `step` and `done_bytes`
    finish,  // the actions of `step` have ended. Has `id`, and `failure` or, after `checking`, `bytes`
    call_off,  // has `id`
  };
  Kind kind = Kind::begin;
  Operation operation{};
  bool operator==(const OperationChange&) const = default;
};

}  // namespace skep::model
