// Options shared by `service create` and `service update`. Each sets one spec field, and an omitted
// option leaves its field unchanged.
//
// Fields that the daemon doesn't support yet are sent anyway. The daemon knows what it supports,
// and its error names the field.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"

namespace skep::cli {

// The fields shared by the "update-" and "rollback-" options.
struct UpdatePolicyOptions {
  std::optional<uint64_t> parallelism;
  std::optional<int64_t> delay;
  std::optional<int64_t> monitor;
  std::optional<double> max_failure_ratio;
  std::optional<std::string> failure_action;
  std::optional<std::string> order;

  void declare(const Command& command, const std::string& prefix);
  bool given() const;  // any of them
  void apply(Json& spec, const char* key) const;
};

struct ServiceFields {
  std::optional<uint64_t> replicas;
  std::optional<uint64_t> max_concurrent;
  std::optional<uint64_t> replicas_max_per_node;
  std::optional<uint64_t> restart_max_attempts;
  std::optional<int64_t> limit_cpu, limit_memory, limit_pids, reserve_cpu, reserve_memory;
  std::optional<int64_t> memory_swappiness;
  std::optional<std::string> memory_swap;
  std::optional<int64_t> restart_delay, restart_window, stop_grace_period, oom_score_adj;
  std::optional<std::string> restart_condition, stop_signal, hostname, workdir, user, entrypoint;
  std::optional<std::string> endpoint_mode, log_driver, isolation;
  std::optional<std::string> health_cmd;
  std::optional<int64_t> health_interval, health_timeout, health_start_period,
      health_start_interval;
  std::optional<int64_t> health_retries;
  std::optional<bool> tty, read_only, init, no_healthcheck;
  Words log_options;
  UpdatePolicyOptions update;
  UpdatePolicyOptions rollback;
  bool detach = false;
  bool quiet = false;
  bool with_registry_auth = false;
  bool no_resolve_image = false;

  void declare(const Command& command);
  // Writes the given options into a ServiceSpec, including replicas.
  Status apply(Json& spec) const;

 private:
  Status apply_resources(Json& task) const;
  void apply_restart(Json& task) const;
  Status apply_container(Json& container) const;
  Status apply_health_check(Json& container) const;
  Status apply_mode(Json& spec) const;
};

// Sets a ServiceSpec's replicas, or a job's total completions. False if its mode has neither.
bool set_replicas(Json& spec, uint64_t count);

// Splits words as a shell would, handling spaces, quotes and backslashes.
Result<Words> shell_words(std::string_view text);

// "K=V" is unchanged; "K" takes its value from our environment. If it is unset there, it stays "K",
// which unsets the image's variable.
std::string resolved_variable(const std::string& variable);

// Reads an --env-file: one variable per line, with '#' comments.
Result<Words> variables_of_file(const std::string& path);

// Applies --log-driver and --log-opt to the LogDriver at the JSON pointer `path`. Naming a driver
// discards the earlier options.
void apply_log_driver(const std::optional<std::string>& name, const Words& options, Json& spec,
                      const char* path);

// "spread=node.labels.zone" as a placement preference.
Result<Json> parse_preference(const std::string& text);

}  // namespace skep::cli
