// Merges health checks and evaluates their results. The defaults and the order of inheritance are
// Docker's.
// SPDX-License-Identifier: Apache-2.0
#include "core/health/health.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/base/printable.hpp"
#include "core/rules/validate.hpp"

namespace skep::health {
namespace {

using model::HealthCheck;
using model::Nanoseconds;

constexpr Nanoseconds kIntervalDefault = std::chrono::seconds(30);
constexpr Nanoseconds kTimeoutDefault = std::chrono::seconds(30);
constexpr Nanoseconds kStartIntervalDefault = std::chrono::seconds(5);
constexpr int64_t kRetriesDefault = 3;
// Longer durations in an image's health check are clamped to this, so that sums can't overflow.
constexpr Nanoseconds kTimeMax = std::chrono::hours(10 * 365 * 24);
constexpr size_t kShownBytesMax = 200;  // how much probe output goes into a task's status

bool in_start_period(const HealthCheck& check, const State& state, Nanoseconds age) {
  return state.condition == Condition::starting && age < check.start_period;
}

}  // namespace

std::string_view condition_name(Condition condition) {
  if (condition == Condition::starting) return "starting";
  return condition == Condition::healthy ? "healthy" : "unhealthy";
}

std::optional<HealthCheck> effective_check(const std::optional<HealthCheck>& own,
                                           const std::optional<HealthCheck>& image) {
  HealthCheck check = own.value_or(HealthCheck{});
  const HealthCheck inherited = image.value_or(HealthCheck{});
  if (check.test.empty()) check.test = inherited.test;
  if (!model::is_health_command(check.test)) return std::nullopt;
  const auto fill = [&](Nanoseconds HealthCheck::*time, Nanoseconds otherwise) {
    const Nanoseconds given = (check.*time).count() > 0 ? check.*time : inherited.*time;
    check.*time =
        given.count() > 0 ? std::clamp(given, model::kHealthTimeMin, kTimeMax) : otherwise;
  };
  fill(&HealthCheck::interval, kIntervalDefault);
  fill(&HealthCheck::timeout, kTimeoutDefault);
  fill(&HealthCheck::start_period, Nanoseconds(0));
  // `start_interval` is the time between checks during the start period. Its default is capped at
  // `interval`, so that setting a start period never makes checks less frequent.
  fill(&HealthCheck::start_interval, std::min(kStartIntervalDefault, check.interval));
  if (check.retries <= 0)
    check.retries = inherited.retries > 0 ? inherited.retries : kRetriesDefault;
  return check;
}

std::vector<std::string> probe_argv(const HealthCheck& check, std::vector<std::string> shell) {
  if (check.test.front() == "CMD") return {check.test.begin() + 1, check.test.end()};
  if (shell.empty()) shell = {"/bin/sh", "-c"};
  shell.insert(shell.end(), check.test.begin() + 1, check.test.end());
  return shell;
}

Nanoseconds start_time(const HealthCheck& check) {
  return check.start_period + std::min(check.retries, kTimeMax / check.interval) * check.interval;
}

Nanoseconds pause_before_probe(const HealthCheck& check, const State& state, Nanoseconds age) {
  return in_start_period(check, state, age) ? check.start_interval : check.interval;
}

bool allows_early_probes(const std::optional<HealthCheck>& own,
                         const std::optional<HealthCheck>& image) {
  return own.value_or(HealthCheck{}).start_interval.count() <= 0 &&
         image.value_or(HealthCheck{}).start_interval.count() <= 0;
}

State after_probe(const HealthCheck& check, State state, Probe probe, Nanoseconds age,
                  StartTime start) {
  const bool may_fail = in_start_period(check, state, age) ||
                        (start == StartTime::unlimited && state.condition == Condition::starting);
  if (probe.exit_code == 0) {
    state.condition = Condition::healthy;
    state.failures = 0;
  } else if (!may_fail && ++state.failures >= check.retries) {
    state.condition = Condition::unhealthy;
  }
  if (state.log.size() >= kProbesKept) state.log.erase(state.log.begin());
  state.log.push_back(std::move(probe));
  return state;
}

std::string last_failure(const State& state) {
  if (state.log.empty() || state.log.back().exit_code == 0) return {};
  const Probe& probe = state.log.back();
  std::string_view output = probe.output;
  output = output.substr(0, output.find_last_not_of(" \t\r\n") + 1);
  if (probe.exit_code == kNoExitCode) return model::printable(output.substr(0, kShownBytesMax));
  std::string text = fmt::format("{}exited with {}", kFailureBegins, probe.exit_code);
  if (output.empty()) return text;
  const size_t skipped = output.size() - std::min(output.size(), kShownBytesMax);
  return text + (skipped > 0 ? ": ..." : ": ") + model::printable(output.substr(skipped));
}

}  // namespace skep::health
