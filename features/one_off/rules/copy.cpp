// Copies a service's spec, takes out all by which others find or watch the service, and ties the copy to
// the node with its data.
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/rules/copy.hpp"

#include <algorithm>

#include "core/model/limits.hpp"
#include "core/model/stack.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/docker_paths.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/ties.hpp"
#include "core/rules/validate.hpp"
#include "core/scheduler/filters.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"

namespace skep::one_off {
namespace {

// The service labels that the copy keeps: those that grant privileges, and those that place it.
constexpr std::string_view kCopiedLabels[] = {
    model::kDeviceLabel,  model::kPrivilegedLabel, model::kPidLabel,
    model::kRouterLabel,  model::kApiLabel,        model::kNetworkOfLabel,
    model::kVolumesLabel, model::kGroupLabel,      model::kWrittenForLabel};

// Of the service's tasks that have a node and should run, that of the lowest slot; or null.
store::Row<model::Task> first_placed(const store::View& view, const model::Service& service) {
  for (std::optional<model::Slot> slot; (slot = view.next_slot(service.id, slot));) {
    for (const store::Row<model::Task>& task : view.tasks_of_slot(service.id, *slot)) {
      if (task->node && task->wanted() && !task->ended()) return task;
    }
  }
  return nullptr;
}

// The node on which the copy sees the service's files; null if any will do.
Result<store::Row<model::Node>> node_with_data(const store::View& view, const model::Task& first,
                                               const store::Row<model::Task>& placed) {
  if (const auto recorded = scheduler::volume_node_of(view, first)) {
    if (recorded->node && scheduler::takes_tasks(*recorded->node)) return recorded->node;
    return fail(ErrorKind::unavailable,
                "volume " + recorded->claim->volume + " is on " + recorded->claim->hostname +
                    ", and " + scheduler::obstacle_at(recorded->node, "it takes no tasks") +
                    "; bring that node back, or restore the volume on another");
  }
  const bool has_files =
      std::ranges::any_of(view.spec_of(first)->task.container.mounts,
                          [](const model::Mount& mount) { return !mount.source.empty(); });
  return placed && has_files ? view.node(placed->node) : nullptr;
}

void set_process(const Process& process, model::ContainerSpec& container) {
  if (!process.entrypoint.empty()) container.command = process.entrypoint;
  if (!process.entrypoint.empty() || !process.args.empty()) container.args = process.args;
  for (const std::string& variable : process.env) {
    const std::string name = variable.substr(0, variable.find('='));
    std::erase_if(container.env, [&](const std::string& old) {
      return old == name || old.starts_with(name + "=");
    });
    container.env.push_back(variable);
  }
  if (!process.user.empty()) container.user = process.user;
  if (!process.working_dir.empty()) container.working_dir = process.working_dir;
  container.tty = process.tty;
  container.stdin_open = process.has_input;
}

}  // namespace

Result<model::ServiceSpec> copy_for(const store::View& view, const model::Service& service,
                                    const Process& process, const std::string& suffix) {
  const store::Row<model::ServiceSpec> source = view.spec_of(service);
  const model::Task first = orchestrator::make_task(service, service.job ? 0 : 1, {}, {});
  const store::Row<model::Task> placed = first_placed(view, service);
  const auto is_written = [&](const model::Mount& mount) {
    return !mount.read_only && (store::may_be_local(view, mount) || model::is_data_bind(mount)) &&
           !(placed && model::is_unwritten(placed->status, mount.source));
  };
  if (process.args.empty() && process.entrypoint.empty() &&
      (placed || (source->settings.is_stopped &&
                  source->labels.at(std::string(model::kStoppedLabel)) != "0" && !service.job)) &&
      std::ranges::any_of(source->task.container.mounts, is_written))
    return fail(ErrorKind::conflict, service.name +
                                         " keeps data, and a second one would write to the same "
                                         "data when both run; name a command");
  SKEP_TRY_ASSIGN(const store::Row<model::Node> node, node_with_data(view, first, placed));

  model::ServiceSpec copy{
      .name = service.name.substr(0, model::kNameLengthMax - suffix.size()) + suffix,
      .labels = {{std::string(model::kAttendedLabel), service.name}},
      .task = source->task,
      .mode = model::Replicated{1},
      .owner = source->owner};
  for (const std::string_view name : kCopiedLabels) {
    if (const auto label = source->labels.find(std::string(name)); label != source->labels.end())
      copy.labels.insert(*label);
  }
  model::TaskSpec& task = copy.task;
  task.restart = model::RestartPolicy{.condition = model::RestartCondition::none};
  task.reservations.reset();  // the service's own task has the node's room already
  task.host_ports.clear();
  task.allowed_clients.clear();
  for (model::NetworkAttachment& attachment : task.networks) {
    attachment.aliases.clear();
    attachment.address = {};
    for (const auto option : {model::kAddressOption, model::kMacOption})
      attachment.options.erase(std::string(option));
  }
  if (node && !task.placement) task.placement.emplace();
  if (node) task.placement->constraints.push_back("node.id==" + node->id.str());
  model::ContainerSpec& container = task.container;
  set_process(process, container);
  container.hostname.clear();
  container.labels.clear();  // a proxy would send it requests
  container.health_check = model::HealthCheck{.test = {"NONE"}};
  for (model::Mount& mount : container.mounts) {  // a template may have the service's name
    const std::string name = model::mount_text(mount.source, first, *source, nullptr);
    if (!name.empty()) mount.source = name;
  }
  return copy;
}

}  // namespace skep::one_off
