// Helpers for the volume conformance cases, and volume_kind() for the generic lifecycle cases.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "lib/conformance/case.hpp"

namespace skep::conformance {

const Kind& volume_kind();

// The conformance cases for volume drivers, grouped by the part of skep/volume.h that they test.
std::vector<Case> volume_publish_cases();
std::vector<Case> volume_object_cases();
std::vector<Case> volume_restart_cases();
std::vector<Case> volume_cluster_cases();
std::vector<Case> volume_snapshot_cases();

// An operation of skep.volume/1 by name.
const host::Operation& volume(std::string_view name);
// Builds a `create` request, including the test profile's fields in "volume": {"create": {..}}.
json volume_create(const Run& run, const std::string& name);
// The field "cluster" of the driver's capabilities; {} if it has none.
json cluster_capabilities(Driver& driver);
// Whether the driver has cluster volumes (volumes on shared storage) that attach to only one node
// at a time.
bool is_single_node(Driver& driver);
// The name that identifies this node in `attach` and `fence` requests to the driver.
std::string node_name(Driver& driver);

// One volume in a test case, with shorthands for driver calls and file accesses.
//
// Like skepd, it attaches and stages a cluster volume before `publish`, and undoes that before it
// removes the volume or looks for leftover mounts.
class VolumeUse {
 public:
  // Starts a driver and creates a volume.
  static Result<VolumeUse> create(Run& run, const std::string& suffix = "0");
  // Like create(), for a cluster volume. Skips the case unless the driver supports cluster volumes
  // and `operation`.
  static Result<VolumeUse> create_in_cluster(Run& run, std::string_view operation);
  // Wraps an existing volume, which was created with `request`.
  VolumeUse(Run& run, Driver& driver, const json& request, json handle)
      : run_(&run),
        driver_(&driver),
        name_(request.at("volume")),
        handle_(std::move(handle)),
        cluster_(request.contains("cluster") || is_single_node(driver)) {}

  Driver& driver() { return *driver_; }
  const std::string& name() const { return name_; }
  const json& handle() const { return handle_; }

  // Calls an operation with the volume's name and handle, and the fields of `more`.
  Outcome call(std::string_view operation, const json& more = json::object());
  // The fields "node" and "epoch" for an `attach` or `fence` request. Each call raises the epoch,
  // so that the request counts as newer than all earlier ones.
  json next_epoch();
  // Makes a cluster volume usable on this node: calls the driver's `attach` if needed, and then
  // `stage`. Returns the outcome of the call that failed, if any.
  std::optional<Outcome> bring();
  // Takes a cluster volume off this node: calls the driver's `unstage`, and then `detach`. Returns
  // the outcome of the call that failed, if any.
  std::optional<Outcome> release();

  Outcome publish(const std::string& holder, const std::vector<std::string>& others,
                  const json& more = json::object());
  Outcome unpublish(const std::string& holder, const std::vector<std::string>& remaining);
  Outcome remove();

  // Stops the driver (kills it if `kill`) and restarts it on the same directories. Then sends it a
  // `restore` request for the volume, naming `holders` as the containers that use the volume.
  Status restart(bool kill, const std::vector<std::string>& holders);

  // Checks that publish succeeded and that its path is an existing directory.
  Status check_folder(const Outcome& published);
  Status write(const std::string& path, const std::string& text);
  Status check_data(const std::string& path, const std::string& text);
  // Checks that nothing is mounted below the driver's folders, except for what was before the first publish.
  Status check_unmounted();
  // Checks that the driver's `mounts` reply lists the volume at `path` if and only if `mounted`.
  Status check_reported_mounted(const std::string& path, bool mounted);

 private:
  static Result<VolumeUse> create_with(Run& run, const std::string& suffix, bool cluster);

  Run* run_;
  Driver* driver_;
  std::string name_;
  json handle_;
  bool cluster_;
  bool held_ = false;
  std::optional<std::vector<std::string>> pool_mounts_;  // such as a file system for all volumes
  int64_t epoch_ = 0;
  json attachment_;  // the reply of attach; null while it is detached
};

}  // namespace skep::conformance
