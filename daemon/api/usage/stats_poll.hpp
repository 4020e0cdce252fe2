// Asks several nodes for statistics, and notes which of them gave none. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <nlohmann/json_fwd.hpp>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

struct StatsPoll {
  // Requests statistics from `nodes`. Returns an error message for each node that gave none.
  asio::awaitable<std::vector<std::string>> ask_all(const std::vector<model::NodeId>& nodes);
  asio::awaitable<void> ask(model::NodeId node);

  Context& context;
  const Request& request;
  std::string target;
  size_t bytes_max;
  std::function<void(const nlohmann::json&)> add;  // takes one answer; throws if it is malformed
  std::map<model::NodeId, std::string> missing{};
};

}  // namespace skep::api
