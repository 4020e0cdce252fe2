// Builds each service's CPU and memory history from periodic readings of its containers. CPU usage
// is the growth of a container's CPU time since the last reading; a new container starts from zero.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/usage_history.hpp"

#include <algorithm>
#include <utility>

namespace skep::api {

void UsageHistory::record(const std::vector<Reading>& readings, model::Nanoseconds now) {
  const bool is_first = recorded_at_.count() == 0;
  const model::Nanoseconds passed = now - std::exchange(recorded_at_, now);
  std::map<std::string, uint64_t> before = std::exchange(cpu_ns_, {});
  for (const Reading& one : readings) cpu_ns_[one.container] = one.cpu_ns;
  if (is_first) return;

  std::map<std::string, Sample> sums = {{"", Sample()}};
  for (const Reading& one : readings) {
    const uint64_t busy_ns = one.cpu_ns - std::min(before[one.container], one.cpu_ns);
    for (Sample* sum : {&sums[""], &sums[one.service]}) {
      sum->nano_cpus += static_cast<float>(busy_ns) / std::chrono::duration<float>(passed).count();
      sum->memory_bytes += static_cast<float>(one.memory_bytes);
    }
  }
  grow_older(std::clamp<int64_t>((passed + kStep / 2) / kStep, 1, kSteps));
  for (const auto& [service, sum] : sums) services_[service].push_back(sum);
  while (services_.size() > std::max(kServicesMax, sums.size())) {
    services_.erase(std::ranges::max_element(
        services_, {}, [](const auto& one) { return one.second.back().age; }));
  }
}

void UsageHistory::grow_older(uint32_t steps) {
  for (auto& [service, kept] : services_) {
    for (Sample& sample : kept) sample.age += steps;
    while (!kept.empty() && kept.front().age >= kSteps) kept.pop_front();
  }
  std::erase_if(services_, [](const auto& one) { return one.second.empty(); });
}

std::deque<UsageHistory::Sample> UsageHistory::samples(const std::string& service) const {
  return services_.contains(service) ? services_.at(service) : std::deque<Sample>();
}

}  // namespace skep::api
