// A container's CPU time only grows, and that of a new one has begun at zero.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/rules/sampler.hpp"

#include <algorithm>
#include <utility>

namespace skep::history {

void Use::add(const Use& other) {
  cpu += other.cpu;
  memory_kib += other.memory_kib;
  largest_kib = std::max(largest_kib, other.largest_kib);
  requests += other.requests;
  failures += other.failures;
}

Sample Sampler::sample(const std::vector<Reading>& readings, model::Nanoseconds now) {
  const bool is_first = read_at_.count() == 0;
  const std::chrono::duration<double> passed = now - std::exchange(read_at_, now);
  std::map<std::string, uint64_t> before = std::exchange(cpu_ns_, {});
  Sample sums;
  for (const Reading& one : readings) {
    cpu_ns_[one.container] = one.cpu_ns;
    if (is_first) continue;
    const uint64_t busy_ns = one.cpu_ns - std::min(before[one.container], one.cpu_ns);
    const auto nano_cpus = static_cast<uint64_t>(static_cast<double>(busy_ns) / passed.count());
    const uint64_t kib = std::max<uint64_t>(1, one.memory_bytes >> 10);  // 0 means "no task"
    for (const uint64_t series : {kWholeNode, series_of(one.service)})
      sums[series].add({nano_cpus / Use::kNanoCpusPerUnit, kib, kib});
  }
  return sums;
}

}  // namespace skep::history
