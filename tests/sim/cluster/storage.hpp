// The storage of cluster volumes, and the check that a volume never has two writers.
//
// It protects nothing by itself: it attaches any node, and refuses only one that is fenced. Calls
// take time and fail, with or without effect, and a fence may land long after its call has failed.
// A mapping outlives skepd, and counts as writing until it is unstaged, fenced or without power.
//
// The checks look at mappings and containers, never at the managers' rows:
//   - Once a node has staged a volume for one node, no older mapping of it can ever write again.
//   - The containers that can reach a volume obey its sharing mode.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <set>

#include "core/model/cluster_volume.hpp"
#include "tests/sim/cluster/machines.hpp"

namespace skep::sim::cluster {

// The drivers: the first is for one node at a time.
inline constexpr const char* kDiskDriver = "disk";
inline constexpr const char* kShareDriver = "share";

class Storage {
 public:
  using Fail = std::function<void(const std::string&)>;
  Storage(Machines& machines, Fail fail);

  // Adds the drivers to a node's description.
  void describe(model::NodeDescription& node) const;
  // Whether every fence works, so that `volume release --force` is always safe.
  bool always_fences() const { return fence_ != model::VolumeFence::none && failures_ == 0; }
  bool can_fence() const { return fence_ != model::VolumeFence::none; }
  void end_faults() { failures_ = 0; }

  // A driver's call on `host`.
  asio::awaitable<model::VolumeReport> perform(size_t host,
                                               std::shared_ptr<const model::ClusterVolume> volume,
                                               model::VolumeStep step);
  // Stages and publishes the volume for a task. Returns false if the host is fenced.
  bool mount(size_t host, const model::ClusterVolume& volume, model::TaskId task);
  void unmount(model::TaskId task);
  // As VolumeQueues::Hooks::is_mounted.
  bool is_mounted(size_t host, const model::ClusterVolume& volume, model::TaskId task) const;
  void lose_power(size_t host);
  // The operator has made sure that the host never reaches the storage again.
  void unplug(size_t host) { unplugged_.insert(host); }

 private:
  struct Mapping {
    bool is_outdated = false;  // another node has staged the volume since
    std::set<model::TaskId> tasks;
  };
  struct Image {
    model::ClusterVolumeSpec spec;
    std::map<size_t, Mapping> mappings;  // by host
  };
  using Fence = std::pair<size_t, model::VolumeId>;

  Fence fence_of(size_t host, model::VolumeId volume) const;
  bool refuses(size_t host, model::VolumeId volume) const;
  bool stage(size_t host, const model::ClusterVolume& volume);
  model::StepOutcome apply(size_t host, const model::ClusterVolume& volume,
                           const model::VolumeStep& step);
  void check();

  Machines& machines_;
  Fail fail_;
  model::VolumeFence fence_;
  uint64_t failures_;  // per mille
  std::map<model::VolumeId, Image> images_;
  std::set<Fence> fences_;
  std::set<size_t> unplugged_;
};

}  // namespace skep::sim::cluster
