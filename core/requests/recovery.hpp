// Updates the rows when a single manager forces a new group, either after the others were lost
// permanently or when restoring a snapshot on an empty machine.
//
// The survivor becomes a manager regardless of earlier decisions. The other managers become
// workers, since they are not in the new group. If one returns, it sees this in its row, discards
// its log and keeps its containers running (docs/internals/consensus.md#recovery). Services, tasks
// and everything else are unchanged; a dead node's tasks move when its lease expires, as usual.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/draft.hpp"

namespace skep::requests {

// Makes `survivor` the only manager. If that node had been removed from the cluster, its
// certificate is accepted again. Managers that join later get higher raft ids than the survivor's,
// so that no id is reused. Errors: precondition if there is no cluster.
Status recover_as_sole_manager(store::Draft& draft, model::Node survivor);

}  // namespace skep::requests
