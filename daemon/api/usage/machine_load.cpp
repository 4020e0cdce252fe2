// Reads /proc/stat and /proc/meminfo, and counts as `top` and `free` do.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/machine_load.hpp"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <map>

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kMachineLoadPeriod{5};
constexpr std::chrono::milliseconds kFirstMachineLoadAfter{100};

// Summed over all cores since the machine's start.
struct CpuTicks {
  uint64_t busy = 0, all = 0;
};

Status read_cpu_ticks(CpuTicks& ticks) {
  std::ifstream file("/proc/stat");
  std::string name;
  uint64_t user = 0, nice = 0, system = 0, idle = 0, waiting = 0, irq = 0, soft_irq = 0, stolen = 0;
  if (!(file >> name >> user >> nice >> system >> idle >> waiting >> irq >> soft_irq >> stolen))
    return fail(ErrorKind::internal, "/proc/stat can't be read");
  ticks.busy = user + nice + system + irq + soft_irq + stolen;
  ticks.all = ticks.busy + idle + waiting;
  return {};
}

// Replaces `last` with a new reading, and records the load between the two.
asio::awaitable<void> measure_cpu(Context& context, CpuTicks& last) {
  const CpuTicks before = last;
  const auto read = [&last] { return read_cpu_ticks(last); };
  const Status is_read = co_await context.shared.kernel_reads.run(read);
  if (!is_read) base::log_warning("api", "measuring the load: " + is_read.error().message);
  if (last.all <= before.all || last.busy < before.busy) co_return;
  const double share =
      static_cast<double>(last.busy - before.busy) / static_cast<double>(last.all - before.all);
  context.shared.records.busy_nano_cpus = static_cast<uint64_t>(
      std::min(share, 1.0) * 1e9 * static_cast<double>(::sysconf(_SC_NPROCESSORS_ONLN)));
}

}  // namespace

// The first figure is the average since the machine's start, so the second follows soon.
asio::awaitable<void> record_machine_load(Context& context) {
  CpuTicks last;
  for (std::chrono::milliseconds pause = kFirstMachineLoadAfter;; pause = kMachineLoadPeriod) {
    co_await measure_cpu(context, last);
    co_await async::sleep_for(pause);
  }
}

Result<uint64_t> read_memory_in_use() {
  std::ifstream file("/proc/meminfo");
  std::map<std::string, uint64_t> kib;
  for (std::string name, unit; file >> name; std::getline(file, unit)) file >> kib[name];
  const uint64_t total = kib["MemTotal:"];
  if (total == 0) return fail(ErrorKind::internal, "/proc/meminfo can't be read");
  return (total - std::min(total, kib["MemAvailable:"])) * 1024;
}

}  // namespace skep::api
