// The snapshots of this node's local volumes, for those whose driver has them (skep/volume.h).
//
// These are single steps, without rules: the caller decides what may be replaced or removed. Errors:
// not_found for an unknown volume; the driver's. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/volumes/volume_copies.hpp"

namespace skep::agent {

struct SnapshotFacts {
  bool can_send = false;    // its driver can send and receive snapshots
  bool is_mounted = false;  // by a container that may run
  std::vector<std::string> snapshots{};
};

// One snapshot on its way between two nodes.
struct SnapshotTransfer {
  std::string volume;
  std::string snapshot;
  std::string base;  // empty: all files travel
};

class VolumeSnapshots {
 public:
  using Done = boost::asio::awaitable<Status>;
  virtual ~VolumeSnapshots() = default;

  // Runs `work` while nobody can newly mount these volumes, and no backup, restore or other such work
  // has them. They need not exist. Must not be cancelled. Errors: busy after 10 s; those of `work`.
  virtual Done exclusively(std::vector<std::string> names, std::function<Done()> work) = 0;

  // The methods of this block require that exclusively() has their volumes.
  virtual boost::asio::awaitable<Result<SnapshotFacts>> facts(std::string volume) = 0;
  // Whether a project's folder has only its upload, so that deleting it loses nothing.
  virtual boost::asio::awaitable<Result<bool>> is_unwritten(std::string volume) = 0;
  // Snapshots the volumes at one moment. For several, that takes a short pause of their containers.
  virtual Done take(std::map<std::string, std::string> snapshots) = 0;  // by their volumes
  virtual Done remove_snapshot(std::string volume, std::string snapshot) = 0;
  virtual Done revert(std::string volume, std::string snapshot) = 0;
  // Creates the volume `name` with the files of a snapshot. Errors: conflict if the name is taken.
  virtual Done clone(std::string volume, std::string snapshot, std::string name) = 0;
  // Removes the volume, even if stopped containers refer to it.
  virtual Done discard(std::string volume) = 0;
  // Stores the mark durably, and ends the volume's transfers. Errors: conflict if the volume is mounted,
  // unless the mark is live.
  virtual Done mark(std::string volume, model::VolumeMark mark) = 0;

  // These have no deadline, and may be cancelled. They count as transfers from the moment of the
  // co_await. Errors: cancelled after a mark(), or if `sink` returns false.
  virtual Done send(SnapshotTransfer transfer, drivers::Sink sink) = 0;
  virtual Done receive(SnapshotTransfer transfer, drivers::Source source) = 0;

  // Gives a plain volume the driver that has snapshots: copies its files, verifies them, and deletes the
  // originals. After an error or a crash the volume is whole, with either driver. Uses the name and
  // `while_wanted` and `progress` of `copy`. With Action::check, it only says whether there is room.
  // Must not be cancelled. Errors: conflict if a container runs with it; exhausted.
  virtual Done convert(VolumeCopy copy) = 0;
};

}  // namespace skep::agent
