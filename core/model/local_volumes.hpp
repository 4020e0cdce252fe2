// Which of a slot's volumes tie it to a node.
//
// A volume is *local* if it has a name, and its data is a folder that the local driver made. On any
// other node the same name is another volume. One whose options name a device (NFS, CIFS, a bind, a
// tmpfs) isn't local. Pure; any thread.
//
// The rules: docs/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::model {

// The label's value. Without it, a service of one replica has `pin`, and any other `move`.
VolumePolicy volume_policy(const ServiceSpec& spec);

// Whether a named volume that was created with these settings is local.
bool is_local(const VolumeDriverConfig& driver);
// Whether the mount's volume is local, as far as the mount tells. Only its node knows for sure.
bool may_be_local(const Mount& mount);

// Whether a writable bind of this path may hold a service's data, unlike /run or a socket.
bool is_data_path(const std::string& path);
// The paths of such binds, if the service was written for one machine. Each counts as a local volume
// whose name is its path (docs/decisions/0098).
std::vector<std::string> data_binds(const TaskSpec& task, const Labels& service_labels);
inline bool names_a_bind(std::string_view volume) {
  return volume.starts_with('/');
}

// A text of one of the task's mounts, with its template expanded. `node` is the task's, or null if
// it has none yet. The result is then empty if it depends on the task or the node.
std::string mount_text(const std::string& text, const Task& task, const ServiceSpec& spec,
                       const Node* node);

// The names of such volumes that any task of `spec` in the slot of `task` mounts, with templates
// expanded. Leaves out a name that depends on the task or the node. Empty in a global mode. Of the kept
// anonymous volumes it has those that `task` has reported; store::slot_volumes() has all.
std::vector<std::string> slot_volumes(const Task& task, const ServiceSpec& spec);

// The id of the claim that the slot of `task` has, or would have, on `volume`. All claims of a slot
// share the high word, so they are neighbours in the store. Ids are stored: never change this.
VolumeClaimId claim_id(const Task& task, std::string_view volume);

// The sentence that tells the operator of the claim's last move. Requires: it has moved.
std::string move_warning(const VolumeClaim& claim);

}  // namespace skep::model
