// Typed client for a volume driver: the documents of skep/volume.h as structs, its operations as
// coroutines.
//
// Translation only, as in network_driver.hpp. Calls are serialized by volume name. Every publish,
// unpublish and restore carries the complete list of holders, which the caller tracks. All calls
// run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/model/cluster_volume.hpp"
#include "core/model/result.hpp"
#include "daemon/drivers/restore_plan.hpp"

namespace skep::drivers {

class Plugin;

struct VolumeRequest {
  std::string volume;                          // its name
  std::map<std::string, std::string> options;  // the user's
};

// A volume as its driver knows it.
struct KnownVolume {
  std::string volume;
  std::string handle;  // opaque JSON text, for its RestorePlan
  std::map<std::string, std::string> options;
  std::string path;  // the published path; empty if it differs between holders
};

// A volume's holders, sent with every change.
struct VolumeHolding {
  std::string volume;
  std::string handle;                // of create(); empty: none known
  std::string holder;                // added or removed
  std::vector<std::string> holders;  // all the others
  bool read_only = false;            // publish() only
};

struct VolumePage {
  std::vector<KnownVolume> volumes;
  std::string next;  // token of the next page; empty: this was the last
};

// A volume and all its holders, for a RestorePlan.
RestorePlan::Object restored_volume(const std::string& volume, const std::string& handle,
                                    const std::vector<std::string>& holders);

class VolumeDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object.
  explicit VolumeDriver(Plugin& plugin);
  virtual ~VolumeDriver() = default;
  VolumeDriver(const VolumeDriver&) = delete;
  VolumeDriver& operator=(const VolumeDriver&) = delete;

  // "local" or "global", from the driver's capabilities.
  virtual Reply<std::string> scope();

  virtual Reply<std::string> create(VolumeRequest request);  // -> handle
  // `force`: remove even if the data is unreachable.
  virtual Reply<void> remove(std::string volume, std::string handle, bool force);
  virtual Reply<KnownVolume> get(std::string volume);
  // Lists at most `max` volumes, continuing from `token`.
  virtual Reply<VolumePage> list(int64_t max, std::string token);
  virtual Reply<std::string> publish(VolumeHolding holding);  // -> path on the node
  virtual Reply<void> unpublish(VolumeHolding holding);
  virtual Reply<int64_t> usage(std::string volume);  // -> bytes; may take long

  // From the capabilities and node_info, without the names. Nullopt: it has no cluster volumes.
  virtual Reply<std::optional<model::ClusterDriver>> cluster_support();
  // Makes the call that `step` stands for; the arguments must outlive it. A call that a driver may
  // lack counts as done. Requires: the action isn't confirm_unmount. Errors: the driver's.
  virtual Reply<model::VolumeReport> perform(const model::ClusterVolume& volume,
                                             const model::VolumeStep& step);

  // Registers the source of the volumes and restores them, now and after each driver restart
  // (daemon/drivers/restore_plan.hpp). Build the objects with restored_volume().
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();

 protected:
  // For test fakes in higher modules, which override every operation.
  VolumeDriver() = default;

 private:
  Plugin* plugin_ = nullptr;
};

}  // namespace skep::drivers
