// Begins, advances and ends operations (core/model/operation.hpp), and says what the nodes must do for one.
//
// All that an operation needs is in its row, so a new leader goes on where the last has stopped: it repeats
// the actions of the present step, which are all safe to repeat. Nobody else is needed, least of all a client.
// A task that an operation stops keeps its place on its node (Task::resumes_on). Pure; any thread.
//
// The rules: docs/internals/data.md#operations
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/data/marks.hpp"
#include "core/store/draft.hpp"

namespace skep::data {

// --- holds

// How long a hold lasts after it was taken or renewed. That is enough for the election of a leader.
inline constexpr model::Nanoseconds kHoldDuration = std::chrono::seconds(30);

// Stores `hold`, or renews it if it has an id. Without a node, it must name one cluster volume, and a node
// that can attach that is chosen. A lasting hold that exists already is returned. Errors: invalid;
// not_found, also if it has expired; conflict if another operation has a volume, or if it is for writing
// and a task uses the volume; unavailable if no node can attach the volume.
Result<model::OperationId> take_hold(store::Draft& draft, model::Operation hold,
                                     model::IdSource& ids, model::WallTime now);
// Errors: not_found if it has expired.
Status end_hold(store::Draft& draft, model::OperationId id);

// --- operations that the leader carries out

// Returns the operation's id. To begin a move that is running already returns that one. Errors: invalid;
// not_found; conflict if another operation has a volume, if the data can't go where it should, or if the
// operation is no longer at that step; precondition during an upgrade.
Result<model::OperationId> change_operation(store::Draft& draft,
                                            const model::OperationChange& change,
                                            model::IdSource& ids, model::WallTime now);

// One thing that the leader has a node do.
struct Action {
  enum class Kind : uint8_t {
    // Measures the volume, and asks `to` whether it would take it beside those of the actions before. Fails
    // if a standalone container uses it. Changes nothing.
    check_copy,
    mark,  // data::obey(); unless the order says `live`, fails if a container runs with the volume
    copy,  // fills and verifies the volume on `to`, as a spare; see data::may_overwrite()
    check_convert,  // says whether there is room; does nothing if the volume has that driver already
    convert,        // does nothing then either
    // After data::check_removal(), for which a main copy is marked first. A volume that is missing counts as
    // removed.
    remove,
  };
  Kind kind = Kind::mark;
  model::NodeId node{};
  std::string volume{};
  Order order{};
  model::NodeId to{};
  // As the managers know it. A node must not choose the driver or the options of a copy elsewhere.
  std::optional<model::VolumeDriverConfig> driver{};
  // The managers know the volume on `to` as a project's folder without data. If that node agrees, the copy
  // may replace it.
  bool replaces_upload = false;
};

// The actions of the operation's present step, in order. Nullopt if the step isn't the leader's to finish.
// The caller carries them out, and writes OperationChange::Kind::finish with the first error. In the step
// `settling` it goes on after an error, because those actions don't depend on each other.
std::optional<std::vector<Action>> actions_of(const store::View& view,
                                              const model::Operation& operation);

// --- for all kinds

// Errors: conflict if another operation has one of the volumes on one of its nodes.
Status check_free(const store::View& view, const model::Operation& operation);

// Does what is due without a request: stops the operation's tasks, notices that they have stopped or that
// a node is down, and erases the row when it has expired.
void follow(store::Draft& draft, const model::Operation& operation, model::IdSource& ids,
            model::WallTime now);

// Why the volumes can't be worked on yet, as when a task has yet to stop. Empty if they can.
std::string wait_reason(const store::View& view, const model::Operation& operation);

// Replaces the tasks that use the operation's volumes on its node. The row need not be stored.
void stop_users(store::Draft& draft, const model::Operation& operation, model::IdSource& ids,
                model::WallTime now);

}  // namespace skep::data
