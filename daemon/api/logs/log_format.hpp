// Code shared by the log endpoints of containers, tasks and services. It parses Docker's query
// parameters (follow, tail, since...), and adds timestamps and framing to log lines. No I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/agent/containers/containers.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {

// Parses the query of a request for logs. Errors: invalid, if it chooses neither stdout nor stderr,
// or has a malformed time.
Result<agent::LogQuery> parse_log_query(const Request& request, model::WallTime now);

// Prints `query` as a URL query string, without the "?". The inverse of parse_log_query().
std::string log_query_text(const agent::LogQuery& query);

// Encodes a log line's attributes for `docker logs --details`: "a=1,b=x%20y". Never has a space.
std::string log_details(const model::Labels& attrs);

struct LogFormat {
  LogFormat(const Request& request, const model::ContainerSpec& spec);

  const char* content_type() const;
  // The start of a line: the time and `details`, if the client asked for them, each followed by a
  // space.
  std::string prefix(model::WallTime time, const std::string& details) const;
  // Appends a line to `bytes`, in Docker's stdout/stderr frame unless the container has a terminal.
  void append(std::string& bytes, bool is_stderr, std::string_view prefix,
              std::string_view text) const;
  // Returns the bytes that end a log stream with an error. Docker's CLI prints `message` and fails.
  // If the container has a terminal, there is no framing, and the error looks like a log line.
  std::string failure(const std::string& message) const;

  bool tty;
  bool with_time;
  bool with_details;
};

// Checks that the container has logs to read. Errors: unimplemented, if its log driver is `none`.
Status check_keeps_logs(const agent::Container& container);

}  // namespace skep::api
