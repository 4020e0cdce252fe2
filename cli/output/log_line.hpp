// Takes apart a line of a service's log, as the daemon sends it with `details`:
//
//   [TIME ]team=a,com.docker.swarm.node.id=N,com.docker.swarm.service.id=S,com.docker.swarm.task.id=T TEXT
//
// Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace skep::cli {

struct ServiceLogLine {
  std::string time;     // includes the following space; empty without --timestamps
  std::string details;  // the pairs other than the three ids, as sent
  std::string node;
  std::string service;
  std::string task;
  std::string text;
};

// Returns nullopt for a line that names no task, such as the daemon's error in a terminal's stream.
std::optional<ServiceLogLine> parse_service_log_line(std::string_view line);

}  // namespace skep::cli
