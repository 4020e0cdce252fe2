// Room is counted as the scheduler would use it: all of the node's tasks move, those without data first, each to the
// emptiest node that passes the scheduler's filters. A replica with a standby can only go to its copy.
// SPDX-License-Identifier: Apache-2.0
#include "features/survival/rules/losses.hpp"

#include <algorithm>

#include "core/data/bound_paths.hpp"
#include "core/data/fences.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/scheduler/volume_nodes.hpp"

namespace skep::survival {
namespace {

// How many nodes are compared for a task. To compare all would read each task of a large cluster once for each node.
constexpr size_t kRankedMax = 8;

bool reserves(const model::ServiceSpec& spec) {
  return spec.task.reservations.value_or(model::Resources()) != model::Resources();
}

// The node that has the standby copy of the task's data; none if it has no such data.
model::NodeId standby_node(const store::View& view, const model::Task& task) {
  const std::optional<scheduler::VolumeNode> tie = scheduler::volume_node_of(view, task);
  if (!tie || tie->policy != model::VolumePolicy::pin) return {};
  const auto copy = std::ranges::find(tie->data->copies, model::DataCopy::State::standby,
                                      &model::DataCopy::state);
  return copy == tie->data->copies.end() ? model::NodeId() : copy->node;
}

bool serves(const model::Task& task) {
  return task.wanted() && task.status.state == model::TaskState::running;
}

// Why the task's data keeps it from another node, or "".
std::string data_obstacle(const store::View& view, const model::Task& task,
                          const model::ServiceSpec& spec) {
  const std::optional<scheduler::VolumeNode> tie = scheduler::volume_node_of(view, task);
  if (!tie || tie->policy != model::VolumePolicy::pin) {
    const data::FenceRow fence = data::fence_on(view, task.node, task.id.str());
    const std::string why =
        orchestrator::may_still_write(view, task) ? data::why_unarmed(view, task.node, fence) : "";
    return why.empty() ? "" : "nobody could tell that it has stopped writing to its share: " + why;
  }
  if (data::is_armed(data::fence_on(view, task.node, tie->data->name))) return "";
  if (model::names_a_bind(tie->data->name))
    return "its bind mount is there; make that a volume with a standby";
  const auto is_share = [&](const model::Mount& mount) {
    return data::writes_to_share(view, task, mount, mount.source);
  };
  if (std::ranges::any_of(spec.task.container.mounts, is_share))
    return "it writes both there and to a share; keep its data in only one of the two";
  if (spec.labels.contains("skep.standby.promote-after"))
    return "its promotion isn't armed; see `skep standby ls`";
  return std::ranges::count(tie->data->copies, model::DataCopy::State::standby,
                            &model::DataCopy::state) > 0
             ? "its copy waits for a person; add the label skep.standby.promote-after=1m"
             : "its data is only there; add the labels skep.standby=10s and "
               "skep.standby.promote-after=1m";
}

// The other nodes, with the tasks that they have taken so far.
class Room {
 public:
  Room(const store::View& view, model::NodeId lost) : view_(view), lost_(lost) {}

  // Returns why no node takes the task, or "". `only`, if set, is the one node that it may go to.
  std::string place(const model::Task& task, model::NodeId only) {
    const store::Row<model::ServiceSpec> spec = view_.spec_of(task);
    const scheduler::Demand demand =
        scheduler::demand_of(view_, *spec, {task.service, task.spec_version});
    scheduler::Refusals refusals;
    std::set<std::tuple<size_t, size_t, model::NodeId>> ranked;
    view_.first<model::Node>([&](const model::Node& node) {
      if (node.id == lost_ || (only && node.id != only)) return false;
      const scheduler::NodeLoad& load = load_of(node.id);
      const size_t copies = copies_[{node.id, task.service}];
      if (refusals.passes(demand, {load, copies}))
        ranked.emplace(copies, load.active_tasks, node.id);
      return ranked.size() == (reserves(*spec) ? kRankedMax : 1);
    });
    if (ranked.empty())
      return (only ? "the node with its copy couldn't run it: " : "no other node could run it: ") +
             refusals.reasons();
    add(std::get<model::NodeId>(*ranked.begin()), task);
    return "";
  }

 private:
  void add(model::NodeId node, const model::Task& task) {
    loads_[node].add(view_, task);
    copies_[{node, task.service}] += scheduler::is_active(task);
  }

  const scheduler::NodeLoad& load_of(model::NodeId node) {
    const auto [one, is_new] = loads_.try_emplace(node);
    if (!is_new) return one->second;
    one->second.node = view_.node(node);
    view_.each_task_of_node(node, [&](const store::Row<model::Task>& task) { add(node, *task); });
    return one->second;
  }

  const store::View& view_;
  const model::NodeId lost_;
  std::map<model::NodeId, scheduler::NodeLoad> loads_;
  std::map<std::pair<model::NodeId, model::ServiceId>, size_t> copies_;
};

// One task of each service that runs nowhere else.
std::vector<store::Row<model::Task>> last_tasks_on(const store::View& view, model::NodeId node) {
  std::set<model::ServiceId> seen;
  std::vector<store::Row<model::Task>> last;
  view.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    const store::Row<model::Service> service = view.service(task->service);
    if (!serves(*task) || !service || service->job || !seen.insert(task->service).second) return;
    bool runs_elsewhere = false;
    for (auto slot = view.next_slot(service->id, {}); slot && !runs_elsewhere;
         slot = view.next_slot(service->id, slot)) {
      view.each_task_of_slot(service->id, *slot, [&](const store::Row<model::Task>& other) {
        runs_elsewhere |= other->node != node && serves(*other) && view.node(other->node) &&
                          view.node(other->node)->is_ready();
      });
    }
    if (!runs_elsewhere) last.push_back(task);
  });
  return last;
}

// Why the task wouldn't serve on another node, or "". If it would run there, it takes its room.
std::string why_down(const store::View& view, const model::Task& task, Room& room,
                     model::WallTime now) {
  const store::Row<model::Service> service = view.service(task.service);
  const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : view.spec_of(task);
  const model::NodeId standby = standby_node(view, task);
  if (spec->task.restart && spec->task.restart->condition == model::RestartCondition::none)
    return "its restart condition is none; choose another";
  if (!standby && !orchestrator::may_restart(view, task, now))
    return "it has used up its restart attempts; raise them, or give them a window";
  std::string why = data_obstacle(view, task, *spec);
  if (why.empty()) why = room.place(task, standby);
  if (why.empty() && !spec->task.host_ports.empty())
    return "its port in host mode would be on another node; publish it in ingress mode";
  return why;
}

// Leaves out what every machine has, such as /etc/localtime, and a folder for writing that a node would create.
std::set<std::string> unchecked_paths(const model::ServiceSpec& spec) {
  std::set<std::string> paths;
  for (const model::Mount& mount : spec.task.container.mounts) {
    const bool is_created = mount.bind && mount.bind->create_mountpoint && !mount.read_only;
    if (mount.type == model::MountType::bind && !is_created &&
        !model::is_machine_path(mount.source))
      paths.insert(model::clean_path(mount.source));
  }
  for (const std::string& checked : data::read_paths(spec)) paths.erase(checked);
  return paths;
}

bool has_spare_node(const store::View& view, const model::FloatingAddress& address,
                    model::NodeId lost) {
  if (address.spec.kind == model::AddressSpec::Kind::dns) return address.targets.size() > 1;
  const auto constraints = model::parse_constraints(address.spec.constraints);
  return constraints && view.first<model::Node>([&](const model::Node& other) {
    return other.id != lost && other.is_ready() && !other.is_drained() &&
           std::ranges::count(address.unable, other.id) == 0 &&
           model::matches_all(*constraints, other);
  });
}

}  // namespace

Losses losses_of(const store::View& view, const model::Node& node, model::WallTime now,
                 std::set<std::string>& assumed) {
  const std::string leaderless =
      data::quorum_outlives(view, node.id)
          ? ""
          : "no leader could be elected; have three managers that are up";
  Losses losses;
  Room room(view, node.id);
  const std::vector<store::Row<model::Task>> last = last_tasks_on(view, node.id);
  std::vector<store::Row<model::Task>> moving = last;
  std::set<model::TaskId> are_last;
  for (const store::Row<model::Task>& task : last) are_last.insert(task->id);
  view.each_task_of_node(node.id, [&](const store::Row<model::Task>& task) {
    if (!last.empty() && serves(*task) && !task->slot.node && !are_last.contains(task->id) &&
        reserves(*view.spec_of(*task)))
      moving.push_back(task);
  });
  // A task with data leaves later, so it gets what room is left.
  std::ranges::stable_partition(moving, [&](const store::Row<model::Task>& task) {
    return view.spec_of(*task)->task.container.mounts.empty();
  });
  for (const store::Row<model::Task>& task : moving) {
    const std::string why = leaderless.empty() ? why_down(view, *task, room, now) : leaderless;
    if (!why.empty() && are_last.contains(task->id)) losses[why].insert(task->service_name);
    if (why.empty() && are_last.contains(task->id))
      assumed.merge(unchecked_paths(*view.spec_of(*task)));
  }
  for (const model::FloatingAddress& address : view.cluster()->addresses) {
    if (std::ranges::count(address.targets, node.id, &model::AddressTarget::node) == 0) continue;
    std::string why = leaderless;
    if (why.empty() && address.failures > 0) why = "its job fails; see `skep address ls`";
    if (why.empty() && !has_spare_node(view, address, node.id))
      why = "no other node can have it; add one that can";
    if (!why.empty()) losses[why].insert("address " + address.spec.name);
  }
  return losses;
}

}  // namespace skep::survival
