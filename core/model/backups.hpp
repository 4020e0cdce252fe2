// What the cluster stores about `skep backup`: its settings, and how its runs went. The backups
// themselves are listed only in their repository, which must be enough for a restore.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/schedule.hpp"
#include "core/model/data_use.hpp"

namespace skep::model {

// How long a run has paused or stopped a service. Of several nodes, the longest counts.
struct BackupPause {
  std::string service;
  Nanoseconds duration{};
  bool operator==(const BackupPause&) const = default;
};

// One attempt to make a backup.
struct BackupRun {
  WallTime started_at{};
  WallTime ended_at{};
  std::string backup{};  // the ID of the backup that it has left; empty: none
  bool complete = false;
  uint64_t bytes = 0;     // of that backup's volumes
  std::string failure{};  // empty if nothing has failed
  bool operator==(const BackupRun&) const = default;
};

// A volume's copy in the newest backup.
struct BackupCopy {
  std::string key;  // names the volume; see backup::Item::key()
  WallTime time{};  // the moment whose data it has
  uint64_t bytes = 0;
  bool lacked_room = false;  // its node had no room for a staging copy, so the pause was long
  DataId data{};             // of a local volume, which may have moved since
  bool operator==(const BackupCopy&) const = default;
};

// A part of the cluster's row, so only managers have it.
struct Backups {
  uint64_t revision = 0;   // counts the changes; see backup::request_for()
  std::string location{};  // of the repository, as restic names it; empty: backups are off
  std::string access{};    // secret: the JSON with the repository's password and keys
  NodeId folder_node{};    // if the repository is a folder, the manager that has it
  std::string schedule{};  // see parse_schedule()
  std::string keep{};      // the retention: "daily=7,weekly=4"
  ScheduleState times{};
  NodeId running_on{};                // the manager that is making a backup
  std::string progress{};             // of that backup, for people; up to a minute old
  WallTime succeeded_at{};            // the end of the last complete backup
  std::vector<BackupRun> runs{};      // the last few, the newest last
  std::vector<BackupPause> pauses{};  // of the last run that left a backup
  std::vector<BackupCopy> copies{};   // of that backup, up to a limit
  // Maps the id of a lost node to that of the node that a restore has put in its place.
  std::map<std::string, std::string> substitutes{};
  bool operator==(const Backups&) const = default;
};

}  // namespace skep::model
