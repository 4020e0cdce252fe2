// Backups and restores of this node's volumes, as tar with zstd. A move is a backup on one node and
// a restore on another.
//
// A volume has one copy at a time. Whatever a copy has paused, stopped or half written is recovered
// when it ends, or else at the next start of skepd. Tasks are never stopped here: the managers do
// that, for a volume lease. Runs on the loop.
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

// What a copy does about the running containers that mount its volume. With the last three, no
// other container can mount it meanwhile.
enum class VolumeUsers : uint8_t {
  warn,
  refuse_standalone,  // tasks may run
  refuse,
  pause,
  stop,  // standalone containers; a running task is refused
};

struct VolumeCopy {
  enum class Action : uint8_t {
    measure,  // only reports progress
    backup,
    check,  // fails where a restore would at its beginning, and changes nothing
    restore,
  };
  Action action = Action::backup;
  VolumeSpec volume;  // a restore creates it if it is missing
  std::string lease;  // for a cluster volume: the id of the volume lease that has attached it here
  VolumeUsers users = VolumeUsers::warn;
  // Runs the part of the work that may be cancelled, and cancels it if the client leaves.
  std::function<boost::asio::awaitable<Status>(boost::asio::awaitable<Status>)> while_wanted;

  // For measure and backup. Each returns false if the client has left.
  drivers::Sink data;
  drivers::Sink warning;
  std::function<boost::asio::awaitable<bool>(VolumeSize)> progress;

  // For check and restore.
  drivers::Source source;
  VolumeSize needs;      // the space that must be free in the volume
  bool replace = false;  // whether existing data may be replaced
  // In a move, the restored files are verified, and may replace a spare copy. The volume gets the
  // labels of `volume`, and must have the same options.
  bool is_move = false;
};

class VolumeCopies {
 public:
  virtual ~VolumeCopies() = default;

  // Makes the copy, and returns once the volume's containers run again. Requires: the coroutine
  // isn't cancelled. Errors: not_found; conflict for its users or its data; busy; exhausted;
  // invalid for a bad archive; deadline if the storage or the client hangs; the driver's.
  virtual boost::asio::awaitable<Status> run(VolumeCopy copy) = 0;
  // Adds or removes kSpareVolumeLabel. Errors: not_found; conflict if it is added while in use.
  virtual boost::asio::awaitable<Status> set_spare(std::string volume, bool spare) = 0;
};

}  // namespace skep::agent
