// Options shared by `service create` and `service update`. Each sets one spec field, and an omitted
// option leaves its field unchanged. A plain option is one row of kPlainOptions, in the .cpp file.
//
// Fields that the daemon doesn't support yet are sent anyway. The daemon knows what it supports,
// and its error names the field.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"

namespace skep::cli {

// An option's value, which is absent if the option was not given.
using OptionValue =
    std::variant<std::optional<bool>, std::optional<std::string>, std::optional<uint64_t>,
                 std::optional<int64_t>, std::optional<double>>;

struct ServiceFields {
  // The options of kPlainOptions, by the JSON pointer of their field.
  std::map<std::string, OptionValue> plain;
  // The options that need code of their own.
  std::optional<uint64_t> replicas, max_concurrent, replicas_max_per_node;
  std::optional<std::string> memory_swap, entrypoint, log_driver, health_cmd;
  std::optional<bool> no_healthcheck;
  Words log_options;
  bool detach = false;
  bool quiet = false;
  bool with_registry_auth = false;
  bool no_resolve_image = false;

  void declare(const Command& command);
  // Writes the given options into a ServiceSpec, including replicas.
  Status apply(Json& spec) const;

 private:
  bool sets_below(std::string_view path) const;  // a plain option for a part of it was given
  void apply_defaults(Json& spec) const;
  Status apply_health_check(Json& container) const;
  Status apply_mode(Json& spec) const;
};

// Sets a ServiceSpec's replicas, or a job's total completions. False if its mode has neither.
bool set_replicas(Json& spec, uint64_t count);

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
