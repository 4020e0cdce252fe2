// Query parsing and common responses.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/http/http.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "core/base/text.hpp"
#include "daemon/api/docker_json/same_word.hpp"

namespace skep::api {

std::string_view Request::query_value(std::string_view name) const {
  for (const auto& [key, value] : query) {
    if (key == name) return value;
  }
  return {};
}

std::vector<std::string> Request::query_values(std::string_view name) const {
  std::vector<std::string> values;
  for (const auto& [key, value] : query) {
    if (key == name) values.push_back(value);
  }
  return values;
}

bool Request::query_flag(std::string_view name) const {
  constexpr std::string_view kSpace = " \t\r\n";
  std::string_view value = query_value(name);
  value.remove_prefix(std::min(value.find_first_not_of(kSpace), value.size()));
  value = value.substr(0, value.find_last_not_of(kSpace) + 1);
  return std::ranges::none_of(
      std::array<std::string_view, 5>{"", "0", "false", "no", "none"},
      [&](std::string_view no) { return docker_json::same_word(value, no); });
}

Result<std::optional<int64_t>> Request::query_number(std::string_view name) const {
  const std::string_view text = query_value(name);
  if (text.empty()) return std::optional<int64_t>{};
  if (const auto number = model::parse_number<int64_t>(text)) return number;
  return fail(ErrorKind::invalid,
              "query " + std::string(name) + ": '" + std::string(text) + "' is not a number");
}

Response Response::json(std::string body, int status) {
  return {.status = status, .body = std::move(body)};
}

Response Response::text(std::string body) {
  return {.content_type = "text/plain; charset=utf-8", .body = std::move(body)};
}

Response Response::empty(int status) {
  return {.status = status, .content_type = ""};
}

Response Response::sent() {
  return {.already_sent = true};
}

Response Response::about(std::string name, std::string value) && {
  audited[std::move(name)] = std::move(value);
  return std::move(*this);
}

asio::awaitable<bool> write_archive(Exchange& exchange, std::string piece) {
  if (!co_await exchange.begin_stream(200, "application/x-tar")) co_return false;
  co_return co_await exchange.write(std::move(piece));
}

std::string_view path_and_query(std::string_view target) {
  for (const std::string_view scheme : {"http:", "https:"}) {
    if (!docker_json::same_word(target.substr(0, scheme.size()), scheme)) continue;
    target.remove_prefix(scheme.size());
    if (!target.starts_with("//")) return target;
    return target.substr(std::min(target.find_first_of("/?", 2), target.size()));
  }
  return target;
}

}  // namespace skep::api
