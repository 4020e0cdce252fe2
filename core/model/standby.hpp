// What is stored about the standby copies of a local volume: a row on the managers, and a mark on each
// node that has the volume or a copy. features/standby/README.md explains how they are used.
//
// The core reads none of this. It knows a copy only as a DataCopy, which no container mounts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/operation.hpp"

namespace skep::model {

using StandbyId = Id<struct StandbyTag>;

// A node that has a copy of the volume, is getting one, or may still have one.
struct StandbyCopy {
  NodeId node{};
  std::string hostname{};
  uint64_t snapshot = 0;    // its newest whole one, by the epoch of the job that took it; 0: none
  WallTime taken_at{};      // by the leader's clock; the snapshot has all that was written before
  bool lacks_base = false;  // the volume's own node no longer has that snapshot
  // If not 0, the node may have data that the volume lacks. Unless it has carried out an order of this
  // epoch or a later one, it keeps that data as a spare volume.
  uint64_t keep_before = 0;
  bool obsolete = false;  // it is to be removed
  WallTime failed_at{};   // when the last job with this node failed there; zero after a success
  bool operator==(const StandbyCopy&) const = default;
};

// Why a job has failed.
struct StandbyFailure {
  enum class Kind : uint32_t {
    none,
    other,
    unconverted,  // the volume's driver can't send snapshots
    replaced,     // the volume is gone from its node, or is another one than was copied
    lacks_base,   // `node` lacks a snapshot that the row lists
  };
  Kind kind = Kind::none;
  NodeId node{};  // where it has failed; none: on no node
  std::string text{};
  bool operator==(const StandbyFailure&) const = default;
  explicit operator bool() const { return kind != Kind::none; }
};

// One local volume that has, or should have, a standby.
struct Standby {
  StandbyId id{};  // random; it tells this data from any other under the same name
  Meta meta{};
  std::string name{};  // of the volume
  NodeId node{};       // that has the live volume
  std::string hostname{};
  // The volumes of a replica or of a placement group form a *set*, which is copied and moved as one. Its
  // rows have the same node and the same name here, such as "db.1".
  std::string set{};
  std::vector<std::string> services{};         // that move with the set; the first has the label
  Nanoseconds period{};                        // how far a copy may be behind
  std::optional<VolumeDriverConfig> driver{};  // absent until the node has said that it can send it
  // Rises with each job, and with each change that must end the running one. It is at least the
  // leader's time in milliseconds, so it also rises after a restore of an older state.
  uint64_t epoch = 0;
  WallTime begun_at{};  // of the last job
  WallTime ended_at{};  // of the last job that has ended
  Nanoseconds took{};   // how long the last copy took, or took to fail
  std::vector<StandbyCopy> copies{};
  NodeId move_to{};          // where a user wants the volume; none: it stays
  uint32_t catch_ups = 0;    // copies since it began to move
  OperationId lease{};       // of a running switch
  StandbyFailure failure{};  // of the last job
  uint32_t failures = 0;     // in a row
  bool retired = false;      // no standby is wanted any more; the row goes with the last copy
  DataId data{};             // that it copies; that row lists the nodes of `copies` too
  // The ids of `services`. A later service of such a name has no say, unless it mounts the data.
  std::vector<ServiceId> service_ids{};
  std::vector<WallTime> promoted_at{};  // without a person, lately
  std::string promotion_note{};         // what the last of those has lost, for people
  bool operator==(const Standby&) const = default;
};

// A write to the rows of one set.
struct StandbyChange {
  enum class Kind : uint32_t { wish, begin, end, dismiss };
  enum class Job : uint32_t { check, copy, switch_over, promote, drop, release };
  struct Row {
    StandbyId id{};
    uint64_t epoch = 0;  // a begin or an end is refused unless the row still has it
    // At the end of a check: the volume's driver, as its node names it, if that isn't skep's own.
    std::string driver{};
    bool operator==(const Row&) const = default;
  };
  Kind kind = Kind::begin;
  Job job = Job::check;
  std::vector<Row> rows{};
  uint64_t epoch = 0;  // the job's
  NodeId node{};       // the other node of the job, or the one that is wished for
  StandbyFailure failure{};
  bool is_automatic =
      false;  // no person has asked for this promotion, so it needs a released fence
  bool operator==(const StandbyChange&) const = default;
};

// What a node remembers of a volume that has a standby, or is one.
struct VolumeMark {
  enum class Role : uint8_t {
    live,
    sealed,  // its files are those of a snapshot; a writable mount makes it live
    copy,    // only its snapshots count, and it can't be mounted
    // It is sealed for a switch, and may be the copy by now. Only the managers know, so only a task may mount it.
    leaving,
  };
  std::string standby{};  // the id of its row; empty: it has none
  uint64_t epoch = 0;     // of the last order that the node has carried out
  Role role = Role::live;
  bool operator==(const VolumeMark&) const = default;
};

}  // namespace skep::model
