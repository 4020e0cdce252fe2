// The planner module that assigns pending tasks to nodes.
//
// Tasks with the same service and spec are placed as a group (core/scheduler/scheduler.hpp). A
// group that fits on no node must not slow down other work, so its retries are cheap. When a task
// ends, only that task's node is tested. When a node changes, the retry stops as soon as no node
// has room; only the group's first hundred tasks then get an updated error message.
// These groups of tasks have nothing to do with placement groups, which consist of services.
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/data/where.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/planner/module.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/networks.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

// If a group of pending tasks found no room last time, a retry starts with only this many of them.
// They are tried even if there is still no room, to keep their error messages up to date.
constexpr size_t kTasksRetriedMin = 100;
// When tasks wait for room, only the nodes that have since gained capacity are checked. If more
// than this many have, that saves nothing, and the tasks are retried on all nodes.
constexpr size_t kFreedNodesMax = 64;
// Tasks that wait for a node are grouped by spec. With more groups than this, repeated attempts to
// place them get a lower priority, so that they don't delay new tasks.
constexpr size_t kUrgentRetriesMax = 16;

// Whether the task is ready to be placed. It needs its IP addresses first; until it has them,
// addresses.cpp sets its error message.
bool waits_for_a_node(const store::View& view, const store::Row<Task>& task) {
  return task && !task->node && task->status.state <= TaskState::pending && task->wanted() &&
         model::has_addresses_for(*task, view.spec_of(*task)->task);
}

// Whether this change may have freed capacity on the task's node.
bool frees_room(const Task& before, const store::Row<Task>& after) {
  if (!before.node) return before.resumes_on && (!after || after->node || !after->wanted());
  const bool newly_unwanted = after && !after->wanted() && after->desired != before.desired;
  return !after || after->ended() || newly_unwanted ||
         (after->stops_for.successor && !before.stops_for.successor);
}

// Returns the tasks of `batch` that may be assigned to nodes now. A task that waits for a service
// that it depends on is left out, and gets a condition that says so. A task that an update is
// about to switch to a newer spec is left out too. Placing it now would start its old spec, which
// may never have been allowed to start.
std::vector<store::Row<Task>> free_to_place(store::Draft& draft, const model::Service& service,
                                            const store::TasksBySlot& batch) {
  update::Match match(draft, service);
  std::vector<store::Row<Task>> tasks;
  for (const auto& [slot, id] : batch) {
    store::Row<Task> task = draft.task(id);
    if (task->node || !model::of_current_run(service, *task)) continue;
    if (orchestrator::is_blocked(service, *task)) {
      Task blocked = *task;
      blocked.status.conditions = {
          {{model::ConditionKind::awaits_dependency, model::wait_message(*service.wait)}}};
      draft.put(std::move(blocked));
    } else if (!orchestrator::may_adopt_spec(service, *task) || !match.outdated(*task)) {
      // The check is here because every task is placed before it starts, and has its final spec by then.
      if (const store::Row<Task> writer = orchestrator::writer_before(draft, *task);
          writer && task->desired == model::TaskState::running) {
        Task held = *task;
        orchestrator::wait_for(&held, *writer, task->status.applied_at);
        draft.put(std::move(held));
      }
      tasks.push_back(draft.task(id));
    }
  }
  return tasks;
}

// Whether the service may be in a placement group, so that a change to it concerns other services.
bool may_be_grouped(const store::View& view, const store::Row<model::Service>& service) {
  const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : nullptr;
  return spec && scheduler::has_ties(view, *spec);
}

class Placement final : public Module {
 public:
  std::string_view name() const override { return "placement"; }
  std::optional<model::WallTime> next_deadline() const override { return retry_at_; }

  void load_task(const store::View& view, const store::Row<Task>& task) override {
    on_task(view, {nullptr, task});
  }

  void on_task(const store::View& view, const Change<Task>& change) override {
    if (!counted_.empty() && counted_.front() == change.after) {
      counted_.pop_front();
    } else {
      indexes_.loads.on_task(view, change);
    }
    // If the task's local volumes have changed, its placement group may be free to leave its node.
    const auto& [before, after] = change;
    if (!retry_all_ && before && after &&
        (before->spec_version != after->spec_version ||
         before->status.nonlocal_volumes != after->status.nonlocal_volumes ||
         before->status.unwritten_folders != after->status.unwritten_folders))
      retry_all_ = may_be_grouped(view, view.service(after->service));
    follow_task(view, change);
    follow_leaving(change);
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (!before || !after || before->spec_version != after->spec_version)
      retry_all_ |= may_be_grouped(view, before) || may_be_grouped(view, after);
    if (!before || !after) return;
    // If the service has stopped publishing ports, retry placing the pending tasks: its tasks can
    // now also run on nodes that have no load balancer.
    retry_all_ |= !before->ports.empty() && after->ports.empty();
    // Try to place the service's pending tasks again after any change of its spec. Even a label or
    // the replica count can decide whether a task must keep waiting for the node that has its local
    // volumes.
    if (before->spec_version == after->spec_version && before->wait == after->wait) return;
    for (auto group = groups_.lower_bound({after->id, 0});
         group != groups_.end() && group->first.service == after->id; ++group) {
      group->second.full = false;
      retry(group->first, group->second);
    }
  }

  void on_claim(const store::View& view, const Change<model::VolumeClaim>& change) override {
    retry_all_ = retry_all_ || change.before ||
                 may_be_grouped(view, view.service_by_name(change.row().service));
  }

  void on_operation(const store::View&, const Change<model::Operation>& change) override {
    const auto& [before, after] = change;
    retry_all_ |= !after || (before && before->excludes_tasks() && !after->excludes_tasks());
  }

  void on_data(const store::View&, const Change<model::Data>& change) override {
    const auto& [before, after] = change;
    // Tasks may wait for a node with the files that they read.
    if (const model::Data& row = before ? *before : *after; !before || !after)
      retry_all_ |= row.unwritten && model::names_a_bind(row.name);
    if (!before) return;
    retry_all_ |= after ? before->node != after->node || before->heir != after->heir ||
                              before->copies != after->copies ||
                              before->mounts.size() > after->mounts.size() ||
                              (before->state != after->state && !after->copies.empty())
                        : !before->copies.empty();
  }

  void on_volume(const store::View&, const Change<model::ClusterVolume>&) override {
    retry_all_ = true;
  }

  void on_cluster(const store::View&, const Change<model::Cluster>& change) override {
    const auto& [before, after] = change;
    retry_all_ |= before && after &&
                  (before->spec.encrypt_networks != after->spec.encrypt_networks ||
                   before->feature_level != after->feature_level);
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    indexes_.loads.on_node(change);
    const auto& [before, after] = change;
    indexes_.reboots.on_node(before.get(), after.get());
    indexes_.returns.on_node(before.get(), after.get());
    retry_all_ |= !before || !after || before->description != after->description ||
                  before->public_key != after->public_key || before->status != after->status ||
                  before->spec.availability != after->spec.availability ||
                  model::constraint_values_differ(*before, *after);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    SKEP_ASSERT(counted_.empty(), "every row that the scheduler put was in the journal");
    indexes_.reboots.advance(now);
    indexes_.returns.advance(draft, now);
    if (std::exchange(retry_all_, false) || (retry_at_ && *retry_at_ <= now)) {
      retry_at_.reset();
      for (auto& [key, group] : groups_) retry(key, group);
    } else if (!freed_.empty()) {
      for (auto& [key, group] : groups_) offer_freed_nodes(key, group);
    }
    freed_.clear();
    due_.work_off(draft, batch, [&](const auto& key, store::Budget& budget) {
      return place(draft, key.second, key.first, now, budget);
    });
  }

 private:
  // The order of placement. Tasks with a choice of nodes come late, so that they don't take the room
  // of a task that needs one certain node, even if that task has another spec or service.
  enum class Turn {
    tied,        // one batch of each group's tasks whose data is already on a node
    restricted,  // the other tasks that have local volumes, and those of global services
    anywhere,
  };

  struct Group {
    bool goes_anywhere = true;  // its tasks are neither pinned nor have local volumes
    bool has_volumes = false;
    bool may_be_tied = false;    // some of its tasks may have data on a node
    store::TasksBySlot tasks;    // low slots first, so that a partial placement fills 1..n
    store::TasksBySlot untried;  // the tasks that the scheduler hasn't tried yet
    // The outcome of the scheduler's last attempt. `full`: no node has room for another task of
    // this group. `wants_room`: a task is waiting, and may fit once some other task has ended.
    bool full = false;
    bool wants_room = false;
    std::set<model::NodeId> freed;  // nodes that have gained room since the group was full
    bool retry = false;             // all tasks are to be tried again
    std::optional<store::TasksBySlot::key_type> retry_from;  // a retry is under way

    // Returns the next tasks for the scheduler to place: up to `count` that it hasn't tried yet.
    // While all of this group's waiting tasks are being retried, also returns up to `count` of
    // those.
    store::TasksBySlot take_batch(size_t count) {
      if (!retry_from && std::exchange(retry, false)) retry_from.emplace();
      store::TasksBySlot batch;
      while (!untried.empty() && batch.size() < count)
        batch.insert(batch.end(), untried.extract(untried.begin()));
      if (!retry_from) return batch;
      auto next = tasks.lower_bound(*retry_from);
      if (full) count = std::min(count, kTasksRetriedMin);
      for (; next != tasks.end() && count > 0; --count) batch.insert(*next++);
      retry_from = next == tasks.end() ? std::nullopt : std::optional(*next);
      return batch;
    }
  };

  void follow_task(const store::View& view, const Change<Task>& change) {
    const auto& [before, after] = change;
    if (before && frees_room(*before, after))
      freed_.insert(before->node ? before->node : before->resumes_on);
    const bool waited = waits_for_a_node(view, before);
    const bool waits = waits_for_a_node(view, after);
    if (waited && waits && before->spec_version == after->spec_version) return;
    if (waited) {
      const auto group = groups_.find({before->service, before->spec_version});
      group->second.tasks.erase({before->slot, before->id});
      group->second.untried.erase({before->slot, before->id});
      if (group->second.tasks.empty()) groups_.erase(group);
    }
    if (!waits) return;
    const model::SpecKey key{after->service, after->spec_version};
    Group& group = groups_[key];
    if (group.tasks.empty()) {
      const std::vector<model::Mount>& mounts = view.spec(key)->task.container.mounts;
      group.goes_anywhere = !after->slot.node &&
                            std::ranges::none_of(mounts, &model::may_be_local) &&
                            data::slot_volumes(view, *after).empty();
      group.has_volumes = std::ranges::any_of(mounts, &model::Mount::is_volume);
    }
    group.may_be_tied |=
        after->returns_to || after->resumes_on || (!group.goes_anywhere && !after->slot.node);
    group.tasks.emplace_hint(group.tasks.end(), after->slot, after->id);
    group.untried.emplace_hint(group.untried.end(), after->slot, after->id);
    enqueue(key, group);
  }

  void follow_leaving(const Change<Task>& change) {
    const Task& task = change.row();
    if (task.desired != TaskState::remove || !task.observes_volumes) return;
    const std::pair key(task.service_name, task.slot);
    if (change.after && !task.ended() && !task.status.unwritten_folders.empty()) {
      indexes_.leaving[key] = task.id;
    } else if (const auto known = indexes_.leaving.find(key);
               known != indexes_.leaving.end() && known->second == task.id) {
      indexes_.leaving.erase(known);
      retry_all_ = true;
    }
  }

  void enqueue(const model::SpecKey& key, const Group& group) {
    if (group.may_be_tied) due_.insert({Turn::tied, key});
    due_.insert({group.goes_anywhere ? Turn::anywhere : Turn::restricted, key});
  }

  void retry(const model::SpecKey& key, Group& group) {
    group.retry = true;
    if (group.goes_anywhere && groups_.size() > kUrgentRetriesMax)
      due_.defer({Turn::anywhere, key});
    enqueue(key, group);
  }

  void offer_freed_nodes(const model::SpecKey& key, Group& group) {
    if (!group.wants_room) return;
    if (group.tasks.begin()->first.node &&
        !group.has_volumes) {  // each is pinned to its slot's node
      for (const model::NodeId node : freed_)
        group.untried.insert(group.tasks.lower_bound({node, {}}),
                             group.tasks.upper_bound({node, store::kAfterAllTasks}));
      return enqueue(key, group);
    }
    if (!group.full || group.freed.size() + freed_.size() > kFreedNodesMax)
      return retry(key, group);
    group.freed.insert(freed_.begin(), freed_.end());
    enqueue(key, group);
  }

  // Places pending tasks of one spec, within the budget. Returns whether its turn is finished.
  bool place(store::Draft& draft, const model::SpecKey& key, Turn turn, model::WallTime now,
             store::Budget& budget) {
    const auto found = groups_.find(key);
    const store::Row<model::Service> service = draft.service(key.service);
    if (found == groups_.end() || !service) return true;
    Group& group = found->second;
    const std::set<model::NodeId> freed = std::exchange(group.freed, {});
    if (!freed.empty() && scheduler::may_fit(draft, indexes_.loads, key, freed)) group.retry = true;

    budget.set_weight(draft.weight(key));
    const store::TasksBySlot batch = group.take_batch(budget.writes_left());
    if (!batch.empty()) {
      const auto scope = turn == Turn::tied ? scheduler::Scope::tied : scheduler::Scope::all;
      scheduler::Placed placed = scheduler::place_tasks(
          draft, indexes_, free_to_place(draft, *service, batch), scope, now, budget);
      budget.charge(batch.size() - placed.changed.size());
      std::ranges::move(placed.changed, std::back_inserter(counted_));
      if (placed.retry_at && (!retry_at_ || placed.retry_at < *retry_at_))
        retry_at_ = placed.retry_at;
      group.untried.merge(placed.skipped);
      group.wants_room |= placed.wants_room;
      group.full = placed.full;
      if (group.full) group.retry_from.reset();
    }
    return turn == Turn::tied || (group.untried.empty() && !group.retry && !group.retry_from);
  }

  scheduler::Indexes indexes_;
  std::map<model::SpecKey, Group> groups_;
  // The task groups to place.
  DueSet<std::pair<Turn, model::SpecKey>> due_;
  std::set<model::NodeId> freed_;            // nodes where a task has ended or is about to
  bool retry_all_ = false;                   // any node may take more than before
  std::optional<model::WallTime> retry_at_;  // a task may stop waiting for its volume node then
  // Task rows that the scheduler has written and already added to the node loads, oldest first.
  // When on_task() later sees these changes, it must not count them again.
  std::deque<store::Row<Task>> counted_;
};

}  // namespace

std::unique_ptr<Module> make_placement() {
  return std::make_unique<Placement>();
}

}  // namespace skep::planner
