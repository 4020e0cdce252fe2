// What the logs of containers, tasks and services have in common: Docker's query, and what it puts
// before each line. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/agent/containers/containers.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {

// Errors: invalid, if the query chooses neither stdout nor stderr, or has a malformed time.
Result<agent::LogQuery> parse_log_query(const Request& request, model::WallTime now);

// The inverse of parse_log_query(). The result has no leading "?".
std::string log_query_text(const agent::LogQuery& query);

// A line's attributes as Docker's clients decode them: "a=1,b=x%20y". Never has a space.
std::string log_details(const model::Labels& attrs);

struct LogFormat {
  LogFormat(const Request& request, const model::ContainerSpec& spec);

  const char* content_type() const;
  // The start of a line: the time and `details`, if the client asked for them, each followed by a
  // space.
  std::string prefix(model::WallTime time, const std::string& details) const;
  // Wraps `text` in a frame, unless the container has a terminal.
  std::string bytes(bool is_stderr, const std::string& text) const;
  // The end of a stream that is incomplete. Docker's client prints `message` and fails, unless the
  // stream is a terminal's: that has no way to tell an error from a line.
  std::string failure(const std::string& message) const;

  bool tty;
  bool with_time;
  bool with_details;
};

// Errors: unimplemented, if the container's log driver is `none`.
Status check_keeps_logs(const agent::Container& container);

}  // namespace skep::api
