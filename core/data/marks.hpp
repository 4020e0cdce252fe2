// A node's half of data's identity: the *mark* that it keeps with each volume, and what the mark allows.
//
// The managers' rows may be late, or from an older state, and a task may arrive long after it was placed.
// So the node itself refuses to mount other data under an id, or a copy that the data has left. A volume
// without an id takes that of the first task that mounts it. That is how volumes that were made by hand,
// by skep 1.0, or before the node lost its database get theirs. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "core/base/result.hpp"
#include "core/model/data_use.hpp"

namespace skep::data {

struct Mark {
  enum class State : uint8_t {
    live,
    held,   // a move is reading it, and it may turn out to be the spare
    spare,  // it may be overwritten
  };
  model::DataId id{};
  uint64_t epoch = 0;  // of the last order or task
  State state = State::live;
  // The last few ids under which tasks have used these very files, as in a former cluster.
  std::vector<model::DataId> former{};
  bool operator==(const Mark&) const = default;
};

// Who wants to mount a volume.
struct Mounter {
  bool is_task = false;                 // else a standalone container
  const model::DataUse* use = nullptr;  // null if the task has none for this name
  bool is_expected = false;             // the name is in Task::expected_volumes
};

struct Admission {
  bool discards = false;  // the volume is a leftover: remove it, and create an empty one
  Mark mark{};            // to be stored before the container starts
};

// Decides about a mount of the volume `name` on `hostname`. `found` is null if the node lacks it. Errors:
// busy while it is held; conflict for a spare; unavailable for other data, so that a task waits.
Result<Admission> admit(const std::string& name, const std::string& hostname, const Mark* found,
                        const Mounter& mounter);

// Fails with busy while a move holds the volume.
Status check_not_held(const std::string& name, const std::string& hostname, const Mark& found);

// What the leader tells a node about one copy.
struct Order {
  model::DataId id{};
  uint64_t epoch = 0;
  Mark::State state = Mark::State::live;
  bool adopts = false;      // the id is new, and goes to whatever live volume has the name
  bool is_removed = false;  // a person has removed the data, so no copy of it is the main one
};

// The mark after `order`. Errors: conflict if the volume is other data, or has had a newer order.
Result<Mark> obey(const std::string& name, const Mark& found, const Order& order);

// Whether a move with this order may replace the files of a volume that has some. Errors: conflict if the
// volume has had a newer order, and so must not be written even if it is empty.
Result<bool> may_overwrite(const std::string& name, const Mark& found, const Order& order);

// Checks that the volume is the copy that the leader means to delete: the main one of `order.id` if the
// order says `live`, and otherwise a spare. The main one must have been marked by the same order. Errors: conflict.
Status check_removal(const std::string& name, const Mark& found, const Order& order);

// The mark after a person has filled the volume, or asked for it as it is: any task may take it as its own.
Mark accepted(Mark mark);

}  // namespace skep::data
