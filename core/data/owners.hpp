// Whose data it is, and which services have a say about it.
//
// A name gives no right to data. The service `shop_test_db` of the stack `shop` is not the one that the stack
// `shop_test` had, although it has that name. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/where.hpp"

namespace skep::data {

// The service that `mount` is of. Null if it was removed, even if another stack has one of its name now.
store::Row<model::Service> service_of(const store::View& view, const model::ServiceMount& mount);

// The mount of `spec` that `mount` stands for, or null.
const model::Mount* mount_in(const model::ServiceSpec& spec, const model::ServiceMount& mount);
// Whether the service of `mount` exists, and its next task would mount the same source.
bool is_still_mounted(const store::View& view, const model::ServiceMount& mount);

// The labels about data that hold for `mount` under `spec`, a spec of its service: the mount's own,
// and then the service's. If `spec` no longer has the mount, the recorded ones come first.
model::Labels labels_of(const model::ServiceSpec& spec, const model::ServiceMount& mount);
// The same under the service's present spec. If the service was removed, the recorded ones.
model::Labels labels_of(const store::View& view, const model::ServiceMount& mount);
// Whether a label or a copy in the last backup says that the data matters, so that a person must decide about its loss.
bool is_guarded(const store::View& view, const model::Data& data);

// The services whose next task could mount the data, whether or not they have ever run: all that name it,
// except those whose replicas have other data under that name. Reads all services.
std::vector<store::Row<model::Service>> services_using(const store::View& view,
                                                       const model::Data& data);
// Those of `rows` for which services_using() has any. The rows are on one node, or it is their heir. Reads all
// services once.
std::vector<DataRow> used_among(const store::View& view, const std::vector<DataRow>& rows);

// The owner of `data` once a service with `spec` mounts it. A stack gains a volume that it declares, and
// gives up one that it has come to call external.
// `is_admitted`: its node has let a task of that spec mount it.
std::string owner_under(const model::Data& data, const model::ServiceSpec& spec, bool is_declared,
                        bool is_admitted);
// Whether the managers know a volume of this name as the own of the stack of `spec`, on `node` or on a lost
// one. A node takes their word for a guarded volume (TaskSpec::guarded_volumes).
bool is_known_as_own(const store::View& view, const std::string& name,
                     const model::ServiceSpec& spec, model::NodeId node);

}  // namespace skep::data
