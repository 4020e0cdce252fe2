// The only answer to "which data is that, and where is it?" (core/model/data.hpp).
//
// A name leads to data only together with a node or a replica. Rows of removed data are found by their id
// alone, unless a function says otherwise. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/local_volumes.hpp"
#include "core/store/view.hpp"

namespace skep::data {

using DataRow = store::Row<model::Data>;
using ClaimRow = store::Row<model::VolumeClaim>;

// Whether the rows are in today's form. Until then older managers may read them, and nothing writes them.
bool is_migrated(const store::View& view);

inline bool is_in_cluster(const store::Row<model::Node>& node) {
  return node && !node->has_left();
}

// --- by place

// The data whose main copy has this name on this node, or null.
DataRow at(const store::View& view, model::NodeId node, const std::string& name);
// The data of exactly this name, on all nodes.
std::vector<DataRow> named(const store::View& view, const std::string& name);
// Those of named() that are local and within reach, and have files that no upload would bring again.
std::vector<DataRow> with_files(const store::View& view, const std::string& name);
// The same for a clean path, and those inside it and around it.
std::vector<DataRow> in_tree_of(const store::View& view, const std::string& path);
// Whether some node has a share under this name, or no files at all, as with a socket.
bool is_known_as_share(const store::View& view, const std::string& name);
// Whether one of two clean paths is the other, or lies inside it.
bool are_one_tree(const std::string& path, const std::string& other);
// The data whose main copy is on the node, which may have been removed.
std::vector<DataRow> on(const store::View& view, model::NodeId node);
// The data that a service of this name has mounted.
std::vector<DataRow> mounted_by(const store::View& view, const std::string& service);
void each(const store::View& view, const store::View::Visit<model::Data>& visit);

// The data, removed or not, that has a copy of this name on the node besides its main one; or null.
DataRow with_copy_at(const store::View& view, model::NodeId node, const std::string& name);
// The copy that `data` has on the node besides its main one, or null.
const model::DataCopy* copy_on(const model::Data& data, model::NodeId node);
// Maps each node on which no new data can have this name to the copy that is in the way. The spare of
// deleted data isn't, because it makes way (DataUse::replaces).
std::map<model::NodeId, model::DataCopy> copies_in_the_way(const store::View& view,
                                                           const std::string& name);

// Whether the copy is of no use, and so is for an operation to delete: half of a move, or a spare of deleted data.
bool is_leftover(const model::Data& data, const model::DataCopy& copy);

// The node on which tasks look for the data: its heir, or else its own. Null if that was removed.
store::Row<model::Node> node_of(const store::View& view, const model::Data& data);
// Whether the main copy can no longer be reached: it is gone, or its node has left the cluster.
bool is_lost(const store::View& view, const model::Data& data);

// --- by replica

// The data of a claim, which may be removed. Null only in a scoped view.
DataRow of(const store::View& view, const model::VolumeClaim& claim);
// The node of that data's main copy.
model::VolumeClaim::Place place_of(const store::View& view, const model::VolumeClaim& claim);
std::vector<ClaimRow> claims_on(const store::View& view, model::DataId data);
// The claims of the task's slot, even for volumes that it no longer mounts. Reads no other slot's.
std::vector<ClaimRow> slot_claims(const store::View& view, const model::Task& task);
// The slot's claim on `volume`. If it has none, the newest of another service's slot with the same number,
// by which a renamed service finds its data; or null. That of a removed service comes first while it has no
// successor. Adds the rows that it reads to `reads`.
ClaimRow nearest_claim(const store::View& view, const model::Task& task, const std::string& volume,
                       size_t& reads);
// The local data of this name if exactly one node has it from a person, who has filled or made it; or null.
DataRow only_prepared(const store::View& view, const std::string& name);
// Whether the claim's slot would mount its volume now. False if the service was removed.
bool is_current(const store::View& view, const model::VolumeClaim& claim);

// Whether two replicas of the service have their data on different nodes, under whatever names.
bool are_replicas_apart(const store::View& view, const model::ServiceSpec& spec);

// --- by task

// One row without an id, and with one mount, for each volume or bind in which `task` may keep data. They
// follow from its spec and its node alone. Leaves out cluster volumes, and those that end with the container.
std::vector<model::Data> declared_by(const store::View& view, const model::Task& task,
                                     const model::ServiceSpec& spec);
// The data on the task's node that it mounts as `volume`, which is one of slot_volumes(); or null.
DataRow mounted_as(const store::View& view, const model::Task& task, const std::string& volume);
// The names of the local volumes that tie the task to a node: those from model::slot_volumes(), the
// anonymous volumes that it inherits from earlier tasks of its slot, and those that a restore has
// named after a node.
std::vector<std::string> slot_volumes(const store::View& view, const model::Task& task);
// Whether `claim` is of a volume that the task's spec names after the node of its data. Only a restore
// writes such a claim, to lead the slot's first task there.
bool is_named_after_node(const store::View& view, const model::Task& task,
                         const model::VolumeClaim& claim);
// Whether the task's spec, or the volumes chosen for the task so far, include the volume `name`.
// A name may be the clean path of a bind. If it stands for a folder of the node, as that or a volume
// with `o=bind` does, whatever the task binds from inside that folder counts too.
bool mounts_volume(const store::View& view, const model::Task& task, std::string_view name);
bool mounts_any_volume(const store::View& view, const model::Task& task,
                       const std::vector<std::string>& names);
// The tasks on the data's node that mount it, and haven't ended. Scans that node's tasks.
std::vector<store::Row<model::Task>> tasks_using(const store::View& view, const model::Data& data);
// Whether a person or an operation has taken the data of the task's slot away from the task's node.
bool has_moved_away(const store::View& view, const model::Task& task);
// Whether the task was placed for data that has since left its node.
bool is_outdated(const store::View& view, const model::Task& task);

// --- kinds of storage

// The storage of a volume with this driver and these labels, by what the managers say of the driver.
model::Storage storage_of(const store::View& view, const model::VolumeDriverConfig& driver,
                          const model::Labels& volume_labels);
// Like model::may_be_local(), but also knows what the managers say of the mount's driver.
bool may_be_local(const store::View& view, const model::Mount& mount);
// Whether the task's mount, whose source is `name` once expanded, is writable and of a network share.
bool writes_to_share(const store::View& view, const model::Task& task, const model::Mount& mount,
                     const std::string& name);
// The same as a function of the mount. `view` must outlive it.
model::IsLocal local_in(const store::View& view);

}  // namespace skep::data
