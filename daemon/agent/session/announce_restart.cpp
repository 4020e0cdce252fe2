// Tells the leader that this daemon is restarting, retrying for up to kAnnounceMax. Frequent
// retries are cheap: while disconnected, away() fails at once and sends nothing.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/timing.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::agent {

asio::awaitable<Status> announce_restart(const std::unique_ptr<AgentSession>& session) {
  constexpr std::chrono::milliseconds kRetryPause{50};
  const base::MonoTime end = base::mono_time() + dispatcher::kAnnounceMax;
  while (session) {
    const Status told = co_await session->away(dispatcher::kRestartLease.count());
    if (told || base::mono_time() >= end) co_return told;
    co_await async::sleep_for(kRetryPause);
  }
  co_return Status{};
}

}  // namespace skep::agent
