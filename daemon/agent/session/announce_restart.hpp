// Tells the leader that this daemon stops while its tasks keep running.
//
// Daemons are often restarted together, so the session may have just ended with the leader's own
// restart. This waits a few seconds for the next one. If there is no leader for that long, the next
// leader assumes that any node may be restarting (docs/decisions/0095-a-restart-needs-no-leader.md).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/session/session.hpp"

namespace skep::agent {

// Runs on the loop. `session` is its owner's pointer, which must outlive the call and may change
// during it; with null there is nothing to announce. Stop the session afterwards.
// Errors: those of the last AgentSession::away().
asio::awaitable<Status> announce_restart(const std::unique_ptr<AgentSession>& session);

}  // namespace skep::agent
