// Devices by the Container Device Interface: a vendor's tool describes each device in a YAML or JSON
// file, as a list of edits to a container's OCI spec. For a GPU those are its device files, its
// libraries, and hooks that link them.
//
// The files are in /etc/cdi and /var/run/cdi, and are read anew at each call, because tools rewrite
// them when a driver changes. Only root can write there. All calls block. Any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

struct CdiInventory {
  std::vector<std::string> names;  // "nvidia.com/gpu=0"; sorted
  std::string problem;             // why a file was left out; usually empty
  bool operator==(const CdiInventory&) const = default;
};
CdiInventory list_cdi_devices();

// Applies the edits of the devices `names` to the OCI `spec`. Throws Failure(SKEP_E_INVALID) for an
// unknown device, and for an edit that can't be applied.
void add_cdi_devices(const std::vector<std::string>& names, sdk::json& spec);

}  // namespace skep::containerd
