// Describes the volumes that a restore fills: what each is called and made with, who uses it, and what else
// filling it would touch. The plan (restore_plan.hpp) chooses their nodes, and decides about the services.
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/restore_homes.hpp"
#include "features/backup/rules/substitutes.hpp"

namespace skep::backup {

// The service of `mount`: this cluster's, or else the one that the backup has.
std::pair<store::Row<model::Service>, store::Row<model::ServiceSpec>> service_of(
    const Restore& restore, const model::ServiceMount& mount);

// The target on `node` for the manifest's entry `index`.
Target target_on(const Restore& restore, size_t index, const model::Node& node);
// The target that --as names, for the entries `wanted`. Errors: invalid.
Result<Target> staging_target(const Restore& restore, const Homes& homes,
                              const Substitutes& substitutes, const std::vector<size_t>& wanted);

// Only a service's spec, which an administrator must have deployed, can name a node's own folder.
bool is_bound_by_a_service(const Restore& restore, const Item& item);
// Names data inside the target that would be replaced with it, although the user hasn't asked for
// its service, or the backup doesn't know it. Otherwise "".
std::string foreign_data_in(const Restore& restore, const Target& target, const Item& item);

// Adds the services that mount the target now, or did so in the backup and still would.
void add_users(const Restore& restore, const Homes& homes, Target& target);
// Adds a note if nothing mounts a chosen volume, but a service mounts another of that name. Errors: conflict
// if no service would get the data at all, unless the user has named the node too.
Status check_namesakes(const Restore& restore, RestorePlan& plan);
// Puts each folder before those inside it, and sets Target::overlaps.
void put_in_order(const Restore& restore, std::vector<Target>& targets);

}  // namespace skep::backup
