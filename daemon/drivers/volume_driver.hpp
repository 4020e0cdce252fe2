// The client of a volume driver: the operations of skep/volume.h (see client.hpp), and the steps of
// a cluster volume.
//
// Calls are serialized by volume name. Every publish, unpublish and restore carries the complete
// list of holders, which the caller tracks.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/volume.hpp"
#include "core/model/cluster_volume.hpp"

namespace skep::drivers {

// A volume and all its holders, for a RestorePlan.
RestorePlan::Object restored_volume(const std::string& volume, const std::string& handle,
                                    const std::vector<std::string>& holders);

class VolumeDriver : public VolumeClient {
 public:
  using VolumeClient::VolumeClient;

  // "local" or "global", from the driver's capabilities.
  virtual Reply<std::string> scope();

  virtual Reply<std::string> create(CreateVolume request);  // -> handle
  // `force`: remove even if the data is unreachable.
  virtual Reply<void> remove(std::string volume, std::string handle, bool force);
  virtual Reply<void> unpublish(PublishVolume holding);
  virtual Reply<int64_t> usage(std::string volume);  // -> bytes; may take long

  // What the driver supports for cluster volumes, from its capabilities and node_info. The caller
  // fills in the driver's names. Nullopt if it has no cluster volumes.
  virtual Reply<std::optional<model::ClusterDriver>> cluster_support();
  // Makes the call that `step` stands for; the arguments must outlive it. A call that a driver may
  // lack counts as done. Requires: the action isn't confirm_unmount. Errors: the driver's.
  virtual Reply<model::VolumeReport> perform(const model::ClusterVolume& volume,
                                             const model::VolumeStep& step);

 private:
  Reply<void> call_step(const model::ClusterVolume& volume, model::VolumeReport& report);
};

}  // namespace skep::drivers
