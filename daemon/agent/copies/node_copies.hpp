// Implements VolumeCopies: backs up, restores and moves this node's volumes.
//
// Each such operation (a "copy") mounts its volume as a container would, under its own holder id.
// Before it changes anything, such as pausing a container, it writes an undo record to
// a file in DATA_DIR/copies. The same code applies that record after the copy and after a crash.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/agent/lifecycle/step.hpp"
#include "daemon/agent/standalone/standalone_containers.hpp"
#include "daemon/agent/volumes/archive_process.hpp"
#include "daemon/agent/volumes/volume_snapshots.hpp"

namespace skep::agent {

// What must be undone after a volume's backup, restore or move. Stored, to survive a crash.
struct CopyRecord {
  std::string volume;  // or a bind's path
  std::string holder;
  bool of_cluster = false;          // a cluster volume; `holder` is then a volume lease's id
  bool created = false;             // the volume is removed again, unless it has data
  bool staging = false;             // the volume may have a staging folder
  std::set<std::string> paused{};   // ids of the containers paused for the copy
  std::set<std::string> stopped{};  // ids of the containers stopped for the copy
  // The `part` of skep-archive's protocol, and the folder that has it. Set for a bind once it is found.
  std::string part{};
  std::string folder{};
  bool converting = false;    // two drivers may have the volume (VolumeSnapshots::convert)
  bool mount_failed = false;  // not stored; the error of a mount names the volume already
};

class NodeCopies final : public VolumeCopies {
 public:
  NodeCopies(NodeContext& node, StandaloneContainers& standalone)
      : node_(node), standalone_(standalone) {}

  // Reserves the volumes of interrupted backups and restores. Call once, before containers start.
  Status load();
  // Cleans up after interrupted backups and restores, in the background. Call once, after the
  // existing containers have been adopted.
  void begin();

  asio::awaitable<Status> run(VolumeCopy copy) override;
  std::unique_ptr<VolumeCapture> capture() override;
  VolumeSnapshots& snapshots() override;
  asio::awaitable<Status> mark(std::string volume, data::Order order) override;
  asio::awaitable<Status> remove(std::string volume, data::Order order) override;
  asio::awaitable<Result<std::string>> conflicts(std::string volume, std::string order,
                                                 std::string list) override;

  // Returns the ids under which running backups and restores have mounted their volumes. These ids
  // belong to no container, but the periodic cleanup of leftover mounts must not release their
  // mounts.
  std::set<std::string> holders() const;

 private:
  enum class Access : uint8_t { read, write };
  class Capture;    // capture.cpp
  class Snapshots;  // snapshots.cpp

  // A snapshot that a backup reads in place of its volume. These methods are in snapshots.cpp.
  struct BackupSnapshot {
    std::string volume, name, path;
  };
  // Whether the volume can have a snapshot. Finds out by making one, which also flushes the volume, so
  // that the next is quick.
  asio::awaitable<bool> try_snapshot(const CopyRecord& record);
  asio::awaitable<Result<BackupSnapshot>> take_snapshot(std::string volume, std::string name);
  // Fails if the snapshot is gone, as when its driver needed the space. What was read may then be a part.
  asio::awaitable<Status> check_snapshot(BackupSnapshot snapshot);
  asio::awaitable<void> remove_snapshot(BackupSnapshot snapshot);
  asio::awaitable<void> remove_old_snapshots();
  // Ends a conversion: undoes it if the original is still there, and otherwise completes it.
  asio::awaitable<Status> settle_conversion(CopyRecord& record);

  // Waits a few seconds for the volume's previous copy, and adds a record for `copy`. Fails with
  // `busy` if there are `records_max` already.
  asio::awaitable<Result<CopyRecord*>> begin_copy(const VolumeCopy& copy, size_t records_max);
  // Cleans up after a copy, and drops `record`. After an error, that goes on in the background.
  asio::awaitable<Status> end_copy(CopyRecord& record);
  // Says what is at the path of a bind. If that is a folder or a file, or is to become `wanted`, sets
  // the record's folder and part. Errors: denied for a path that a copy must not touch.
  asio::awaitable<Result<archiver::PathType>> locate(const VolumeCopy& copy, CopyRecord& record,
                                                     archiver::PathType wanted);
  // Like resolve(), but fails for a path that the copy must not read, or must not replace.
  asio::awaitable<Result<std::pair<archiver::Head, std::string>>> admit(const VolumeCopy& copy,
                                                                        std::string given,
                                                                        Access access);
  // Like mount(), but first has admit() check a folder that the volume binds.
  asio::awaitable<Result<std::string>> mount_for(const VolumeCopy& copy, CopyRecord& record,
                                                 Access access);
  // The node's folder behind a bind, or behind a volume that binds one. Otherwise "".
  std::string folder_of(const std::string& name) const;
  // Returns what skep-archive finds at `path`, and that path without links.
  asio::awaitable<Result<std::pair<archiver::Head, std::string>>> resolve(std::string path);
  // The arguments of skep-archive for `action` on the volume that is mounted at `path`.
  std::vector<std::string> command(const char* action, const CopyRecord& record,
                                   const std::string& path) const;
  // Backs up a volume whose containers run, through a capture of it alone. This is in capture.cpp.
  asio::awaitable<Status> read_in_use(VolumeCopy copy);
  // If the volume has snapshots, may set `snapshot` instead of reading.
  asio::awaitable<Status> read(const VolumeCopy& copy, CopyRecord& record,
                               std::optional<BackupSnapshot>& snapshot);
  asio::awaitable<Status> send_files(const VolumeCopy& copy, std::vector<std::string> command);
  asio::awaitable<Status> write(const VolumeCopy& copy, CopyRecord& record);
  // Mounts the volume for a restore, and creates it if it is missing. Fails if the volume lacks
  // space, or has data that may not be replaced.
  asio::awaitable<Result<std::string>> prepare_target(const VolumeCopy& copy, CopyRecord& record);
  // Whether the restore of a move may replace the files of `volume`. Errors: conflict.
  asio::awaitable<Result<bool>> may_move_onto(const VolumeCopy& copy, Volume volume);
  // Mounts the volume and returns its path. Idempotent.
  asio::awaitable<Result<std::string>> mount(CopyRecord& record, Access access);
  // Runs the helper program skep-archive to remove the operation's temporary folder from the volume
  // at `path`. Returns the helper's report of the volume's free space.
  asio::awaitable<Result<archiver::Head>> tidy(const CopyRecord& record, std::string path);

  // The containers that mount the volume, whether or not they run.
  std::vector<std::shared_ptr<const Container>> users_of(const std::string& volume) const;
  // Deals with running containers that use the volume, before a backup or restore. Depending on
  // `copy.users`, it pauses them, stops them, leaves them alone, or fails with `conflict`.
  asio::awaitable<Status> suspend_users(const VolumeCopy& copy, CopyRecord& record);
  // Fails if a container with this volume is running, or has run after `since`. Reserving the
  // volume for a backup or restore doesn't rule that out, because a container may have mounted the
  // volume earlier.
  Status check_unused(const std::string& volume, model::WallTime since) const;
  asio::awaitable<Status> set_paused(std::string id, bool paused);
  asio::awaitable<Status> set_stopped(std::string id, bool stopped);

  asio::awaitable<Status> save(CopyRecord record);
  // Cleans up after the backup or restore in `record`: tidies its files, and resumes the containers
  // that it interrupted. May be called again after an error.
  asio::awaitable<Status> recover(CopyRecord& record);
  asio::awaitable<Status> recover_files(CopyRecord& record);
  asio::awaitable<Status> resume_users(CopyRecord& record);
  asio::awaitable<void> recover_later(CopyRecord& record);
  // Drops the volume's CopyRecord and reservation, so that its next backup or restore can begin.
  void forget(std::string volume);

  NodeContext& node_;
  StandaloneContainers& standalone_;
  const std::string folder_ = node_.options.data_dir + "/copies/";
  const std::string run_folder_ = node_.options.run_dir + "/copies/";  // used on a full disk
  std::map<std::string, CopyRecord> records_;                          // by volume
  async::Signal ended_{node_.loop};
  std::unique_ptr<VolumeSnapshots> snapshots_;  // made on first use
  // Begins the names of this process's snapshots for backups, so that older ones can be told from them.
  const std::string snapshot_prefix_ =
      "backup-" + std::to_string(node_.options.clock().unix_ns) + "-";
};

}  // namespace skep::agent
