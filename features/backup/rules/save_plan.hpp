// Plans a backup: which items are read, where, by which method, and which of them form one moment.
//
// Every item that is to be saved has a step, even if it can't be read. Its step then says why, and
// the backup is partial. So nothing is left out by being unreachable. Pure; any thread.
//
// The rules: docs/reference/backups.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/operation.hpp"
#include "features/backup/rules/item.hpp"

namespace skep::backup {

// A command to run with the shell of a task's container.
struct Command {
  model::TaskId task;
  std::string text;
  std::string owner{};  // the task's stack, or else its service
  auto operator<=>(const Command&) const = default;
};

// The reading of one item.
struct Step {
  Item item;
  model::NodeId reader{};  // the node to read it on; none for a cluster volume, whose lease chooses
  std::vector<Command> commands{};  // must succeed first
  std::string obstacle{};           // why it can't be saved now, with a way out; empty: none
  bool may_clear = false;           // the obstacle is a task that may be about to start
  bool may_be_absent = false;       // no task has started with it, so it need not exist
  bool is_filled = false;  // a person has put files into it, perhaps in place of other data
  uint64_t epoch = 0;      // of a local item's data
  // A share that no task mounts. It is mounted under another name for the copy, because a node may
  // have anything under its own.
  bool is_mounted_anew = false;
  // A label asks for a command, but no replica has the item any more, so its dump is an old one.
  bool has_old_dump = false;
  // It is the data of a service that is stopped, and not a leftover. So the backup is partial.
  bool needs_dump = false;
  std::string outer_bind{};  // see outer_bind()
  bool is_unasked = false;   // see Holding
  // No label asks for it, and no service uses it. If it is gone before it has a copy, nobody need decide.
  bool is_leftover = false;
  std::string loss{};  // how it was lost, with a way out; empty: it isn't lost
};

// Items that are read as they were at one time, such as a database's files and its log.
struct Moment {
  std::vector<Step> steps;
  std::vector<std::string> services{};  // those that are paused or stopped for it
};

// Why a step with `needs_dump` has no new dump.
inline constexpr char kOldDumpAdvice[] =
    "its service has run since the last one, and has no task for the command; start it, or label "
    "it skep.backup=pause (if it was removed, label or remove the volume)";

struct SavePlan {
  std::vector<Moment> moments;           // first those that a label asks for
  std::vector<std::string> uncovered{};  // see uncovered()
};

// Reads what holdings() reads, and all tasks.
SavePlan plan_backup(const store::View& view);

// Whether a service uses the item, which is saved only by a label, and has none.
bool is_uncovered(const store::View& view, const Holding& holding);

// Names the data that isn't saved although no label says `off`. While backups are off, that is all
// for which a label asks.
std::vector<std::string> uncovered(const store::View& view, const std::vector<Holding>& all);

// The purpose of the holds of a restore.
inline constexpr char kRestorePurpose[] = "a restore";
// Whether a restore is at work on one of the volumes that the lasting hold `mark` names.
bool has_running_restore(const store::View& view, const model::Operation& mark);

// Says what an unfinished restore means, and how to end it. `options` select its backup and volumes.
std::string unfinished_restore_advice(const std::string& options);

// Refuses a stack with data that is saved only by a label, and has none, or of which nothing would be saved.
// Errors: precondition.
Status check_covered(const store::View& view, const std::string& stack);

// Leaves only the moments in `plan` with data that the stack's services mount.
void keep_stack(SavePlan& plan, const std::string& stack);

}  // namespace skep::backup
