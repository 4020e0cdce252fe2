// Rewrites the nodes' rows so that one surviving manager is the only manager.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/recovery.hpp"

#include <algorithm>

#include "core/data/fences.hpp"

namespace skep::requests {

using model::NodeRole;

Status recover_as_sole_manager(store::Draft& draft, model::Node survivor) {
  const store::Row<model::Cluster> present = draft.cluster();
  if (!present) return fail(ErrorKind::precondition, "there is no cluster to recover");
  SKEP_ASSERT(survivor.manager.has_value(), "the survivor has a raft id");
  model::Cluster cluster = *present;
  cluster.last_raft_id = std::max(cluster.last_raft_id, survivor.manager->raft_id);
  draft.erase(model::RemovedNodeId{survivor.id.bits});
  std::vector<model::Node> others;
  draft.each_node([&](const store::Row<model::Node>& node) {
    if (node->manager)
      cluster.last_raft_id = std::max(cluster.last_raft_id, node->manager->raft_id);
    const bool was_manager =
        node->manager || node->spec.role == NodeRole::manager || node->role == NodeRole::manager;
    // The recovered state may predate a node's last certificate renewal. Managers accept a
    // certificate with an unrecorded key only if it expires later than the recorded certificate.
    // That check would reject the renewed certificate if the recorded expiry is too late, because a
    // clock was wrong or the certificate lifetime was shortened since. In that case, clear the
    // recorded key digest, which turns the check off and lets the node reconnect.
    const bool hides_renewals =
        node->certificate_expires_at > node->meta.updated_at + cluster.spec.node_cert_expiry;
    if (node->id == survivor.id || !(was_manager || hides_renewals)) return;
    others.push_back(*node);
    if (hides_renewals) others.back().trust.key_digest.clear();
  });
  for (model::Node& node : others) {
    node.manager.reset();
    node.spec.role = node.role = NodeRole::worker;
    draft.put(std::move(node));
  }
  // This state may be older than what the nodes have been told, so no fence can be relied on.
  std::vector<model::Fence> fences;
  draft.each<model::Fence>([&](const data::FenceRow& fence) { fences.push_back(*fence); });
  for (model::Fence& fence : fences) data::lift_fence(draft, std::move(fence));
  survivor.spec.role = survivor.role = NodeRole::manager;
  survivor.manager->reachability = model::Reachability::reachable;
  draft.put(std::move(survivor));
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::requests
