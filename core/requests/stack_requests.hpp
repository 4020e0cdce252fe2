// Deploys and rollbacks of whole stacks.
//
// Any manager can *plan* a change on its own copy of the state; planning drops the networks,
// configs and secrets that already exist. The leader then applies the plan atomically, provided
// that the stack hasn't changed since. A dry run is change_stack() on a draft that is discarded.
//
// Configs and secrets are immutable, so an edited one becomes a new version: app_conf-v2. Edits are
// detected by comparing data. A hash in the name would let read-only users guess a password.
//
// Each function walks all services once or more. Pure; any thread.
//
// The rules: docs/reference/deploys.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

inline constexpr size_t kStackRevisionsMax = 10;
inline constexpr size_t kStackMessageBytesMax = 256;
inline constexpr size_t kStackObjectsMax = 1024;  // networks, configs and secrets of one deploy
// The size limit for all specs of a stack, encoded. Three times this must fit in one raft entry (1
// MiB): a deploy writes the specs, and up to two stack revisions that each hold a set of specs.
inline constexpr size_t kStackBytesMax = 320 * 1024;
// The size limit for the new configs, secrets and networks of one deploy. The deploy must fit into
// one message to the leader (4 MiB).
inline constexpr size_t kStackNewBytesMax = 3 * 1024 * 1024;

struct Stack {
  std::map<std::string, store::Row<model::Service>> services;  // by name
  std::vector<store::Row<model::StackRevision>> revisions;     // oldest first
  uint64_t fingerprint = 0;  // changes whenever a spec changes or a revision is added

  uint64_t newest() const { return revisions.empty() ? 0 : revisions.back()->number; }
};

// Returns the stack's services and revisions. Both are empty if there is no such stack.
Stack read_stack(const store::View& view, const std::string& name);

// Whether a user has changed the stack's services since the stack's newest revision. A service
// whose last change was a rollback doesn't count as edited. If it did, undoing the "edit" after an
// automatic rollback would redeploy the spec that failed. Requires: it has a revision.
bool was_edited(const store::View& view, const Stack& stack);

// Errors: invalid.
Status check_stack_name(const std::string& name);
// Checks the name and the numbers of objects, before any work is done. Errors: invalid, too_large.
Status check_stack_bounds(const model::StackChange& wanted);

// Turns `wanted`, a stack's full desired contents, into the change to apply. Adds the stack's
// label, leaves out the networks, configs and secrets that already exist, and gives edited configs
// and secrets new names. Sets `wanted.base` to a fingerprint of the stack's current state. Returns
// warnings. Errors: invalid; conflict (a network exists with other settings); too_large.
Result<std::vector<std::string>> plan_deploy(const store::View& view, model::StackChange& wanted);

// Plans the change that takes the stack `name` back to revision `to`. If `to` is 0, it goes back
// one deploy. Errors: not_found, precondition.
Result<model::StackChange> plan_rollback(const store::View& view, const std::string& name,
                                         uint64_t to);
// The same for the specs of `target`.
model::StackChange plan_return(const store::View& view, Stack stack,
                               const model::StackRevision& target);

// Plans the change that stops the services of the stack `name`, or starts them again with the numbers
// of replicas that they had (model::kStoppedLabel). Jobs without a schedule are left alone. Errors:
// not_found.
enum class StackState : uint8_t { stopped, started };
Result<model::StackChange> plan_state(const store::View& view, const std::string& name,
                                      StackState wanted);
// `spec` as it is after its stack was started. A service that was scaled meanwhile keeps that number.
model::ServiceSpec as_started(model::ServiceSpec spec);

// Applies a stack's deploy or rollback to `draft`, and records a new stack revision. On an error,
// `draft` is unchanged. A service whose spec stays the same is left alone, unless its last update
// has failed or it is a failed job. Errors: conflict (the stack changed after `change` was
// planned), too_large, and those of the individual requests.
Status change_stack(store::Draft& draft, const model::StackChange& change, model::IdSource& ids,
                    model::WallTime now);

// Erases the revisions of a stack that has no service left, and the stored images that it owns.
void forget_empty_stack(store::Draft& draft, const std::string& name);

}  // namespace skep::requests
