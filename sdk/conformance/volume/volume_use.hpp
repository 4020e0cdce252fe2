// Drives one volume for a case, with shorthands for what holders do.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "sdk/conformance/volume/volume_kind.hpp"

namespace skep::conformance {

class VolumeUse {
 public:
  // Starts a driver and creates a volume.
  static Result<VolumeUse> create(Run& run, const std::string& suffix = "0");
  VolumeUse(Run& run, Driver& driver, std::string name, json handle)
      : run_(&run), driver_(&driver), name_(std::move(name)), handle_(std::move(handle)) {}

  Driver& driver() { return *driver_; }
  const std::string& name() const { return name_; }
  const json& handle() const { return handle_; }

  Outcome publish(const std::string& holder, const std::vector<std::string>& others,
                  const json& more = json::object());
  Outcome unpublish(const std::string& holder, const std::vector<std::string>& remaining);
  Outcome remove(const json& more = json::object());

  // Stops the driver (kills it if `kill`), restarts it on the same directories, and restores the
  // volume with these holders.
  Status restart(bool kill, const std::vector<std::string>& holders);

  // Checks that publish succeeded and that its path is an existing directory.
  Status check_folder(const Outcome& published);
  Status write(const std::string& path, const std::string& text);
  Status check_data(const std::string& path, const std::string& text);
  // Nothing is mounted below the driver's folders.
  Status check_unmounted();
  // Checks whether the mounts operation lists the volume at this path.
  Status check_reported_mounted(const std::string& path, bool mounted);

 private:
  Run* run_;
  Driver* driver_;
  std::string name_;
  json handle_;
};

}  // namespace skep::conformance
