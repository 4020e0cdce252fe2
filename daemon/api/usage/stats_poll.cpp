// A node counts as missing until its whole answer has been taken.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/stats_poll.hpp"

#include <nlohmann/json.hpp>

#include "daemon/api/remote/node_client.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

std::string about_polled_node(const Context& context, model::NodeId id, const std::string& what) {
  const store::Store* store = context.control.store();
  const store::Row<model::Node> node = store ? store->node(id) : nullptr;
  return "node " + (node ? node->shown_name() : id.str()) + ": " + what;
}

}  // namespace

asio::awaitable<std::vector<std::string>> StatsPoll::ask_all(
    const std::vector<model::NodeId>& nodes) {
  for (const model::NodeId node : nodes)
    missing[node] = about_polled_node(context, node, "no answer in time");
  const auto ask_one = [&](size_t at) { return ask(nodes[at]); };
  co_await for_many_nodes(context, nodes.size(), ask_one);
  std::vector<std::string> reasons;
  for (const auto& entry : missing) reasons.push_back(entry.second);
  co_return reasons;
}

asio::awaitable<void> StatsPoll::ask(model::NodeId node) {
  const Result<std::string> body =
      co_await fetch_from_node(context, request, node, "GET", target, bytes_max);
  if (!body) {
    missing[node] = body.error().message;
    co_return;
  }
  try {
    add(parse_json(*body));
    missing.erase(node);
  } catch (const nlohmann::json::exception&) {
    missing[node] = about_polled_node(context, node, "its statistics are malformed");
  }
}

}  // namespace skep::api
