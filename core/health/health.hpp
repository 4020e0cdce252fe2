// A container's health, as a function of the results of its check. One run of the check is a probe.
//
//   starting -- a probe passes --> healthy -- `retries` probes fail in a row --> unhealthy
//
// `starting` also becomes `unhealthy`, but there a probe that began in the start period doesn't
// count. The first probe that passes ends the start period. A probe that passes always means
// `healthy`: what follows from `unhealthy` is for the container's owner to decide. Pure.
//
// The rules: docs/semantics.md#health-checks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::health {

inline constexpr size_t kProbesKept = 5;         // as in Docker
inline constexpr size_t kOutputBytesMax = 4096;  // of one probe, as in Docker
inline constexpr int64_t kNoExitCode = -1;       // the probe timed out, or couldn't start
// How the text of last_failure() begins, and so the output of a probe with kNoExitCode.
inline constexpr const char* kFailureBegins = "the health check ";

enum class Condition : uint8_t { starting, healthy, unhealthy };

// "starting", "healthy", "unhealthy".
std::string_view condition_name(Condition condition);

struct Probe {
  model::WallTime began_at;
  model::WallTime ended_at;
  int64_t exit_code = 0;  // 0: it passed
  std::string output;     // both streams; with kNoExitCode, the reason comes first
};

struct State {
  Condition condition = Condition::starting;
  int64_t failures = 0;      // counted failures in a row
  std::vector<Probe> log{};  // the last probes, oldest first
};

// The check that a container gets, with a command and every default filled in. What `own` leaves
// empty or zero comes from `image`, which need not be valid. nullopt: it is disabled, or there is
// no command.
std::optional<model::HealthCheck> effective_check(const std::optional<model::HealthCheck>& own,
                                                  const std::optional<model::HealthCheck>& image);

// The program and its arguments. `shell` is the image's; empty: /bin/sh -c. Requires: an effective
// check.
std::vector<std::string> probe_argv(const model::HealthCheck& check,
                                    std::vector<std::string> shell);

// The pause before the next probe. `age` is the time since the container started.
model::Nanoseconds pause_before_probe(const model::HealthCheck& check, const State& state,
                                      model::Nanoseconds age);

// The state after a probe that began when the container had this age.
State after_probe(const model::HealthCheck& check, State state, Probe probe,
                  model::Nanoseconds age);

// One printable line about the last probe, with the end of its output. Empty unless it failed.
std::string last_failure(const State& state);

}  // namespace skep::health
