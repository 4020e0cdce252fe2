// What the cluster stores about `skep backup`: its settings, and how its runs went. The backups
// themselves are listed only in their repository, which must be enough for a restore.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/schedule.hpp"

namespace skep::model {

// The values of the label skep.backup, from the weakest to the strongest. The label may also have a
// command after kBackupCommandPrefix.
inline constexpr std::array<std::string_view, 4> kBackupMethods = {"off", "live", "pause", "stop"};
inline constexpr std::string_view kBackupCommandPrefix = "exec:";

// Says what an unfinished restore means, and how to end it. `options` select its backup and volumes.
inline std::string unfinished_restore_advice(const std::string& options) {
  return "no task starts on the restore's volumes until it is finished. If it is interrupted, "
         "repeat it with " +
         options +
         ", or accept a mix of old and restored data with `skep backup restore --abandon`";
}

// A part of the cluster's row, so only managers have it.
struct Backups {
  uint64_t revision = 0;   // counts the changes; see backup::replace()
  std::string location{};  // of the repository, as restic names it; empty: backups are off
  std::string access{};    // secret: the JSON with the repository's password and keys
  NodeId folder_node{};    // if the repository is a folder, the manager that has it
  std::string schedule{};  // see parse_schedule()
  std::string keep{};      // the retention: "daily=7,weekly=4"
  ScheduleState times{};
  NodeId running_on{};      // the manager that is making a backup
  WallTime succeeded_at{};  // the end of the last complete backup
  std::string failure{};    // why the last run failed; empty if it didn't
  // The services' volumes that the last run has chosen by the label of the volume itself, which
  // only its node knows.
  std::vector<std::string> labelled{};
  bool operator==(const Backups&) const = default;
};

}  // namespace skep::model
