// Which of a slot's volumes tie it to a node.
//
// A volume is *local* if it has a name, and its data is a folder that the local driver made. On any
// other node the same name is another volume. A volume whose options name a device (NFS, CIFS, a
// bind, a tmpfs) isn't local. Pure; any thread.
//
// The rules: docs/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// The value of the label skep.volumes. Without it, a service of one replica has `pin`, and any
// other `move`.
VolumePolicy volume_policy(const ServiceSpec& spec);

// Whether a named volume that was created with these settings is local.
bool is_local(const VolumeDriverConfig& driver);
// Whether the mount's volume is local, as far as the mount tells. Only its node knows for sure.
bool may_be_local(const Mount& mount);

// Whether a writable bind of this path may hold a service's data, unlike /run or a socket.
bool is_data_path(const std::string& path);
// The paths of the writable binds that may hold data, if the service was written for one machine.
// Each counts as a local volume whose name is its path (docs/decisions/0098).
std::vector<std::string> data_binds(const TaskSpec& task, const Labels& service_labels);
inline bool names_a_bind(std::string_view volume) {
  return volume.starts_with('/');
}

// A text of one of the task's mounts, with its template expanded. `node` is the task's, or null if
// it has none yet. The result is then empty if it depends on the task or the node.
std::string mount_text(const std::string& text, const Task& task, const ServiceSpec& spec,
                       const Node* node);

// The names of the local volumes that any task of `spec` in the slot of `task` mounts, with
// templates expanded. Leaves out a name that depends on the task or the node. Empty in a global
// mode. Of the kept anonymous volumes it has those that `task` has reported; store::slot_volumes()
// has all.
std::vector<std::string> slot_volumes(const Task& task, const ServiceSpec& spec);

// The id of the claim that the slot of `task` has, or would have, on `volume`. All claims of a slot
// share the high word, so they are neighbours in the store. Ids are stored: never change this.
VolumeClaimId claim_id(const Task& task, std::string_view volume);

// The sentence that tells the operator of the claim's last move. Requires: it has moved.
std::string move_warning(const VolumeClaim& claim);

// Local volumes as a Compose file for one machine expects them: one folder, for all that mount it.
//
// core/scheduler/sharing.hpp keeps their users together. Pure; any thread.

// Volume label: the folder of a Compose project that the volume stands in for.
inline constexpr const char* kStackFolderLabel = "skep.stack.folder";

// Whether the service has the label `skep.volumes=share`, which implies `pin`.
bool shares_volumes(const ServiceSpec& spec);

// The mounted volumes that may be local and whose name is no template. Ignores the label.
std::vector<std::string> shareable_volumes(const ServiceSpec& spec);

// Anonymous volumes that pass from a task to the next one of its slot, as they do under Compose.
//
// A mount without a source, or a VOLUME line of an image, normally gets a volume that is removed
// with its task. In a service that *keeps* them, the node names each after the slot and the path,
// such as "shop_db.1.anon-var-lib-mysql-1a2b3c4d". From then on it is a local volume like any other
// (local_volumes.hpp). Only the node reads the image, so it reports these names in the task's
// status. Pure; any thread.
//
// The rules: docs/semantics.md#anonymous-volumes

// The most volumes declared by a task's image that the managers track, in addition to its mounts.
inline constexpr size_t kImageVolumesMax = 16;

// Service label: "keep", or "remove", which is the default.
inline constexpr std::string_view kAnonymousVolumesLabel = "skep.anonymous-volumes";

// Whether a service with these labels keeps its anonymous volumes.
bool keeps_anonymous_volumes(const Labels& service_labels);

// What the names of the kept volumes begin with, for all tasks in the slot of `task`.
std::string anonymous_volume_prefix(const Task& task);

// The name of the kept volume at the path `target`. Never change the result: existing volumes have
// these names.
std::string anonymous_volume_name(const std::string& prefix, const std::string& target);

// Filters `names` down to the possible kept volumes of `task`, whose spec is `spec`. A volume is
// left out if the spec mounts something else at its path.
std::vector<std::string> anonymous_volumes_among(const Task& task, const ServiceSpec& spec,
                                                 std::vector<std::string> names);

}  // namespace skep::model
