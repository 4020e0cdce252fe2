// Room is counted with the scheduler's own filters, by giving each task to the first node that passes them.
// SPDX-License-Identifier: Apache-2.0
#include "features/survival/rules/losses.hpp"

#include <algorithm>

#include "core/data/fences.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/scheduler/volume_nodes.hpp"

namespace skep::survival {
namespace {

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

  // Returns why no node takes the task, or "".
  std::string place(const model::Task& task) {
    const store::Row<model::ServiceSpec> spec = view_.spec_of(task);
    const scheduler::Demand demand =
        scheduler::demand_of(view_, *spec, {task.service, task.spec_version});
    scheduler::Refusals refusals;
    const auto takes = [&](const model::Node& node) {
      if (node.id == lost_ || !refusals.passes(demand, {load_of(node.id)})) return false;
      load_of(node.id).add(view_, task);
      return true;
    };
    return view_.first<model::Node>(takes) ? ""
                                           : "no other node could run it: " + refusals.reasons();
  }

 private:
  scheduler::NodeLoad& load_of(model::NodeId node) {
    const auto [one, is_new] = loads_.try_emplace(node);
    scheduler::NodeLoad& load = one->second;
    if (!is_new) return load;
    load.node = view_.node(node);
    view_.each_task_of_node(node,
                            [&](const store::Row<model::Task>& task) { load.add(view_, *task); });
    return load;
  }

  const store::View& view_;
  const model::NodeId lost_;
  std::map<model::NodeId, scheduler::NodeLoad> loads_;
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

bool has_spare_node(const store::View& view, const model::FloatingAddress& address,
                    model::NodeId lost) {
  if (address.spec.kind == model::AddressSpec::Kind::dns) return address.targets.size() > 1;
  const auto constraints = model::parse_constraints(address.spec.constraints);
  return constraints && view.first<model::Node>([&](const model::Node& other) {
    return other.id != lost && other.is_ready() && !other.is_drained() &&
           model::matches_all(*constraints, other);
  });
}

}  // namespace

Losses losses_of(const store::View& view, const model::Node& node) {
  const std::string leaderless =
      data::quorum_outlives(view, node.id)
          ? ""
          : "no leader could be elected; have three managers that are up";
  Losses losses;
  Room room(view, node.id);
  for (const store::Row<model::Task>& task : last_tasks_on(view, node.id)) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*view.service(task->service));
    std::string why = leaderless;
    if (why.empty() && spec->task.restart &&
        spec->task.restart->condition == model::RestartCondition::none)
      why = "its restart condition is none; choose another";
    if (why.empty()) why = data_obstacle(view, *task, *spec);
    if (why.empty()) why = room.place(*task);
    if (why.empty() && !spec->task.host_ports.empty())
      why = "its port in host mode would be on another node; publish it in ingress mode";
    if (!why.empty()) losses[why].insert(task->service_name);
  }
  for (const model::FloatingAddress& address : view.cluster()->addresses) {
    if (std::ranges::count(address.targets, node.id, &model::AddressTarget::node) == 0) continue;
    const std::string why = !leaderless.empty() || has_spare_node(view, address, node.id)
                                ? leaderless
                                : "no other node can have it; add one that can";
    if (!why.empty()) losses[why].insert("address " + address.spec.name);
  }
  return losses;
}

}  // namespace skep::survival
