// A task's conditions: the facts that explain why it waits, why it has ended, or what is wrong
// while it runs.
//
// Each kind has one writer, which sets and clears it without a look at the others. Decisions read a
// condition's kind and data. Its text is for people only, and may change in any version. Docker's
// API has room for one text, `Err`, which Conditions::error() prints.
//
// The rules: docs/internals/architecture.md#conventions
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace skep::model {

// Stored as a number, so only append. A new kind also needs a row in task_conditions.cpp.
enum class ConditionKind : uint32_t {
  // The leader writes these. A task without a node has at most one of the first five.
  awaits_dependency,  // a service that it depends on isn't up
  awaits_address,     // one of its networks has no address for it
  awaits_stop,        // only a task that is being stopped keeps it from its node
  awaits_node,        // it needs a certain node, such as the one with its local volumes
  fits_no_node,       // no node passes the scheduler's filters
  misplaced,          // it was rejected, because its node no longer suits it

  // The task's node writes these.
  failed,                 // why it has ended as failed or rejected
  unhealthy,              // its health check has failed for good; it gets no new connections
  retrying,               // a step has failed for a reason that may pass
  reload_failed,          // a change of its files or networks can't be applied yet
  reload_rejected,        // its program still runs with its old files
  required_ports_closed,  // it doesn't listen on `ports`, and so isn't ready to replace a task
  probe_failed,           // its last health probe has failed, but it may still recover
  logs_undelivered,       // its output doesn't reach its log server
  degraded,               // its container differs from what the spec asks for
  not_listening,          // it listens on none of its published ports
  awaits_listener,        // it is starting, and its node has waited a while for it to listen
  edit_refused,           // some of the uploaded files of a project's folder haven't arrived

  // The leader writes this too, in place of one of the first five.
  awaits_operation,  // an operation, such as a move, has one of its volumes
};

// The kind's name in skep's API, such as "fits_no_node". Empty for a kind of a later version.
std::string_view condition_name(ConditionKind kind);

// Whether a task's node may report this kind. False for a kind of a later version.
bool is_written_by_node(ConditionKind kind);

// What led to a condition. `skep status` uses it to show the service's relevant settings.
struct ErrorCauses {
  bool exit_code = false;      // the program ended with a code other than 0
  bool out_of_memory = false;  // the kernel killed the program
  bool resources = false;      // a node can't cover the task's reservations
  bool constraints = false;    // a node doesn't meet the task's constraints
  bool exhausted = false;      // a disk or a pool of its node is used up
  bool lost = false;  // its runtime has lost it, as in a power cut, so the program isn't at fault
  bool operator==(const ErrorCauses&) const = default;
};

struct TaskCondition {
  ConditionKind kind{};
  std::string text{};  // a phrase for people; a node may put any bytes here
  ErrorCauses causes{};
  std::vector<uint16_t> ports{};  // of required_ports_closed: TCP ports in the container, ascending
  bool operator==(const TaskCondition&) const = default;
};

// A task's conditions. Most tasks have none. A returned pointer is valid until the next change.
struct Conditions {
  // At most one of each kind, the most important first. set() keeps that order.
  std::vector<TaskCondition> all{};
  bool operator==(const Conditions&) const = default;

  // The condition of this kind, or null.
  const TaskCondition* find(ConditionKind kind) const;
  bool has(ConditionKind kind) const { return !all.empty() && find(kind) != nullptr; }
  // Whether `port` is among those of the condition required_ports_closed.
  bool is_port_closed(uint16_t port) const;
  // See ErrorCauses::lost.
  bool is_lost() const {
    return has(ConditionKind::failed) && find(ConditionKind::failed)->causes.lost;
  }

  // Adds the condition, or replaces the one of its kind. Returns whether that changed anything.
  bool set(TaskCondition condition);
  // Removes the condition of this kind. Returns whether there was one.
  bool clear(ConditionKind kind);

  // The most important condition that counts as an error or a warning, or null.
  const TaskCondition* worst() const;
  // Docker's `Err`: the text of worst(), and of those that are as important. Empty without one.
  std::string error() const;
};

}  // namespace skep::model
