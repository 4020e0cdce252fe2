// Parses and prints the query of a request for logs, and formats log lines.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/log_format.hpp"

#include <fmt/format.h>

#include <cctype>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/base/url.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {

Result<agent::LogQuery> parse_log_query(const Request& request, model::WallTime now) {
  agent::LogQuery query;
  query.out = request.query_flag("stdout");
  query.err = request.query_flag("stderr");
  if (!query.out && !query.err) {
    return fail(ErrorKind::invalid,
                "Bad parameters: you must choose at least one stream (stdout, stderr)");
  }
  query.follow = request.query_flag("follow");
  // As in Docker, a non-numeric tail means all lines.
  query.tail = model::parse_number<uint64_t>(request.query_value("tail"));
  SKEP_TRY_ASSIGN(query.since, time_query(request, "since", now));
  SKEP_TRY_ASSIGN(query.until, time_query(request, "until", now));
  query.former = request.query_flag("former");
  return query;
}

std::string log_query_text(const agent::LogQuery& query) {
  std::string text =
      fmt::format("stdout={}&stderr={}&follow={}", query.out, query.err, query.follow);
  if (query.tail) text += "&tail=" + std::to_string(*query.tail);
  if (query.since) text += "&since=" + model::time_text(query.since);
  if (query.until) text += "&until=" + model::time_text(query.until);
  if (query.former) text += "&former=1";
  return text;
}

std::string log_details(const model::Labels& attrs) {
  std::string pairs;
  for (const auto& [name, value] : attrs) {
    model::append_item(pairs, ",", model::url_escape(name) + "=" + model::url_escape(value));
  }
  return pairs;
}

LogFormat::LogFormat(const Request& request, const model::ContainerSpec& spec)
    : tty(spec.tty),
      with_time(request.query_flag("timestamps")),
      with_details(request.query_flag("details")) {}

const char* LogFormat::content_type() const {
  return tty ? kRawStream : kMultiplexed;
}

std::string LogFormat::prefix(model::WallTime time, const std::string& details) const {
  std::string text;
  if (with_time) text = model::time_text_nine(time) + " ";
  if (with_details) text += details + " ";
  return text;
}

void LogFormat::append(std::string& bytes, bool is_stderr, std::string_view prefix,
                       std::string_view text) const {
  if (!tty) append_frame_header(bytes, is_stderr, prefix.size() + text.size());
  bytes.append(prefix).append(text);
}

std::string LogFormat::failure(const std::string& message) const {
  return tty ? "error from daemon in stream: " + message + "\n" : error_frame(message);
}

Status check_keeps_logs(const agent::Container& container) {
  if (container.log_driver.name != "none") return {};
  return fail(ErrorKind::unimplemented,
              "configured logging driver does not support reading: container " + container.name +
                  " keeps no logs: its log driver is none");
}

}  // namespace skep::api
