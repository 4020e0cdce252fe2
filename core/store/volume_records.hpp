// Queries about the record of where data is (core/model/volume_record.hpp). Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/local_volumes.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// The storage of a volume with this driver and these labels, by what the managers say of the driver.
model::Storage storage_of(const View& view, const model::VolumeDriverConfig& driver,
                          const model::Labels& volume_labels);

// Like model::may_be_local(), but also knows what the managers say of the mount's driver.
bool may_be_local(const View& view, const model::Mount& mount);
// The same as a function of the mount. `view` must outlive it.
model::IsLocal local_in(const View& view);

// Returns one record, with one mount, for each volume or bind in which `task` may keep data. They
// follow from its spec and its node alone, and have no id. Leaves out cluster volumes, and volumes
// that end with their container.
std::vector<model::VolumeRecord> volumes_of(const View& view, const model::Task& task,
                                            const model::ServiceSpec& spec);

// The records of all nodes that have exactly this name.
std::vector<Row<model::VolumeRecord>> records_named(const View& view, const std::string& name);
// The records of one node, which may have been removed.
std::vector<Row<model::VolumeRecord>> records_on(const View& view, model::NodeId node);

// The standby row of the live volume `name` on `node`, or null. Retired rows don't count.
Row<model::Standby> standby_of(const View& view, model::NodeId node, const std::string& name);
// The nodes that have, or may have, a standby copy of a volume with this name. That leaves out those on
// which an administrator has since filled a volume of that name.
std::set<model::NodeId> nodes_with_copy(const View& view, const std::string& name);

// Whether the recorded data can no longer be reached: it is gone, or its node has left the cluster.
bool is_lost(const View& view, const model::VolumeRecord& record);

// The mount of `spec` that `mount` stands for, or null.
const model::Mount* mount_in(const model::ServiceSpec& spec, const model::ServiceMount& mount);

// The labels about data that hold for `mount` under `spec`, a spec of its service: the mount's own,
// and then the service's. If `spec` no longer has the mount, the recorded ones come first.
model::Labels labels_of(const model::ServiceSpec& spec, const model::ServiceMount& mount);
// The same under the service's present spec. If the service was removed, the recorded ones.
model::Labels labels_of(const View& view, const model::ServiceMount& mount);

// The tasks on the record's node that mount it, and haven't ended. Scans that node's tasks.
std::vector<Row<model::Task>> tasks_using(const View& view, const model::VolumeRecord& record);

}  // namespace skep::store
