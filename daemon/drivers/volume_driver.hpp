// The client through which skepd calls a volume driver (skep/volume.h; see also client.hpp), for
// both local and cluster volumes.
//
// Calls are serialized by volume name. Every publish (mount), unpublish and restore carries the
// volume's complete list of holders, which the caller tracks.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/volume.hpp"
#include "core/model/cluster_volume.hpp"

namespace skep::drivers {

// Builds the RestorePlan entry that tells a restarted driver about a volume. `holders` names all
// containers and copy operations for which the volume is mounted.
RestorePlan::Object restored_volume(const std::string& volume, const std::string& handle,
                                    const std::vector<std::string>& holders);

// What a driver can do with the snapshots of its local volumes.
enum class SnapshotSupport : uint8_t { none, local, sends };

class VolumeDriver : public VolumeClient {
 public:
  using VolumeClient::VolumeClient;

  // "local" or "global", from the driver's capabilities.
  virtual Reply<std::string> scope();
  Reply<SnapshotSupport> snapshot_support();

  virtual Reply<std::string> create(CreateVolume request);  // -> handle
  // `force`: remove even if the data is unreachable.
  virtual Reply<void> remove(std::string volume, std::string handle, bool force);
  virtual Reply<void> unpublish(PublishVolume holding);
  virtual Reply<int64_t> usage(std::string volume);  // -> bytes; may take long

  // Returns what the driver supports for cluster volumes, according to capabilities() and
  // node_info(), or nullopt if it doesn't support them. The caller fills in the result's name
  // fields.
  virtual Reply<std::optional<model::ClusterDriver>> cluster_support();
  // Carries out one action on a cluster volume, such as creating or attaching it, by making the
  // matching driver call. `step.action` names the action, and must not be confirm_unmount. If the
  // call is optional and the driver lacks it, this succeeds. The arguments must stay valid until
  // the reply. Errors: the driver's.
  virtual Reply<model::VolumeReport> perform(const model::ClusterVolume& volume,
                                             const model::VolumeStep& step);

 private:
  Reply<void> call_step(const model::ClusterVolume& volume, model::VolumeReport& report);
};

}  // namespace skep::drivers
