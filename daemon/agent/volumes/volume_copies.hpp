// Backups and restores ("copies") of this node's volumes, as tar with zstd. A move is a backup on
// one node and a restore on another.
//
// Only one copy runs per volume. When it ends, or at the next start of skepd after a crash, paused
// or stopped containers are resumed and partial files are cleaned up. Tasks are never stopped here:
// the managers stop them for a volume lease. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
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
  warn,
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
    release,  // ends the hold of a backup; fails if that has ended already
  };
  Action action = Action::backup;
  VolumeSpec volume;  // a restore creates it if it is missing
  std::string lease;  // for a cluster volume: the id of the volume lease that has attached it here
  VolumeUsers users = VolumeUsers::warn;
  bool plain = false;  // the archive isn't compressed, so that restic can deduplicate it
  // For a backup: its containers stay paused afterwards, so that their other volumes can be copied
  // in the same state. The hold ends with Action::release, when the client of another copy leaves,
  // or when this node has copied nothing for two minutes.
  bool hold = false;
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
  // Set if this restore is part of a `volume move`. The restored files are then verified, and may
  // replace an old copy that an earlier move left on this node. The destination volume gets the
  // labels in `volume.labels`, and its options must equal `volume.options`.
  bool is_move = false;
  std::string filled_from;  // if not empty, the volume's label kStackFilledLabel after the restore
};

class VolumeCopies {
 public:
  virtual ~VolumeCopies() = default;

  // Runs a backup or restore, and returns once the volume's containers run again. Must not be
  // cancelled. Errors: not_found; conflict if the volume is in use or has data; busy; exhausted;
  // invalid for a bad archive; deadline if the storage or the client hangs; the driver's.
  virtual boost::asio::awaitable<Status> run(VolumeCopy copy) = 0;
  // Sets or clears the label that marks a volume as the old copy that `volume move` left behind.
  // Errors: not_found; conflict if `spare` is true and the volume is in use.
  virtual boost::asio::awaitable<Status> set_spare(std::string volume, bool spare) = 0;
};

}  // namespace skep::agent
