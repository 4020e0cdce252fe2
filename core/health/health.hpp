// Computes a container's health from the results of its health check. One run is a *probe*.
//
//  starting -- a probe passes --> healthy -- `retries` probes fail in a row --> unhealthy
//
// `starting` can also become `unhealthy`, but failed probes that began in the start period don't
// count. The first probe that passes ends the start period. A passing probe always leads to
// `healthy`, even from `unhealthy`. The caller decides what to do with an unhealthy container.
// Pure.
//
// The rules: docs/reference/semantics.md#health-checks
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
// The first words of the messages about a failed health check, as in "the health check exited with
// 1" or "the health check took longer than 30s".
inline constexpr const char* kFailureBegins = "the health check ";

enum class Condition : uint8_t { starting, healthy, unhealthy };

// Returns "starting", "healthy" or "unhealthy".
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

// Merges a container's health check (`own`) with its image's, and fills in the defaults. Empty or
// zero fields of `own` come from `image`, which need not be valid. Returns nullopt if the check is
// disabled or has no command.
std::optional<model::HealthCheck> effective_check(const std::optional<model::HealthCheck>& own,
                                                  const std::optional<model::HealthCheck>& image);

// The command line of a health check. `shell` is the image's shell; if empty, /bin/sh -c is used.
// Requires: `check` comes from effective_check().
std::vector<std::string> probe_argv(const model::HealthCheck& check,
                                    std::vector<std::string> shell);

// About how long after its start a container is unhealthy if no probe passes.
// Requires: `check` comes from effective_check().
model::Nanoseconds start_time(const model::HealthCheck& check);

// The pause before the next probe. `age` is the time since the container started.
model::Nanoseconds pause_before_probe(const model::HealthCheck& check, const State& state,
                                      model::Nanoseconds age);

// Early probes. Once a starting task listens beyond loopback, it is probed at once, and then after pauses
// that double from the first of these to the second. A pass counts. A failure doesn't, and doesn't move the regular
// probes. Without a port there is none: on a new volume, PostgreSQL first runs a server only on its Unix socket,
// which `pg_isready` would take for the real one.
inline constexpr std::chrono::milliseconds kEarlyPauseFirst{250}, kEarlyPauseMax{2000};
inline constexpr std::chrono::minutes kEarlyProbesEnd{10};  // a task's age
// False if either check has a `start_interval`, because its author has chosen the pace.
bool allows_early_probes(const std::optional<model::HealthCheck>& own,
                         const std::optional<model::HealthCheck>& image);

// How long a container may take until its first probe passes.
enum class StartTime : uint8_t {
  limited,    // the start period, and then `retries` probes
  unlimited,  // it stays `starting` however many probes fail
};

// The state after a probe that began when the container had this age.
State after_probe(const model::HealthCheck& check, State state, Probe probe, model::Nanoseconds age,
                  StartTime start = StartTime::limited);

// One printable line about the last probe, with the end of its output. Empty unless it failed.
std::string last_failure(const State& state);

}  // namespace skep::health
