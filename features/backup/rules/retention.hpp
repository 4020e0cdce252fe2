// Chooses among the backups in a repository: which go by the retention, and which is the newest.
//
// A partial backup displaces no complete one. A pinned one, and one that a wrong clock has dated in
// the future, stay and displace none. Days are those of UTC, so all managers agree. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::backup {

// A backup, as the tags of its restic snapshot describe it.
struct Listed {
  std::string id;        // eight characters, which pinning doesn't change
  std::string snapshot;  // restic's present id
  std::string cluster{};
  model::WallTime time{};
  bool complete = false;
  bool pinned = false;
  uint64_t volumes = 0;
  uint64_t bytes = 0;
  std::vector<std::string> runs{};  // whose volumes it has: its own run, and then older ones
  std::string stack{};              // it has only this stack's data, from before a deploy

  // Whether it is a backup of that whole cluster.
  bool is_of(const std::string& whole) const { return cluster == whole && stack.empty(); }
};

// Checks a retention such as "daily=7,weekly=4". Errors: invalid.
Status validate_retention(const std::string& keep);

// Sorts the backups, the oldest first. One that is dated hours after `now` counts as the oldest.
void sort_backups(std::vector<Listed>& backups, model::WallTime now);

// Returns those backups of `cluster` that the valid retention `keep` doesn't keep.
std::vector<Listed> expired(std::vector<Listed> backups, const std::string& cluster,
                            const std::string& keep, model::WallTime now);

}  // namespace skep::backup
