// Checks the sender of a raft message. The configuration is checked first, so ordinary messages
// never read the node rows.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/raft_senders.hpp"

namespace skep::manager {

Status check_raft_sender(raft::RaftId sender, const raft::Raft& raft, const store::Store& store) {
  if (raft.knows(sender)) return {};
  const store::Row<model::Cluster> cluster = store.cluster();
  const bool may_be_new = !cluster || sender.value > cluster->last_raft_id;
  if (may_be_new && !raft.leader()) return {};
  bool has_row = false;
  store.each_manager([&](const store::Row<model::Node>& node) {
    if (node->manager->raft_id == sender.value) has_row = true;
  });
  if (has_row) return {};
  return fail(ErrorKind::denied, "it is not a manager of this cluster");
}

}  // namespace skep::manager
