// Targets come from the services' present specs, so a new label also counts for a volume that
// exists already, and restarts no task.
// SPDX-License-Identifier: Apache-2.0
#include "core/backup/backups.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "core/store/volumes.hpp"

namespace skep::backup {
namespace {

constexpr std::chrono::hours kOverdueAfter{1};
constexpr size_t kReadersMax = 100;  // a backup asks them one by one

// By name and, for a local volume, by node.
using Targets = std::map<std::pair<std::string, model::NodeId>, Target>;

// Raises the target's method to `method`, if that is stronger.
void ask_for(Target& target, const std::string& method) {
  const auto rank = [](const std::string& name) {
    return std::ranges::find(model::kBackupMethods, name);
  };
  if (target.method.empty() || (!method.empty() && rank(method) > rank(target.method)))
    target.method = method;
}

bool asks_for_backup(const model::ServiceSpec& spec) {
  const auto label = spec.labels.find(std::string(model::kBackupLabel));
  return label != spec.labels.end() && label->second != "off";
}

// How a service relates to its volumes on a node. Unless that is `current`, only local volumes
// count. Their targets have no replicas, and need not exist.
enum class Use : uint8_t {
  current,  // a replica has them, or waits for them
  idle,     // a global service would run there, but the node is drained, for example
  former,   // the service may have run there, before a constraint or its scale was changed
};

// Adds the data of `task`, whose service now has `spec`. If `only` is given, adds only that volume.
void add_targets(Targets& all, const store::View& view, const model::Task& task,
                 const model::ServiceSpec& spec, const std::string& only = "",
                 Use use = Use::current) {
  const bool is_idle = use != Use::current;
  const auto add = [&](const std::string& name, bool may_be_local, std::string label) {
    if (name.empty() || (!only.empty() && name != only)) return;
    if (label.empty()) label = model::label_value(spec.labels, model::kBackupLabel);
    const bool of_cluster = store::volume_named(view, name) != nullptr;
    const bool is_local = may_be_local && !of_cluster && task.node;
    if (is_idle && (!is_local || model::names_a_bind(name))) return;
    if (use == Use::former) {
      // On that node, the name may mean somebody else's volume.
      const auto known = all.find({name, task.node});
      if (label.empty() || label == "off" ||
          (known != all.end() && !known->second.replicas.empty()))
        return;
    }
    Target& target = all[{name, is_local ? task.node : model::NodeId()}];
    target.name = name;
    target.is_local = is_local;
    if (!of_cluster && task.node) target.node = task.node;
    target.services.insert(spec.name);
    if (task.node && !is_idle)
      target.replicas.insert(spec.name + "." + std::to_string(task.slot.number) + "." +
                             task.node.str());
    if (target.stack.empty()) target.stack = model::label_value(spec.labels, model::kStackLabel);
    if (!label.starts_with(model::kBackupCommandPrefix)) return ask_for(target, label);
    ask_for(target, "live");
    if (!task.id || task.ended()) return;
    target.is_starting |= task.status.state < model::TaskState::running;
    // The role deploy may have written the command, and mustn't reach an older task's privileges.
    if (model::host_access(*view.spec_of(task)).empty() || !model::host_access(spec).empty())
      target.commands[task.id] = label.substr(model::kBackupCommandPrefix.size());
    else
      ask_for(target, "pause");
  };
  const store::Row<model::Node> node = view.node(task.node);
  // data_binds() has only the binds that tie a task to its node, but no other is saved either.
  const bool wants_backups = asks_for_backup(spec) || !view.cluster()->backups.location.empty();
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (mount.type == model::MountType::bind && !mount.read_only && wants_backups &&
        model::is_data_path(mount.source))
      add(mount.source, /*may_be_local=*/true, "");
    if (!mount.is_volume() || mount.source.starts_with("group:")) continue;
    add(model::mount_text(mount.source, task, spec, node.get()), model::may_be_local(mount),
        mount.volume ? model::label_value(mount.volume->labels, model::kBackupLabel) : "");
  }
  for (const model::TaskVolume& one : task.volumes) {
    if (!all.contains({one.name, model::NodeId()})) add(one.name, /*may_be_local=*/false, "");
  }
  for (const auto& names :
       {model::anonymous_volumes_among(task, spec, task.status.anonymous_volumes),
        model::data_binds(spec.task, spec.labels)}) {
    for (const std::string& name : names) add(name, /*may_be_local=*/true, "");
  }
}

// Adds the local volumes that no claim records, and that `service` may have on nodes where it has no
// task now. Those are a global service's or job's, and those that are named after their node.
void add_idle_targets(Targets& all, const store::View& view, const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  model::Task idle;
  idle.service = service.id;
  idle.service_name = service.name;
  const bool is_global = std::holds_alternative<model::Global>(spec->mode);
  const bool is_pinned = is_global || std::holds_alternative<model::GlobalJob>(spec->mode);
  if (!is_pinned && !model::has_volume_named_by_node(idle, *spec)) return;
  std::set<model::NodeId> busy;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    if (task->wanted()) busy.insert(task->node);
    if (!task->status.anonymous_volumes.empty()) idle.status = task->status;
  });
  view.each_node([&](const store::Row<model::Node>& node) {
    if (busy.contains(node->id) || node->has_left()) return;
    idle.node = idle.slot.node = node->id;
    const Use use =
        is_global && model::satisfies_constraints(*node, spec->task) ? Use::idle : Use::former;
    if (is_pinned) return add_targets(all, view, idle, *spec, "", use);
    for (const model::Mount& mount : spec->task.container.mounts) {
      const std::string name = model::mount_text(mount.source, idle, *spec, node.get());
      if (!name.empty() && model::mount_text(mount.source, idle, *spec, nullptr).empty())
        add_targets(all, view, idle, *spec, name, use);
    }
  });
}

// Adds the shares and cluster volumes of `service`, which can be read without a task. Of the names
// that depend on the slot, only the first replica's is known.
void add_shared_targets(Targets& all, const store::View& view, const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  model::Task first;
  first.service = service.id;
  first.service_name = service.name;
  first.slot.number = service.job ? 0 : 1;
  const auto expand = [&](const std::string& text) {
    return model::mount_text(text, first, *spec, nullptr);
  };
  const bool has_slots = !std::holds_alternative<model::Global>(spec->mode) &&
                         !std::holds_alternative<model::GlobalJob>(spec->mode);
  for (const model::Mount& mount : spec->task.container.mounts) {
    const std::string name = has_slots ? expand(mount.source) : mount.source;
    const bool is_shared = mount.type == model::MountType::volume && !model::may_be_local(mount);
    if (name.empty() || (!is_shared && !store::volume_named(view, name))) continue;
    add_targets(all, view, first, *spec, name);
    const auto added = all.find({name, model::NodeId()});
    if (!is_shared || added == all.end()) continue;
    added->second.driver = mount.volume->driver;
    for (auto& option : added->second.driver->options) option.second = expand(option.second);
  }
}

// Adds the volume that `claim` records. Requires: its service exists.
void add_claimed_target(Targets& all, const store::View& view, const model::VolumeClaim& claim,
                        Use use) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  model::Task task;
  task.service = service->id;
  task.service_name = service->name;
  task.slot.number = claim.slot;
  task.node = claim.node;
  task.status.anonymous_volumes = {claim.volume};
  add_targets(all, view, task, *view.spec_of(*service), claim.volume, use);
}

}  // namespace

std::vector<Target> targets(const store::View& view) {
  Targets all;
  std::map<std::string, std::set<uint64_t>> slots;  // that have a task, by service with data
  view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    if (model::is_system_name(service->name) ||
        (spec->task.container.mounts.empty() && !model::keeps_anonymous_volumes(spec->labels)))
      return;
    std::set<uint64_t>& used = slots[service->name];
    view.each_task_of_service(service->id, [&](const store::Row<model::Task>& task) {
      if (!task->wanted() && !(service->job && view.node(task->node))) return;
      used.insert(task->slot.number);
      if (task->node) add_targets(all, view, *task, *spec);
    });
    add_shared_targets(all, view, *service);
  });
  // The claims have the data of replicas that wait for their node, and of services without tasks.
  std::vector<store::Row<model::VolumeClaim>> scaled_away;
  view.each<model::VolumeClaim>([&](const store::Row<model::VolumeClaim>& claim) {
    const auto used = slots.find(claim->service);
    if (used == slots.end() || !claim->node) return;
    if (used->second.empty() || used->second.contains(claim->slot))
      return add_claimed_target(all, view, *claim, Use::current);
    const store::Row<model::Node> node = view.node(claim->node);
    if (node && !node->has_left()) scaled_away.push_back(claim);
  });
  for (const auto& claim : scaled_away) add_claimed_target(all, view, *claim, Use::former);
  for (const auto& one : slots) add_idle_targets(all, view, *view.service_by_name(one.first));
  // A share that was created by hand looks local in a mount, but has no claim.
  for (const auto& [service, used] : slots) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*view.service_by_name(service));
    for (const std::string& name : model::shareable_volumes(*spec)) {
      const auto next = all.lower_bound({name, model::NodeId()});
      if (next == all.end() || next->second.name != name || !next->second.node)
        add_targets(all, view, model::Task(), *spec, name);
    }
  }
  view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    Target& target = all[{volume->spec.name, model::NodeId()}];
    target.name = volume->spec.name;
    target.is_local = false;
    if (target.method.empty())
      target.method = model::label_value(volume->spec.labels, model::kBackupLabel);
  });
  std::vector<Target> list;
  for (auto& one : all) list.push_back(std::move(one.second));
  return list;
}

std::vector<store::Row<model::Node>> readers_of(const store::View& view, const Target& target) {
  std::vector<store::Row<model::Node>> nodes;
  view.each_node([&](const store::Row<model::Node>& node) {
    const auto may_run = [&](const std::string& name) {
      return model::satisfies_constraints(*node, view.spec_of(*view.service_by_name(name))->task);
    };
    if (node->is_ready() && std::ranges::any_of(target.services, may_run)) nodes.push_back(node);
  });
  std::ranges::stable_sort(nodes, {}, [](const auto& node) { return node->spec.availability; });
  nodes.resize(std::min(nodes.size(), kReadersMax));
  return nodes;
}

std::set<std::string> uncovered(const store::View& view) {
  const model::Backups& backups = view.cluster()->backups;
  const std::set<std::string> labelled(backups.labelled.begin(), backups.labelled.end());
  std::set<std::string> names, with_data;
  for (const Target& target : targets(view)) {
    with_data.insert(target.services.begin(), target.services.end());
    if (target.method == "off") continue;
    const bool is_chosen = !target.method.empty() || labelled.contains(target.name);
    if (backups.location.empty() ? is_chosen : !is_chosen || model::names_a_bind(target.name))
      names.insert(target.name);
  }
  // The label saves nothing if the data is in the container, or in a volume that ends with it.
  const auto is_named = [](const model::Mount& one) {
    return one.is_volume() && !one.source.empty();
  };
  view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    if (asks_for_backup(*spec) && !with_data.contains(service->name) &&
        std::ranges::none_of(spec->task.container.mounts, is_named))
      names.insert("service " + service->name + " (it has no named volume)");
  });
  return names;
}

Status validate(const model::Backups& backups) {
  const std::string& location = backups.location;
  if (!location.starts_with('/') && !location.starts_with("sftp:") &&
      (!location.starts_with("s3:") || location.find('@') != std::string::npos)) {
    return fail(ErrorKind::invalid,
                "name a repository as s3:HOST/BUCKET, as sftp:USER@HOST:/FOLDER, or as the "
                "absolute path of a folder on the manager");
  }
  for (const std::string& rule : model::split(backups.keep, ',')) {
    const std::vector<std::string> parts = model::split(rule, '=');
    if (parts.size() != 2 || !model::is_alphanumeric(parts[0]) ||
        !model::is_among(parts[0], "last hourly daily weekly monthly yearly") ||
        parts[1].starts_with('0') || !model::parse_number<uint16_t>(parts[1])) {
      return fail(ErrorKind::invalid, "can't keep '" + rule +
                                          "': expected last, hourly, daily, weekly, monthly or "
                                          "yearly with a count above 0, as in daily=7,weekly=4");
    }
  }
  return {};
}

Status replace(store::Draft& draft, model::Backups backups) {
  model::Cluster cluster = *draft.cluster();
  if (backups.revision++ != cluster.backups.revision)
    return fail(ErrorKind::conflict, "the state of the backups has changed meanwhile; try again");
  cluster.backups = std::move(backups);
  draft.put(std::move(cluster));
  return {};
}

model::Backups advance(const store::View& view, const Observer& observer) {
  model::Backups next = view.cluster()->backups;
  if (next.running_on) {
    const store::Row<model::Node> node = view.node(next.running_on);
    const bool is_lost = !node || !node->manager || node->is_down();
    if (next.running_on == observer.self || (is_lost && observer.self == observer.leader)) {
      next.running_on = {};
      next.failure = "its manager stopped or was cut off; `skep backup run` repeats it";
    }
    return next;
  }
  const model::NodeId maker = next.folder_node ? next.folder_node : observer.leader;
  if (next.location.empty() || maker != observer.self) return next;
  const Result<model::Schedule> schedule = model::parse_schedule(next.schedule);
  const Result<model::TimeZone> zone =
      schedule.and_then([&](const model::Schedule& one) { return observer.find_zone(one.zone); });
  if (!zone) {
    next.failure = zone.error().message;
  } else if (advance_schedule(next.times, *schedule, *zone, observer.now, model::LastRun::ended)) {
    next.running_on = observer.self;
  }
  return next;
}

std::string why_overdue(const model::Backups& backups, model::WallTime now) {
  if (!backups.times.next || now - backups.times.next <= kOverdueAfter) return "";
  if (backups.running_on) return "the one before it is still running";
  if (!backups.folder_node) return "the leader hasn't started it";
  return "the repository is a folder on node " + backups.folder_node.str() +
         ", which must be a running manager";
}

}  // namespace skep::backup
