// Refuses the changes of a service that would give its tasks other files than the user expects.
//
// A node creates any volume that it lacks, and uses one that it has as it is. Either would end with a program
// that runs, on an empty volume or on the wrong disk. Only what a change adds is refused, so a file that has
// been deployed always deploys again. Rollbacks and restores don't come here.
//
// The managers have no row for what a person has made on a node itself. So the caller first asks the nodes for
// names_to_seek(). Pure; any thread.
//
// The rules: docs/reference/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/data/where.hpp"
#include "core/store/draft.hpp"

namespace skep::data {

// What a node says that it has under the name of a volume or a bind.
enum class Sighting : uint8_t {
  empty_folder,  // only of a bind
  files,
  leftover,  // an empty volume that was made for a task, as by a deploy that failed
  share,     // or a socket, or a device
};
// By name, the nodes that have it.
using Sightings = std::map<std::string, std::map<model::NodeId, Sighting>>;

// The volume or path that `mount` gives to the first replica. Empty if there is none to look for.
std::string first_name_at(const model::ServiceSpec& spec, const model::Mount& mount);
// Whether admit_mounts() may have something to say about the change.
bool concerns_data(const model::ServiceSpec* before, const model::ServiceSpec& spec);
// The volumes and binds that `spec` adds to `before`, which may be null.
std::set<std::string> added_names(const model::ServiceSpec* before, const model::ServiceSpec& spec);
// Those of them that the managers know nothing of, and all paths that it only reads.
std::set<std::string> names_to_seek(const store::View& view, const model::ServiceSpec* before,
                                    const model::ServiceSpec& spec);

// Fails with conflict if `spec` asks for another driver or other options than its data has.
Status check_volume_options(const store::View& view, const model::ServiceSpec* before,
                            const model::ServiceSpec& spec);

// Checks what `spec`, which `after` has already, changes in the mounts of `before`. Notes in `after` where the
// nodes have been seen to have them, and returns the same news, which the leader must get before the change.
// Errors: conflict.
Result<std::vector<model::VolumeNews>> admit_mounts(store::Draft& after,
                                                    const model::ServiceSpec* before,
                                                    const model::ServiceSpec& spec,
                                                    const Sightings& seen, model::IdSource& ids);

}  // namespace skep::data
