// Joins a task with the rows it refers to, and builds the warning about ports in use on hosts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/task_views.hpp"

#include <algorithm>
#include <vector>

namespace skep::api {
namespace {

// Keeps the message short when a port, such as SSH's, is in use across a whole fleet.
constexpr size_t kNamedNodesMax = 3;

// "a, b, c and 5 more".
std::string node_list(std::vector<std::string> names) {
  std::ranges::sort(names);
  const size_t named = std::min(names.size(), kNamedNodesMax);
  std::string text;
  for (size_t i = 0; i < named; ++i) text += (i == 0 ? "" : ", ") + names[i];
  if (named < names.size()) text += " and " + std::to_string(names.size() - named) + " more";
  return text;
}

std::map<model::Port, std::string> warnings_by_port(const store::View& store) {
  std::map<model::Port, std::vector<std::string>> holders;
  size_t live_nodes = 0;
  store.each_node([&](const store::Row<model::Node>& node) {
    if (node->status.state == model::NodeState::down) return;
    ++live_nodes;
    for (const model::Port port : node->description.ports_in_use) {
      holders[port].push_back(node->description.hostname);
    }
  });
  std::map<model::Port, std::string> warnings;
  for (const auto& [port, names] : holders) {
    warnings[port] =
        "port " + model::port_text(port) + " is in use on " + node_list(names) +
        (names.size() < live_nodes ? "; the other nodes serve it" : "; no node serves it");
  }
  return warnings;
}

}  // namespace

docker_json::TaskView TaskViews::of(const model::Task& task) {
  docker_json::TaskView view;
  view.task = task;
  if (const auto spec = store_.spec_of(task)) view.spec = spec->task;
  for (const model::NetworkAddress& held : task.addresses) {
    if (const auto network = store_.network(held.network)) {
      view.attachments.push_back({*network, held.address});
    }
  }
  const bool serves = task.status.state == model::TaskState::running && task.wanted();
  const auto service = store_.service(task.service);
  if (!serves || !service || service->ports.empty()) return view;
  if (task.status.error.empty()) view.task.status.error = port_warning(*service);
  return view;
}

std::string TaskViews::port_warning(const model::Service& service) {
  if (!warnings_) warnings_ = warnings_by_port(store_);
  for (const model::PortConfig& port : service.ports) {
    const auto found = warnings_->find({port.published, port.protocol});
    if (found != warnings_->end()) return found->second;
  }
  return "";
}

}  // namespace skep::api
