// Formats tasks as rows for `service ps` and `node ps`, resolving service and node names.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "core/rules/redaction.hpp"

namespace skep::cli {

// Caches service and node names. A removed object is shown by its id.
class TaskNames {
 public:
  TaskNames(const Daemon& daemon, bool resolve) : daemon_(daemon), resolve_(resolve) {}

  std::string service(const std::string& id) { return name("/services/", id, "/Spec/Name"); }
  std::string node(const std::string& id) { return name("/nodes/", id, "/Description/Hostname"); }
  std::string task(const Json& object);  // "web.1"
  // Fetches the names for all of `tasks` in one round trip.
  Status expect(const Json& tasks);

 private:
  std::string name(const std::string& kind, const std::string& id, std::string_view path);

  const Daemon& daemon_;
  bool resolve_;
  std::map<std::string, std::string> known_;
};

struct TaskListOptions {
  bool quiet = false;
  bool no_trunc = false;
  bool no_resolve = false;
  Strings filters;
  std::optional<std::string> format;

  void declare(const Command& command);
};

// Prints the tasks of `tasks` (an API list). Errors that the default table cuts off go to stderr.
Status print_tasks(const Daemon& daemon, const Json& tasks, const TaskListOptions& options);

// For each service among `tasks`, prints the last log lines of its most recently failed task, or
// why they can't be read. They go to stderr, so that stdout has the same table as docker's.
void print_last_failures(const Daemon& daemon, const Json& tasks, const TaskListOptions& options);
// The text that it prints, and that for one task, which it calls `which`.
std::string last_failures_text(const Daemon& daemon, const Json& tasks,
                               const TaskListOptions& options);
std::string last_lines_text(const Daemon& daemon, const Json& task, const std::string& which,
                            const TaskListOptions& options);

// Builds the API's task filters: the user's `filters`, plus a filter for the services or nodes
// listed in `owners`. `key` says which they are: "service" or "node".
Result<std::string> task_filters(const Strings& filters, const std::string& key,
                                 const Strings& owners);

// --- history
//
// Orders tasks for `service ps` and `node ps`: by name, newest first. A slot's earlier tasks appear
// under its current one, prefixed with the branch mark " \_ ".

struct TaskLine {
  std::string name;        // "web.1"; arrange() adds the prefix for older tasks
  std::string created_at;  // RFC 3339, as the daemon gave it
  size_t index = 0;        // index into the caller's task data
};

enum class HistoryMark { branch, none };

// Sorts by name, then newest first. With `branch`, prefixes a slot's earlier tasks with " \_ ".
void arrange(std::vector<TaskLine>& lines, HistoryMark mark);

// The values of the task's environment and the passwords of its stack, as far as the user sees those.
Result<model::Redactor> passwords_around(const Daemon& daemon, const Json& task,
                                         const RequestOptions& options);
// Fetches the last five lines of a task's log, from both stdout and stderr, without its passwords and secrets.
// `task` is as the API has it.
Result<std::string> last_output(const Daemon& daemon, const Json& task,
                                const RequestOptions& options = {});

}  // namespace skep::cli
