// The event loop's lag is how late a timer fires.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/metrics/records.hpp"

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::milliseconds kLagPeriod{500};  // a shorter stall may go unnoticed

}  // namespace

asio::awaitable<void> record_loop_lag(Context& context) {
  while (true) {
    const std::chrono::nanoseconds pause = base::until_next(kLagPeriod);
    const base::MonoTime due = base::mono_time() + pause;
    co_await async::sleep_for(pause);
    context.shared.records.loop_lag.add(base::mono_time() - due);
  }
}

}  // namespace skep::api
