// Combines a task with its spec and networks for the API, and adds warnings, such as that another
// process on a node occupies one of the task's published ports.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/views/task_views.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/networks.hpp"
#include "core/scheduler/tunnels.hpp"
#include "core/store/volumes.hpp"
#include "daemon/agent/identity_text.hpp"

namespace skep::api {
namespace {

// The most nodes that a port conflict warning names. A port such as 22 may be in use on all nodes.
constexpr size_t kNamedNodesMax = 3;

// Formats node names as "a, b, c and 5 more".
std::string node_list(std::vector<std::string> names) {
  std::ranges::sort(names);
  const size_t named = std::min(names.size(), kNamedNodesMax);
  std::string text;
  for (size_t i = 0; i < named; ++i) text += (i == 0 ? "" : ", ") + names[i];
  if (named < names.size()) text += fmt::format(" and {} more", names.size() - named);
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

// If `task` replaces a task that ran on another node, appends a warning to `error` for each local
// volume that was left behind on that node.
void add_move_warnings(const store::View& store, const model::Task& task, std::string& error) {
  for (const store::Row<model::VolumeClaim>& claim : data::slot_claims(store, task)) {
    // If the old and the new node have the same host name, they are one machine that has rejoined
    // the cluster, and it probably still has the volume. Don't warn then. If the volume is missing
    // after all, the node itself reports that.
    const std::string hostname = data::place_of(store, *claim).hostname;
    if (claim->moved_task == task.id && claim->former_hostname != hostname)
      model::append_item(error, "; ", model::move_warning(*claim, hostname));
  }
}

// Says why a replica isn't replaced, if `task` or the one before it may still write to a share from a silent node.
std::string writer_warning(const store::View& store, const model::Task& task) {
  const store::Row<model::Task> writer = task.desired == model::TaskState::ready
                                             ? orchestrator::writer_before(store, task)
                                             : store.task(task.id);
  if (!writer || !store::is_silent(store, writer->node) ||
      !orchestrator::may_still_write(store, *writer))
    return "";
  return "waits until " + store.node(writer->node)->shown_name() +
         " is known to have stopped writing to " +
         orchestrator::share_written_alone(store, *writer) + "; see `skep status`";
}

}  // namespace

model::TaskState shown_desired_state(const store::View& store, const model::Task& task) {
  using model::TaskState;
  const bool runs_or_ran =
      task.desired == TaskState::running ||
      (task.desired == TaskState::shutdown && task.status.state == TaskState::complete);
  const auto spec = runs_or_ran ? store.spec_of(task) : nullptr;
  return spec && model::is_job(spec->mode) ? TaskState::complete : task.desired;
}

docker_json::TaskView TaskViews::of(const model::Task& task) {
  docker_json::TaskView view;
  view.task = task;
  view.task.desired = shown_desired_state(store_, task);
  // Compute the container id instead of trusting the worker's: scripts pass it to `docker exec`.
  if (auto& container = view.task.status.container)
    container->container_id = agent::container_id_of(task.id);
  if (task.slot.node) view.task.node = task.slot.node;  // also while it is pending
  if (const auto spec = store_.spec_of(task)) view.spec = spec->task;
  hidden_.hide(task.service, view.spec);
  for (const model::NetworkAddress& held : task.addresses) {
    if (const auto network = store_.network(held.network)) {
      view.attachments.push_back({*network, held.address});
    }
  }
  const bool serves = task.status.state == model::TaskState::running && task.wanted();
  const auto service = store_.service(task.service);
  if (service && service->job) {
    // JobIteration tells which run of a job the task belongs to. skep identifies a run by the
    // version of the service spec that started it. A task left over from an earlier run, which will
    // soon be removed, shows its own, lower spec version.
    view.job_iteration = std::min(task.spec_version, service->job->iteration);
  }
  if (task.ended()) view.task.status.host_ports.clear();  // also if the managers ended it
  view.error = task.status.error();
  if (serves && service && view.error.empty()) view.error = port_warning(task, *service);
  if (view.error.empty() && task.wanted() && !view.spec.container.mounts.empty())
    view.error = writer_warning(store_, task);
  if (!view.spec.container.mounts.empty()) add_move_warnings(store_, task, view.error);
  return view;
}

std::string TaskViews::port_warning(const model::Task& task, const model::Service& service) {
  for (const model::PortConfig& port : task.status.host_ports) {
    const auto node = store_.node(task.node);
    if (!node || std::ranges::count(node->description.ports_in_use, port.on_node()) == 0) continue;
    return "a process on the node has host-mode port " + model::port_text(port.on_node());
  }
  if (service.ports.empty()) return "";
  if (!warnings_) warnings_ = warnings_by_port(store_);
  for (const model::PortConfig& port : service.ports) {
    const auto found = warnings_->find({port.published, port.protocol});
    if (found != warnings_->end()) return found->second;
  }
  const auto node = store_.node(task.node);
  const std::string missing(node ? scheduler::missing_for_ingress(store_, *node) : "");
  return missing.empty() ? "" : "published ports don't reach this task: its node has no " + missing;
}

}  // namespace skep::api
