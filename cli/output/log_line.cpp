// A time is told from the details by having no "=".
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/log_line.hpp"

#include <algorithm>

namespace skep::cli {

std::optional<ServiceLogLine> parse_service_log_line(std::string_view line) {
  const auto take = [](std::string_view& from, char separator) {
    const std::string_view word = from.substr(0, from.find(separator));
    from.remove_prefix(std::min(word.size() + 1, from.size()));
    return word;
  };
  ServiceLogLine parsed;
  std::string_view details = take(line, ' ');
  if (details.find('=') == std::string_view::npos) {
    parsed.time = std::string(details) + " ";
    details = take(line, ' ');
  }
  while (!details.empty()) {
    const std::string_view pair = take(details, ',');
    std::string_view value = pair;
    const std::string_view name = take(value, '=');
    if (name == "com.docker.swarm.node.id") {
      parsed.node = value;
    } else if (name == "com.docker.swarm.service.id") {
      parsed.service = value;
    } else if (name == "com.docker.swarm.task.id") {
      parsed.task = value;
    } else {
      parsed.details.append(parsed.details.empty() ? "" : ",").append(pair);
    }
  }
  if (parsed.task.empty()) return std::nullopt;
  parsed.text = line;
  return parsed;
}

}  // namespace skep::cli
