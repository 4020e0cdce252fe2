// Local volumes as a Compose file for one machine expects them: one folder, for all that mount it.
//
// core/scheduler/sharing.hpp keeps their users together. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/local_volumes.hpp"

namespace skep::model {

// Volume label: the folder of a Compose project that the volume stands in for.
inline constexpr const char* kStackFolderLabel = "skep.stack.folder";

// Whether the service has the label `skep.volumes=share`, which implies `pin`.
bool shares_volumes(const ServiceSpec& spec);

// The mounted volumes that may be local and whose name is no template. Ignores the label.
std::vector<std::string> shareable_volumes(const ServiceSpec& spec);

}  // namespace skep::model
