// Works out how `skep backup restore` brings a backup's data and objects into a running cluster.
//
// The cluster may be the one that made the backup, or a new one. It keeps its own identity, nodes
// and backup settings. Objects are matched by name, and one that exists is never changed, so a
// restore can be repeated.
//
// The caller fills the targets, plans again with those that have failed, and only then makes the
// writes. A service is in the plan only if it will mount what was restored. So one bad volume costs
// its own services, and none starts without its data or as its second writer. See
// docs/internals/volumes.md#restores. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/requests/user_requests.hpp"
#include "core/rules/features.hpp"
#include "features/backup/rules/restore_wish.hpp"

namespace skep::backup {

// The changes of a restore, in the order in which they must be made.
struct RestorePlan {
  std::vector<model::RestorePrerequisite>
      prerequisites;            // the caller plans again once they are met
  std::vector<Target> targets;  // a folder comes before those inside it
  std::vector<model::StoredImage> images;
  std::optional<model::ClusterSpec> settings;
  std::map<model::NodeId, model::Node> nodes;  // those that get labels
  std::vector<requests::NewUser> users;
  std::vector<model::FeatureRequest> features;
  std::vector<model::NetworkSpec> networks;
  std::vector<model::FileSpec> configs, secrets;
  std::vector<model::VolumeNews> records;
  std::vector<model::VolumeClaim> claims;
  std::vector<model::StackChange> stacks;  // a service outside a stack has a nameless one
  // Each is taken and ended at once. That replaces the tasks that are still in their grace period on
  // a lost node, and would return to the old data if the node came back.
  std::vector<model::Operation> evictions;

  std::vector<std::string> notes;     // sentences on what differs from the backup
  std::vector<std::string> left_out;  // sentences on what can't be restored yet, with a way out

  // Each sentence is kept once.
  void note(const std::string& text) {
    if (std::ranges::count(notes, text) == 0) notes.push_back(text);
  }
  void leave_out(const std::string& text) {
    if (std::ranges::count(left_out, text) == 0) left_out.push_back(text);
  }
};

// The inputs of a restore. The references outlive the planning.
struct Restore {
  const store::View& saved;  // the backup's state
  const Manifest& manifest;
  const store::View& view;  // the present cluster
  const RestoreWish& wish;
  model::WallTime now;
};

// Reads all of `restore.saved`. `ids` serves a trial of the writes, which leaves out the stacks that
// don't fit, such as for a port that is taken. Errors: not_found if the backup lacks the stack or the
// volume; invalid for a wish that makes no sense; precondition during an upgrade from skep 1.0.
Result<RestorePlan> plan_restore(const Restore& restore, model::IdSource& ids);

}  // namespace skep::backup
