// Anonymous volumes that pass from a task to the next one of its slot, as they do under Compose.
//
// A mount without a source, or a VOLUME line of an image, normally gets a volume that is removed with
// its task. In a service that *keeps* them, the node names each after the slot and the path, such as
// "shop_db.1.anon-var-lib-mysql-1a2b3c4d". From then on it is a local volume like any other
// (local_volumes.hpp). Only the node reads the image, so it reports these names in the task's status.
// Pure; any thread.
//
// The rules: docs/semantics.md#anonymous-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/model/objects.hpp"

namespace skep::model {

// Beside those of a task's mounts, the managers follow this many volumes that its image declares.
inline constexpr size_t kImageVolumesMax = 16;

// Service label: "keep", or "remove", which is the default.
inline constexpr std::string_view kAnonymousVolumesLabel = "skep.anonymous-volumes";

// Whether a service with these labels keeps its anonymous volumes.
bool keeps_anonymous_volumes(const Labels& service_labels);

// What the names of the kept volumes begin with, for all tasks in the slot of `task`.
std::string anonymous_volume_prefix(const Task& task);

// The name of the kept volume at the path `target`. Volumes have these names: never change this.
std::string anonymous_volume_name(const std::string& prefix, const std::string& target);

// Those of `names` that can be kept volumes of this task, which has `spec`. One can't if the spec
// mounts something else at that volume's path.
std::vector<std::string> anonymous_volumes_among(const Task& task, const ServiceSpec& spec,
                                                 std::vector<std::string> names);

}  // namespace skep::model
