// Backups and restores ("copies") of this node's volumes, as tar with zstd. A move is a backup on
// one node and a restore on another. A *capture* reads several volumes as they were at one moment.
// In place of a volume's name, all of them take the path of a bind mount.
//
// Only one copy runs per volume. When it ends, or at the next start of skepd after a crash, paused
// or stopped containers are resumed and partial files are cleaned up. Tasks are never stopped here:
// the managers stop them for a volume lease. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/drivers/content_driver.hpp"

namespace skep::agent {

// The disk space and the number of inodes that a volume's files take.
struct VolumeSize {
  uint64_t bytes = 0;
  uint64_t files = 0;
};

// What a backup or restore does about running containers that mount the volume. With `refuse`,
// `pause` and `stop`, no other container can mount it meanwhile.
enum class VolumeUsers : uint8_t {
  ignore,
  pause_briefly,      // for at most 10 s; a backup that needs longer fails with too_large
  refuse_standalone,  // fails if a standalone container uses the volume; tasks may run
  refuse,
  pause,
  stop,  // stops standalone containers; fails if a task runs
};

struct VolumeCopy {
  enum class Action : uint8_t {
    measure,  // only reports progress
    backup,
    check,  // runs only the initial checks of a restore, and changes nothing
    restore,
  };
  Action action = Action::backup;
  VolumeSpec volume;  // a restore creates it if it is missing
  std::string lease;  // for a cluster volume: the id of the volume lease that has attached it here
  VolumeUsers users = VolumeUsers::pause_briefly;
  bool plain = false;    // the archive of a restore isn't compressed, as a capture's isn't
  bool is_file = false;  // the path of a bind that a restore finds missing is to be a file
  // A folder above the bind's path that a container may have written to. No link below it is followed.
  std::string outer_bind;
  // The backup or restore runs its cancellable steps through this callback. The callback awaits the
  // given coroutine, and cancels it if the API client disconnects.
  std::function<boost::asio::awaitable<Status>(boost::asio::awaitable<Status>)> while_wanted;

  // Output callbacks for Action::measure and Action::backup. Each returns false if the client left.
  drivers::Sink data;
  drivers::Sink warning;
  std::function<boost::asio::awaitable<bool>(VolumeSize)> progress;

  // The inputs of Action::check and Action::restore. `source` supplies the archive.
  drivers::Source source;
  VolumeSize needs;      // the space that must be free in the volume
  bool replace = false;  // whether existing data may be replaced
  // Set if this restore is part of a move. The restored files are then verified, and may replace what
  // data::may_overwrite() allows. The volume becomes a spare with this order's id and epoch. It gets the
  // labels in `volume.labels`, and its options must equal `volume.options`.
  std::optional<skep::data::Order> move;
  bool replaces_upload = false;  // see data::Action
  // If not empty, the files are marked as the upload with this id. If it has several lines, it is an
  // EditOrder (lib/archive/upload_list.hpp), and the files are applied as an edit.
  std::string upload;
};

// What a capture has found at a name.
struct CapturedVolume {
  enum class Type : uint8_t { missing, folder, file, special };  // special: a socket or a device
  Type type = Type::missing;
  uint64_t bytes = 0;  // on its disk
  bool is_staged =
      false;  // a staging copy or a snapshot has its files, so the pause needn't last for the upload
  VolumeSpec settings{};  // empty for a bind
  uint64_t stamp = 0;     // from VolumeCapture::stamp()
};

// Reads several volumes as they were at one moment. Call add() for each volume, then take(), then
// send() for each, and always end(). No call may be cancelled, and only one may be pending.
class VolumeCapture {
 public:
  virtual ~VolumeCapture() = default;

  // Mounts the volume. Unless `copy.users` is `ignore`, makes the first pass of a staging copy while
  // its containers run. Uses the volume's name, the lease and the output callbacks of `copy`, here
  // and later. A name that is missing or special isn't added. Errors: as VolumeCopies::run().
  virtual boost::asio::awaitable<Result<CapturedVolume>> add(VolumeCopy copy) = 0;
  // Finds the volume's stamp: a number that changes whenever its files do, or 0 if it has none.
  // The volume needn't be added, and nothing is stopped. May be called at any time. Errors: those
  // of add().
  virtual boost::asio::awaitable<Result<CapturedVolume>> stamp(VolumeCopy copy) = 0;
  // Pauses or stops the containers, and completes the staging copies. Returns true if those have all
  // files; the containers then run again. Otherwise they wait until all volumes are sent. If one volume
  // has `pause_briefly`, its limit holds for all, here and in send().
  virtual boost::asio::awaitable<Result<bool>> take() = 0;
  // Sends the volume `name` as a tar. May be repeated, except for a volume without a staging copy
  // whose containers have resumed. Errors: invalid if it can't be sent now.
  virtual boost::asio::awaitable<Status> send(std::string name) = 0;
  // Whether containers wait for this capture.
  virtual bool holds_containers() const = 0;
  // Resumes the containers, and deletes the staging copies.
  virtual boost::asio::awaitable<void> end() = 0;
};

class VolumeSnapshots;

class VolumeCopies {
 public:
  virtual ~VolumeCopies() = default;

  // Runs a backup or restore, and returns once the volume's containers run again. Must not be
  // cancelled. Errors: not_found; conflict if the volume is in use or has data; busy; exhausted;
  // invalid for a bad archive; deadline if the storage or the client hangs; the driver's.
  virtual boost::asio::awaitable<Status> run(VolumeCopy copy) = 0;
  // Begins a capture, which must not outlive this object.
  virtual std::unique_ptr<VolumeCapture> capture() = 0;
  // The result lives as long as this object.
  virtual VolumeSnapshots& snapshots() = 0;
  // Changes the volume's mark durably, as data::obey() says. Errors: not_found; conflict, also if a
  // container runs with a volume that isn't to be live.
  virtual boost::asio::awaitable<Status> mark(std::string volume, data::Order order) = 0;
  // Removes the volume if data::check_removal() agrees. Succeeds if it is missing. Must not be cancelled.
  // Errors: conflict; busy; the driver's.
  virtual boost::asio::awaitable<Status> remove(std::string volume, data::Order order) = 0;
  // The paths in a project's folder that both its program and an upload have changed, each ended by a zero
  // byte. `order` and `list` are texts of lib/archive/upload_list.hpp. Errors: not_found; invalid; the storage's.
  virtual boost::asio::awaitable<Result<std::string>> conflicts(std::string volume,
                                                                std::string order,
                                                                std::string list) = 0;
};

}  // namespace skep::agent
