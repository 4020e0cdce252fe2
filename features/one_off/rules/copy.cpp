// Copies a service's spec, takes out all by which others find or watch the service, and ties the copy to
// its data: by claims where there are any, because those follow a move, and otherwise by a constraint.
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/rules/copy.hpp"

#include <algorithm>

#include "core/data/where.hpp"
#include "core/model/limits.hpp"
#include "core/model/stack.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/requests/feature_level.hpp"
#include "core/rules/docker_paths.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/ties.hpp"
#include "core/rules/validate.hpp"
#include "core/scheduler/filters.hpp"
#include "core/scheduler/volume_nodes.hpp"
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
  size_t reads = 0;
  const std::optional<scheduler::VolumeNode> recorded =
      placed && placed->slot.number <= 1 ? scheduler::volume_node_of(view, first)
                                         : scheduler::sought_node_of(view, first, {}, reads);
  if (recorded && recorded->is_split())
    return fail(ErrorKind::unavailable,
                "its service is " + scheduler::wait_reason(view, *recorded, ""));
  if (recorded) {
    // Only a claim makes a task wait until an heir shows that it has the data, and the copy gets none on a bind.
    const store::Row<model::Node> node = model::names_a_bind(recorded->data->name)
                                             ? view.node(recorded->data->node)
                                             : recorded->node;
    if (node && scheduler::takes_tasks(*node)) return node;
    return fail(ErrorKind::unavailable,
                "volume " + recorded->data->name + " is on " + recorded->data->hostname + ", and " +
                    scheduler::obstacle_at(node, "it takes no tasks") +
                    "; bring that node back, or restore the volume on another");
  }
  const bool has_files =
      std::ranges::any_of(view.spec_of(first)->task.container.mounts,
                          [](const model::Mount& mount) { return !mount.source.empty(); });
  return placed && has_files ? view.node(placed->node) : nullptr;
}

// A template may have the service's name or its slot, which the copy doesn't have. A global service's slot is a node.
Status expand_sources(const store::View& view, const model::Task& first,
                      const store::Row<model::Task>& placed, std::vector<model::Mount>& mounts) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(first);
  model::Task second = first;
  ++second.slot.number;
  for (model::Mount& mount : mounts) {
    std::string name = model::mount_text(mount.source, first, *spec, nullptr);
    if (model::is_global(spec->mode) &&
        name != model::mount_text(mount.source, second, *spec, nullptr)) {
      if (!placed)
        return fail(ErrorKind::unavailable,
                    spec->name + " has its own " + mount.source +
                        " on each node, and runs on none; try again when it has a task");
      name = model::mount_text(mount.source, *placed, *spec, view.node(placed->node).get());
    }
    if (!name.empty()) mount.source = name;
  }
  return {};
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
    return !mount.read_only && (data::may_be_local(view, mount) || model::is_data_bind(mount)) &&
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
  model::ContainerSpec& container = task.container;
  set_process(process, container);
  container.hostname.clear();
  container.labels.clear();  // a proxy would send it requests
  container.health_check = model::HealthCheck{.test = {"NONE"}};
  SKEP_TRY(expand_sources(view, first, placed, container.mounts));
  if (model::label_value(copy.labels, model::kVolumesLabel) == "move")
    copy.labels.erase(std::string(model::kVolumesLabel));
  if (!claims_for(view, service, copy).empty()) {
    SKEP_TRY(requests::needs_level(view, model::FeatureLevel::data_ids,
                                   "a command on a service's data"));
  } else if (node) {
    if (!task.placement) task.placement.emplace();
    task.placement->constraints.push_back("node.id==" + node->id.str());
  }
  return copy;
}

std::vector<data::ClaimRow> claims_for(const store::View& view, const model::Service& service,
                                       const model::ServiceSpec& copy) {
  const std::vector<std::string> names = model::shareable_volumes(copy);
  std::vector<data::ClaimRow> claims =
      data::slot_claims(view, orchestrator::make_task(service, service.job ? 0 : 1, {}, {}));
  std::erase_if(claims,
                [&](const auto& claim) { return std::ranges::count(names, claim->volume) == 0; });
  return claims;
}

}  // namespace skep::one_off
