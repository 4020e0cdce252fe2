// Periodically samples the tasks' resource usage and the event loop's lag. Usage samples are
// aligned to the wall clock, so that all nodes take them at about the same moment, and a task that
// moves between nodes isn't counted twice.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/metrics/records.hpp"

#include "daemon/api/handler/context.hpp"
#include "daemon/api/usage/container_usage.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::milliseconds kLagPeriod{500};  // a shorter stall may go unnoticed

asio::awaitable<Status> record_usage_once(Context& context) {
  const ContainerRows containers = context.containers.list();
  std::vector<UsageHistory::Reading> readings;
  const auto read = [&] {
    for (const ContainerRow& container : containers) {
      const std::string service = task_label(*container, "service.id");
      if (service.empty()) continue;
      if (const auto usage = read_container_usage(*container, UsageDetail::load))
        readings.push_back({container->id, service, usage->cpu_ns, usage->active_memory_bytes()});
    }
    return Status();
  };
  if (!containers.empty()) SKEP_CO_TRY(co_await context.shared.kernel_reads.run(read));
  context.shared.records.usage.record(readings, base::mono_now());
  co_return Status();
}

}  // namespace

asio::awaitable<void> record_usage(Context& context) {
  while (true) {
    const Status recorded = co_await record_usage_once(context);
    if (!recorded)
      base::log_warning("api", "reading the tasks' usage: " + recorded.error().message);
    const model::Nanoseconds now(context.options.now().unix_ns);
    co_await async::sleep_for(UsageHistory::kStep - now % UsageHistory::kStep);
  }
}

asio::awaitable<void> record_loop_lag(Context& context) {
  while (true) {
    const std::chrono::nanoseconds pause = base::until_next(kLagPeriod);
    const base::MonoTime due = base::mono_time() + pause;
    co_await async::sleep_for(pause);
    context.shared.records.loop_lag.add(base::mono_time() - due);
  }
}

}  // namespace skep::api
