// Local volumes as a Compose file for one machine expects them: one folder, for all that mount it.
//
// core/scheduler/sharing.hpp keeps their users together. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/local_volumes.hpp"

namespace skep::model {

// Volume label: the folder of a Compose project that the volume stands in for.
inline constexpr const char* kStackFolderLabel = "skep.stack.folder";

// The names of the service's local volumes if it has `skep.volumes=share`, which implies `pin`.
std::vector<std::string> shared_volumes(const ServiceSpec& spec);

}  // namespace skep::model
