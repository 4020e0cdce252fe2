// The rules for what the cluster stores about backups: which manager makes one, when, and what is
// remembered of it.
//
// A manager may make a backup only after it has written its id into Backups::running_on. Each write
// names the revision that it has read, so two managers never start the same run. The run doesn't
// depend on who leads afterwards. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"
#include "features/backup/rules/manifest.hpp"

namespace skep::backup {

// Checks the location and the retention. Errors: invalid.
Status validate(const model::Backups& backups);

// The write that stores `backups`. It fails with conflict if their revision isn't the stored one.
model::FeatureRequest request_for(const model::Backups& backups);
// Carries out such a write: see FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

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

// Ends the running backup, if any, and remembers `run`.
void note_run(model::Backups& backups, model::BackupRun run);
// Why the last run has failed, or "".
std::string last_failure(const model::Backups& backups);
// What the cluster remembers of the manifest's copies. Of too many, it keeps the oldest.
std::vector<model::BackupCopy> copies_in(const Manifest& manifest);

// Finds items among those copies. Local data is found by its id, wherever it has moved.
class KnownCopies {
 public:
  explicit KnownCopies(const model::Backups& backups);
  // Returns the item's copy. Its time is unset if the item has none.
  model::BackupCopy of(const Item& item) const;

 private:
  std::map<std::string, model::BackupCopy> copies_;  // by the data's id, or else by key
};

// Says why a scheduled backup is more than an hour late. Empty if none is.
std::string why_overdue(const model::Backups& backups, model::WallTime now);

}  // namespace skep::backup
