// What `skep backup`, skepd and the job `skep-backup` tell each other. json.hpp has the JSON of each
// struct, and daemon/feature.cpp lists the routes. Plain values; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/restore_wish.hpp"
#include "features/backup/rules/retention.hpp"

namespace skep::backup {

inline const std::string kBackupsPath = "/skep/v1/backups";

// --- jobs

// Where a repository is, and all that opens it. Secret.
struct Repository {
  std::string location{};  // as restic names it; empty: the cluster's own
  std::string password{};
  model::Labels environment{};
  std::string ssh_key{}, known_hosts{}, ca{};  // the files' contents; empty: not given
};

enum class Action : uint8_t { init, run, restore, check, ls, rm, prune, pin, unpin };

// What to do with a volume that has data when it is to be restored.
enum class Existing : uint8_t { refuse, replace, skip };

struct JobRequest {
  Action action = Action::ls;
  Repository repository{};
  std::optional<std::string> schedule{}, keep{};  // init: the settings to change
  std::vector<std::string> backups{};             // their IDs; a restore or `ls` takes at most one
  model::WallTime at{};  // restore: takes no backup after this time; unset: any
  RestoreWish wish{};
  Existing existing = Existing::refuse;
  bool dry_run = false;    // restore, prune
  bool read_data = false;  // check
  bool force = false;      // rm: also the last complete backup
};

// The standard input of `skep-backup`.
struct Job {
  JobRequest request;
  std::string cluster{};    // its id; empty if the node is in none
  std::string retention{};  // empty if the repository isn't the cluster's own
  bool is_scheduled = false;
  std::string data_dir{}, programs_dir{}, socket{};  // skepd's
  std::string stack{};                               // run: only this stack's data; empty: all
};

// Begins a line of the job's output that the next line replaces.
inline constexpr char kProgressMark = '~';

// The result of `skep-backup`. Each action sets the fields that it has.
struct JobReport {
  std::string failure{};                     // the action has failed, or has left a partial backup
  std::vector<Listed> backups{};             // ls: all, the oldest first
  std::optional<model::BackupRun> run{};     // run: the backup that it has left, without times
  std::vector<model::BackupPause> pauses{};  // run
  std::vector<Item> gone{};                  // run: the items that their nodes no longer have
  std::optional<std::vector<model::BackupCopy>> copies{};  // run, rm: those of the newest backup
  std::optional<model::WallTime> last_complete{};  // rm: the time of the newest complete backup
  std::vector<std::string> left_out{};             // restore: see RestorePlan
  std::vector<std::string> starting{};  // restore: the services that are new, or have new data
  bool is_damaged = false;              // check
  std::vector<Entry> entries{};         // ls: those of the one backup that was named
};

// --- the state

struct Settings {
  bool is_on = false;
  std::string repository{};  // its location; only an administrator gets it
  model::NodeId folder_node{};
  std::string schedule{}, keep{};
  model::WallTime next_run{};
  model::NodeId running_on{};
  std::string progress{};
  model::WallTime last_success{};
  std::string failure{};  // of the last run
  std::vector<model::BackupRun> runs{};
  std::vector<model::BackupPause> pauses{};
  uint64_t revision = 0;
};

// One item, as every role may see it.
struct Coverage {
  std::string name;
  Item::Kind kind = Item::Kind::local;
  model::NodeId node{};
  std::string hostname{};
  std::vector<std::string> services{};
  Method method = Method::none;
  bool has_command = false;
  bool is_uncovered = false;  // see is_uncovered()
  bool is_lost = false;
  model::WallTime copied_at{};  // of its newest copy; unset: it has none that the cluster remembers
  uint64_t bytes = 0;           // of that copy
  bool lacked_room = false;
  bool is_unasked = false;  // see Holding
};

// --- restores

// The first line of a request to plan a restore, or to make its writes.
struct MergeRequest {
  RestoreWish wish;
  Manifest manifest;
  std::optional<std::vector<Target>> filled{};  // the targets of the first answer: makes the writes
  bool prepares = false;  // meets the plan's prerequisites. Only the answer's `left_out` counts.
};

struct RestoredImage {
  std::string name, digest;
};

struct MergeAnswer {
  std::vector<Target> targets{};
  std::vector<RestoredImage> images{};
  std::vector<RestoredImage> prerequisites{};  // each with its title, and its image if it has one
  std::vector<std::string> services{}, notes{}, left_out{};
};

// The mark of an unfinished restore, which keeps tasks from starting on its volumes.
struct RestoreMark {
  std::string id{};       // of its lasting volume lease
  std::string options{};  // with which to repeat the restore
  std::vector<std::string> volumes{};
  bool is_running = false;
};

// --- captures (agent::VolumeCapture)

// One line that the job sends to a node.
struct CaptureRequest {
  enum class Op : uint8_t { add, take, send, stamp };  // stamp has the fields of add
  Op op = Op::take;
  std::string name{};
  std::string lease{};  // add: for a cluster volume
  Method method = Method::live;
  std::string outer_bind{};
  model::DataId data{};  // add: what the volume must be, as for a task; none: any
  uint64_t epoch = 0;
  bool is_unasked = false;  // add: the pause must be brief
};

// One line that a node sends. It answers each request with any number of them, of which the last is
// `done`. All of it is hostile input.
struct CaptureNote {
  enum class Type : uint8_t { missing, folder, file, special };
  bool done = false;
  uint64_t bytes = 0;  // done: the volume's size; otherwise the progress
  std::string warning{}, error{};
  bool is_staged = false;
  Type type = Type::missing;  // add
  model::VolumeDriverConfig driver{};
  model::Labels labels{};
  bool is_brief = false;  // add: the node will limit the pause, which that of skep 1.0 can't
  uint64_t stamp = 0;
};

// A copy in the repository, and the stamp that its item had just before it was read.
struct StampedCopy {
  std::string key{};  // Item::key()
  uint64_t stamp = 0;
  Copy copy{};
};

}  // namespace skep::backup
