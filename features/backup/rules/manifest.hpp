// The manifest, which lists what a backup has, and the rule that says whether it is complete.
//
// A backup is *complete* if every step of its plan was read to its end in this run. A step without an
// outcome has failed. For a step that has failed, the manifest refers to the item's copy in the backup
// before it. So the newest backup always has the newest good copy of everything. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "features/backup/rules/save_plan.hpp"

namespace skep::backup {

// An item's files in the repository.
struct Copy {
  std::string snapshot;  // restic's id
  std::string file{};    // the tar in that snapshot
  std::string run{};     // that has written it
  uint64_t bytes = 0;
  model::WallTime time{};       // the moment whose data it has
  model::WallTime dumped_at{};  // when its commands last ran; unset: it has none
  bool lacked_room = false;     // it was uploaded while its containers waited
  // The rest is the word of its node, which must not choose a driver or a path for a restore.
  bool is_file = false;           // a bind of a single file
  bool has_settings = false;      // the volume had a driver or options other than a size
  std::string size_option{};      // its quota
  model::Labels volume_labels{};  // those that aren't about data
};

struct Entry {
  Item item;
  Copy copy;
};

// Something that the run had to save, and couldn't.
struct Failure {
  std::string what;  // "volume data of node2"
  std::string why;
};

// From 3, items have ids. From 4, a backup may be one stack's.
inline constexpr uint64_t kManifestVersion = 4;
inline constexpr uint64_t kFirstManifestVersion = 1;  // is read, but no longer written

struct Manifest {
  uint64_t version = 0;
  std::string cluster{};  // its id
  model::WallTime time{};
  std::vector<Entry> entries{};
  std::vector<Failure> failures{};
  std::vector<std::string> notes{};  // sentences, such as on the age of a dump

  bool is_complete() const { return failures.empty(); }
};

// How the reading of one item has ended.
struct Outcome {
  enum class Kind : uint8_t {
    failed,
    saved,
    absent,   // its node has no such volume or path
    no_data,  // a bind of a socket or a device
  };
  Kind kind = Kind::failed;
  Copy copy{};
  std::string why{};  // it has failed
};
using Outcomes = std::map<std::string, Outcome>;  // by Item::key()

// Whether make_manifest() would use the previous manifest, which is slow to fetch.
bool needs_previous(const SavePlan& plan, const Outcomes& outcomes);

// Returns the entries, failures and notes of a run. `previous` is the manifest of the cluster's newest
// backup, or an empty one.
Manifest make_manifest(const SavePlan& plan, const Outcomes& outcomes, const Manifest& previous);

// Whether the step's item, which its node lacks, counts as lost. A leftover without a copy doesn't, because
// a later service would have to end that loss. `manifest` is that of the same run.
bool is_missed(const Step& step, const Manifest& manifest);

// Checks a manifest that was read from a repository. Errors: precondition if a newer skep has
// written it; invalid if it is damaged.
Status validate(const Manifest& manifest);

// Gives the entries of a manifest of the first version what the backup's state, `saved`, knows of
// their mounts and replicas. A later version has that already.
void complete_first_manifest(Manifest& manifest, const store::View& saved);

// Takes what a restore needs of a node's word about a volume. skep's own labels are left out,
// except those that describe a stack's folder: the others would be a worker's say in later backups.
void note_settings(model::VolumeDriverConfig driver, const model::Labels& labels, Copy& copy);

// Tells the user that no label covers `name`, and what to do.
std::string uncovered_text(const std::string& name);
// "2026-08-04 10:00:00 UTC".
std::string second_text(model::WallTime time);

}  // namespace skep::backup
