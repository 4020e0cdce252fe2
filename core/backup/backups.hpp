// The rules of `skep backup`: which volumes are saved, which manager makes a backup, and when.
//
// A manager may make a backup only after it has written its id into Backups::running_on. Each write
// names the revision that it has read, so two managers never start the same run. The run doesn't
// depend on who leads afterwards. Pure; any thread.
//
// The rules: docs/reference/cluster-backups.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/store/draft.hpp"

namespace skep::backup {

// A volume that a service mounts, a cluster volume, or a bind mount with a service's data.
struct Target {
  std::string name;      // for a bind mount, which can't be saved, its path
  model::NodeId node{};  // where it is read; none for a cluster volume or an unused shared one
  bool is_local = true;  // on another node, this name would be another volume
  std::string method{};  // the strongest of model::kBackupMethods that is asked for; may be empty
  std::map<model::TaskId, std::string> commands{};  // to run in these tasks before the copy
  std::set<std::string> services{};
  std::set<std::string> replicas{};  // that mount it, as SERVICE.SLOT.NODE
  std::string stack{};
  bool is_starting = false;  // one of the tasks in `commands` doesn't run yet
  std::optional<model::VolumeDriverConfig> driver{};  // of a share, if a mount declares it
};

// Lists the targets by name. Reads all services, the tasks of those with data, and all volumes.
std::vector<Target> targets(const store::View& view);

// For a share that no task mounts, lists up to 100 ready nodes that could read it, the active ones
// first. They meet the constraints of one of its services, so they could get its data anyway.
std::vector<store::Row<model::Node>> readers_of(const store::View& view, const Target& target);

// The names of the targets that aren't saved although no label says `off`. While backups are off,
// only those count whose label asks for a backup.
std::set<std::string> uncovered(const store::View& view);

// Checks the location and the retention. Errors: invalid.
Status validate(const model::Backups& backups);

// Stores `backups`. Errors: conflict if its revision isn't the stored one.
Status replace(store::Draft& draft, model::Backups backups);

// What a manager knows when it looks at the schedule.
struct Observer {
  model::NodeId self;
  model::NodeId leader;
  model::WallTime now;
  model::FindTimeZone find_zone;
};

// Returns the state that the observer should store, which is mostly the present one. If that has
// the observer in `running_on`, it must make a backup once the state is stored. Requires: the
// observer isn't making a backup.
model::Backups advance(const store::View& view, const Observer& observer);

// Says why a scheduled backup is more than an hour late. Empty if none is.
std::string why_overdue(const model::Backups& backups, model::WallTime now);

}  // namespace skep::backup
