// Parses the names and options of Docker's log drivers, and expands the `tag` option's template.
//
// One parser serves the managers, which validate with it, and the nodes, which act on its result.
// An option that skep would not honour is an error. Pure; any thread.
//
// The rules: docs/reference/logs.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr const char* kDefaultLogDriver = "json-file";
inline constexpr std::array kLogDrivers = {"fluentd", "journald", "json-file",
                                           "local",   "none",     "syslog"};

// The server that log lines are sent to. Mirrors "log.forward" in lib/schema/runtime.json.
struct LogServer {
  std::string protocol{}, transport{}, host{};
  int64_t port = 0;
  int64_t retry_ms = 1000, retries_max = 0, reconnect_ms = 0;
  int64_t facility = 0;
  std::string format{};
  bool sub_second = false, acknowledged = false, skip_verify = false;
  std::string ca_file{}, certificate_file{}, key_file{};
  std::string tag{}, container_name{}, image{};  // the node fills these in
  bool operator==(const LogServer&) const = default;
};

// Selects the labels or environment variables that are attached to each log line.
struct LogAttributes {
  std::vector<std::string> names;
  std::string pattern;  // RE2's syntax, which isn't checked here; empty: none
};

struct LogSettings {
  bool discard = false;
  int64_t max_bytes = 0;  // of one file; 0: the node's default
  int64_t max_files = 0;  // 0: the node's default
  bool compress = false;
  bool non_blocking = false;
  int64_t buffer_bytes = 0;  // room for lines that wait for the disk or the server
  std::string tag;           // a template; empty: none
  LogAttributes labels, env;
  std::optional<LogServer> server;
};

// Parses the options, and tries the `tag` template on a dummy container. Errors: invalid, starting
// with "Name" or "Options".
Result<LogSettings> log_settings(const LogDriver& driver);

// Whether the setting names a driver or has an option.
bool is_chosen(const std::optional<LogDriver>& driver);
// The task's log driver, or else the cluster's default, or else json-file. Its name is never empty.
LogDriver log_driver_of(const TaskSpec& task);

// The container's properties that the template in the log option `tag` can refer to.
struct LogTagFacts {
  std::string id, name, image, image_id, hostname;  // the node's host name
  Labels labels;
  std::vector<std::string> env;
};

// Expands the template in the log option `tag`, such as "{{.Name}}", with a container's `facts`.
// Errors: invalid, if the template can't be parsed or evaluated.
Result<std::string> expand_log_tag(const std::string& tag, const LogTagFacts& facts);

}  // namespace skep::model
