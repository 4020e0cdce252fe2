// Works out how `skep backup restore` brings a backup's objects into a running cluster.
//
// The cluster may be the one that made the backup, or a new one. It keeps its own identity, nodes
// and backup settings. Objects are matched by name, and one that exists is never changed, so a
// restore can be repeated.
//
// Each node that is gone gets one *substitute*, which takes over its volumes and its place in
// constraints. So what was on one node stays on one node, as placement groups require.
//
// The caller fills the volumes first, and creates the services last. That order alone keeps tasks
// from starting without their data. See docs/internals/decisions/0139. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "core/requests/user_requests.hpp"
#include "core/rules/features.hpp"

namespace skep::planner {

// A volume that the backup has a copy of.
struct SavedVolume {
  std::string name;
  model::NodeId node{};  // where it was; none for a cluster volume
  std::string hostname{};
  std::vector<std::string> services{};  // the names of those that mounted it
  bool is_leftover = false;             // a local volume of services that no longer ran on its node
};

// What the user asks for. With neither `stack` nor `volume`, that is everything.
struct RestoreWish {
  std::string stack{};
  std::string volume{};         // NAME, or NAME@HOSTNAME for the copy of one node
  model::Labels substitutes{};  // maps the host name of a lost node to that of a present one
  bool allow_empty = false;     // create a service even if some of its data has no backup
  std::vector<SavedVolume> volumes{};
};

// Where one saved volume goes.
struct VolumeTarget {
  model::NodeId node;                                 // none for a cluster volume
  std::optional<model::VolumeDriverConfig> driver{};  // as a service's mount declares it
};

// The changes of a restore, in the order in which they must be made.
struct RestorePlan {
  std::map<size_t, VolumeTarget> volumes;  // by their index in RestoreWish::volumes
  std::vector<model::StoredImage> images;
  std::optional<model::ClusterSpec> settings;
  std::map<model::NodeId, model::Node> nodes;  // those that get labels
  std::vector<requests::NewUser> users;
  std::vector<model::FeatureRequest> features;
  std::vector<model::NetworkSpec> networks;
  std::vector<model::FileSpec> configs, secrets;
  std::vector<model::VolumeClaim> claims;
  std::vector<model::StackChange> stacks;  // a service outside a stack has a nameless one
  // Each is taken and ended at once. That replaces the tasks that are still in their grace period on
  // a lost node, and would return to the old data if the node came back.
  std::vector<model::VolumeLease> evictions;

  std::vector<std::string> notes;     // sentences on what differs from the backup
  std::vector<std::string> left_out;  // sentences on what can't be restored yet, with a way out
};

// What a feature gets to plan its part of a whole restore into another cluster.
struct RestoreContext {
  const store::View& saved;  // the backup's state
  const store::View& view;   // the present cluster's
  model::WallTime now;
  // Tells the user, in a sentence, what differs from the backup.
  std::function<void(std::string)> note;
  // If a placement constraint of `service` names a lost node, makes it name the substitute.
  std::function<void(const std::string& service, std::string& constraint)> rewrite_constraint;
};

// Plans the restore from the state `saved` into the cluster `view`. Reads all of `saved`. Errors:
// not_found if the backup lacks the stack or the volume; invalid for a wrong substitute; conflict
// if the user must choose one.
Result<RestorePlan> plan_restore(const store::View& saved, const store::View& view,
                                 const RestoreWish& wish, model::WallTime now);

// Checks that the plan's services could be created, so that a port or a subnet that is taken is
// reported before hours of copying. Errors: those of the requests.
Status try_restore(const store::View& view, const RestorePlan& plan, model::IdSource& ids);

}  // namespace skep::planner
