// Formats tasks as rows for `service ps` and `node ps`, resolving service and node names.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"

namespace skep::cli {

struct TaskListOptions {
  bool quiet = false;
  bool no_trunc = false;
  bool no_resolve = false;
  Words filters;
  std::optional<std::string> format;

  void declare(const Command& command);
};

// Prints the tasks of `tasks` (an API list).
Status print_tasks(const Daemon& daemon, const Json& tasks, const TaskListOptions& options);

// Builds the API's task filters: the user's, plus one that matches any of `owners` under `key`
// ("service" or "node").
Result<std::string> task_filters(const Words& filters, const std::string& key, const Words& owners);

}  // namespace skep::cli
