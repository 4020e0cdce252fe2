// What a volume's options say about where its files are. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"

namespace skep::model {

// The folder of the node that the volume binds, as with `o=bind,device=/srv/db`. Otherwise "".
inline std::string bound_folder(const VolumeDriverConfig& driver) {
  const std::string device = label_value(driver.options, "device");
  if (volume_driver_name(driver.name) != kLocalVolumeDriver || !device.starts_with('/')) return "";
  bool binds = label_value(driver.options, "type") == "bind";
  for (const std::string& option : split(label_value(driver.options, "o"), ','))
    binds |= option == "bind" || option == "rbind";
  return binds ? clean_path(device) : "";
}

// The device and the server of a share. Two volumes of one name with the same result have the same
// files, even if other options differ, such as a password.
inline std::string share_address(const VolumeDriverConfig& driver) {
  std::string address = label_value(driver.options, "device");
  for (const std::string& option : split(label_value(driver.options, "o"), ',')) {
    if (option.starts_with("addr=")) address += " " + option;
  }
  return address;
}

// Whether the clean path `path` is `folder`, or lies below it. False if either is empty.
inline bool is_in_folder(const std::string& path, const std::string& folder) {
  return !path.empty() && !folder.empty() &&
         (folder == "/" || (path + "/").starts_with(folder + "/"));
}

}  // namespace skep::model
