// Decides whose raft messages a manager accepts. A manager's certificate is not enough, because it
// stays valid after a demotion.
//
// The sender must be in the raft configuration or in the node rows. There is one exception: a new
// or lagging manager may not know the current leader yet, and can learn of it only from that
// leader's messages. So a manager that has no leader also accepts raft ids above the last one it
// knows to be assigned. Ids are never reused, so a lower unknown id is that of a removed member.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/raft/raft.hpp"
#include "core/store/store.hpp"

namespace skep::manager {

// Fails with `denied` if raft messages from `sender` must be refused, as from a removed member.
Status check_raft_sender(raft::RaftId sender, const raft::Raft& raft, const store::Store& store);

}  // namespace skep::manager
