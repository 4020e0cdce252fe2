// A claim without a node waits for one to join under its host name (core/scheduler/homes.hpp).
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/claim_requests.hpp"

#include "core/model/local_volumes.hpp"

namespace skep::planner {

Status claim_volume(store::Draft& draft, model::VolumeClaim claim) {
  for (const std::string* name : {&claim.service, &claim.volume, &claim.hostname}) {
    if (name->empty() || name->size() > 255)
      return fail(ErrorKind::invalid, "Service, Volume and Hostname need 1 to 255 characters each");
  }
  model::Task task;
  task.service_name = claim.service;
  task.slot = claim.slot;
  claim.id = model::claim_id(task, claim.volume);
  if (const store::Row<model::VolumeClaim> known = draft.get(claim.id)) {
    if (known->hostname == claim.hostname) return {};
    return fail(ErrorKind::conflict, "volume " + claim.volume + " is on " + known->hostname);
  }
  for (const store::Row<model::Node>& node : draft.nodes_by_name(claim.hostname))
    claim.node = node->id;
  draft.put(std::move(claim));
  return {};
}

}  // namespace skep::planner
