// Evicts tasks from nodes that are down, drained, shutting down or removed, or that no longer satisfy a service's
// constraints or reservations.
//
// A task is evicted as late as possible:
//  - If its node is down, a task with local data or of a job gets a grace period. In an outage of
//    nearly all nodes, every task does. The node's row has the start time, for the next leader.
//  - The eviction is undone if the node returns before a replacement has taken over. The node
//    never learns of it.
//  - If its node is drained or violates its constraints, a task of a start-first service serves
//    until its replacement runs. A global service's task has no replacement, and stops at once.
//  - The only writer of a share stays until it is fenced. To drain its node while that is down is a person's word for it.
//  - If its node is drained or shuts down, and a feature moves its data, it serves until that feature stops it.
//  - If its node shuts down, so does a task without data whose service has several replicas.
//
// The restart rules (core/orchestrator/restart.hpp) decide what happens to the slot. When a
// service's constraints change, its rolling update enforces them, not this module. Each check
// depends only on the rows, so a task may be checked any number of times.
//
// The rules: docs/reference/semantics.md#node-availability, docs/reference/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "core/data/fences.hpp"
#include "core/orchestrator/reconcile.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/planner/deadlines.hpp"
#include "core/planner/module.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/features.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/groups.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/files.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;
using orchestrator::RestartCause;

// How often a task that waits for a feature to move its data is checked again.
constexpr model::Nanoseconds kDataMoveCheckPeriod = std::chrono::seconds(5);

// Whether the task may store data in a volume or a bind-mounted directory. A writable bind mount
// counts as a directory until the node reports that the task binds only files.
bool keeps_data(const Task& task, const model::ServiceSpec& spec) {
  if (!task.status.anonymous_volumes.empty()) return true;
  return std::ranges::any_of(spec.task.container.mounts, [&](const model::Mount& mount) {
    if (mount.is_volume())
      return !mount.source.empty() && !model::is_unwritten(task.status, mount.source);
    return mount.type == model::MountType::bind && !mount.read_only &&
           !task.status.binds_files_only;
  });
}

// When the leader stops waiting for the task's down node to return, and replaces the task. The
// length of this grace period comes from the service's current spec, so a service update affects a
// wait in progress.
model::WallTime end_of_grace(const store::View& view, const Task& task,
                             const model::NodeStatus& node) {
  const store::Row<model::Service> service = view.service(task.service);
  if (!service) return {};
  const auto label = view.spec_of(*service)->settings.node_loss_grace;
  // Wait for a down node before replacing a job's task, even if the task stores no data. The task
  // may still be running there, and work such as a database migration must not run twice.
  return scheduler::end_of_grace(node, label,
                                 service->job || keeps_data(task, *view.spec_of(task)));
}

std::vector<store::Row<Task>> others_wanted(const store::View& view, const Task& task) {
  std::vector<store::Row<Task>> others = view.tasks_of_slot(task.service, task.slot);
  std::erase_if(others,
                [&](const auto& other) { return other->id == task.id || !other->wanted(); });
  return others;
}

// `lost` is a task whose node went down, and `next` is its replacement. Returns whether it is too
// late to go back to `lost` if that node returns. If `lost` was running and stores data, it is too
// late as soon as `next` is told to run, because `next` may write data before its start is
// reported.
bool has_taken_over(const store::View& view, const Task& next, const Task& lost) {
  if (!next.node || next.desired != TaskState::running) return false;
  if (lost.status.state != TaskState::running || keeps_data(lost, *view.spec_of(lost))) return true;
  return next.status.state >= TaskState::starting && next.status.state != TaskState::rejected;
}

// Whether the task's secrets and configs still exist. A user may remove them as soon as the task
// has been told to stop.
bool has_files(const store::View& view, const Task& task) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  return std::ranges::all_of(model::kFileKinds, [&](const model::FileKind* kind) {
    return std::ranges::all_of(spec->task.container.*kind->references, [&](const auto& reference) {
      return store::file_of(view, *kind, reference) != nullptr;
    });
  });
}

// Whether a task that must leave its node, as in a drain, keeps running until its replacement is
// running.
bool serves_until_replaced(const store::View& view, const Task& task, model::WallTime now) {
  const store::Row<model::Service> service = view.service(task.service);
  if (!service || task.slot.node || task.status.state != TaskState::running) return false;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  // Ignore the start-first order for a canary task: if it ran beside its replacement, more tasks
  // would run the new spec than the user asked for.
  if (orchestrator::is_canary(*service, task)) return false;
  // Keep the task only if a replacement can start now. version_for() returns nullopt if the
  // replacement would have to wait for a service that it depends on.
  if (!orchestrator::version_for(view, *service, task.slot, &task)) return false;
  const bool starts_first = spec->update && spec->update->order == model::UpdateOrder::start_first;
  if (!view.node(task.node)->is_shutting_down())
    return starts_first && (!service->job || orchestrator::may_restart(view, task, now));
  // On a node shutdown, start the replacement first even if the update order is stop-first. Earlier
  // reboots may have put all replicas on this node, and stopping them first would take the service
  // down. A service with one replica keeps its configured order, because its task may rely on
  // running alone.
  const auto* mode = std::get_if<model::Replicated>(&spec->mode);
  return mode && (starts_first || mode->replicas > 1) && !keeps_data(task, *view.spec_of(task));
}

// If the task hasn't started yet and was placed on a node other than the one that has its local
// volumes, returns its service's current volume policy. Otherwise nullopt.
std::optional<model::VolumePolicy> policy_of_pending_move(const store::View& view,
                                                          const Task& task) {
  if (!task.node || !task.wanted() || task.status.state >= TaskState::starting ||
      !view.spec_of(task))
    return std::nullopt;
  const std::optional<scheduler::VolumeNode> volume_node = scheduler::volume_node_of(view, task);
  if (!volume_node || (volume_node->node && volume_node->node->id == task.node))
    return std::nullopt;
  return volume_node->policy;
}

// Whether the task may be waiting for a missing local volume. That happens if its node has taken
// over the host name of the node that had the volume, but not yet the data.
bool may_await_volumes(const Task& task) {
  return task.awaits_expected_volumes && task.wanted() && task.status.state < TaskState::ready;
}

// Marks the task of a removed node as orphaned: that node will never report again.
void orphan(store::Draft& draft, model::TaskId id, model::WallTime now) {
  const store::Row<Task> row = draft.task(id);
  if (!row || row->ended()) return;
  Task task = *row;
  task.stops_for.lost_node = false;
  task.status.state = TaskState::orphaned;
  task.status.message = "node was removed";
  task.status.timestamp = now;
  task.status.applied_at = now;
  draft.put(std::move(task));
}

class Evictions final : public Module {
 public:
  explicit Evictions(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "evictions"; }
  std::optional<model::WallTime> next_deadline() const override { return deadlines_.next(); }

  void start(const store::View& view) override {
    view.each_node([&](const store::Row<model::Node>& node) { inherited_.defer(node->id); });
  }

  // If a task was told to stop because its node went down, and the node is back, queues the task so
  // that the stop can be withdrawn. The previous leader may have failed before it could do that.
  // The stop must be withdrawn before the node is sent its list of tasks, or the node would carry
  // it out.
  void load_task(const store::View& view, const store::Row<Task>& task) override {
    if (task->stops_for.lost_node && !store::is_silent(view, task->node)) due_.insert(task->id);
  }

  void on_task(const store::View& view, const Change<Task>& change) override {
    const Task& task = change.row();
    due_.merge(wake(task.service, task.slot));
    if (change.before && change.before->node) return;
    // A task gets a drained node only while its data is about to move, which may never happen.
    if (const auto node = view.node(task.node); node && node->is_drained()) due_.insert(task.id);
    if (policy_of_pending_move(view, task) == model::VolumePolicy::move || may_await_volumes(task))
      watch(task);
  }

  void on_service(const store::View&, const Change<model::Service>& change) override {
    for (const model::TaskId task : wake(change.row().id, std::nullopt))
      of_changed_services_.insert(task);
  }

  void on_node(const store::View& view, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    const model::NodeId id = change.row().id;
    if (before && after && before->is_down() && !before->is_drained() && after->is_drained())
      given_up_.insert(id);
    if (after && (after->is_shutting_down() || after->is_handing_over)) leaving_.insert(id);
    if (!before || !after || before->is_down() != after->is_down() ||
        before->is_drained() != after->is_drained() ||
        before->is_shutting_down() != after->is_shutting_down() ||
        before->status.down_since != after->status.down_since) {
      view.each_task_of_node(id, [&](const store::Row<Task>& task) { due_.insert(task->id); });
    }
    // Recheck the placement constraints of the node's tasks if the node's properties have changed.
    // Also recheck them if the node was down, because the tasks evicted from it may now run again,
    // and their constraints weren't checked while it was down.
    const bool changed =
        after && (!before || before->description != after->description ||
                  before->spec.availability != after->spec.availability || before->is_down() ||
                  model::constraint_values_differ(*before, *after));
    if (changed) changed_.insert(id);
  }

  void on_claim(const store::View& view, const Change<model::VolumeClaim>& change) override {
    if (!change.after) return;
    const model::VolumeClaim& claim = *change.after;
    const store::Row<model::Service> user = view.service_by_name(claim.service);
    if (user) due_.merge(wake(user->id, claim.slot));
    if (user && !change.before) check_users_elsewhere(view, *user, claim);
  }

  // Tasks that were placed for the data, or wait for it on an heir, may now be on the wrong node.
  void on_data(const store::View& view, const Change<model::Data>& change) override {
    const auto& [before, after] = change;
    if (!before || (after && before->node == after->node && before->heir == after->heir)) return;
    const model::DataId id = before->id;
    for (const model::NodeId node : {before->node, before->heir}) {
      if (!node) continue;
      view.each_task_of_node(node, [&](const store::Row<Task>& task) {
        if (std::ranges::count(task->data, id, &model::DataUse::id) > 0) due_.insert(task->id);
      });
    }
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    of_changed_services_.work_off(draft, batch, [&](model::TaskId id, store::Budget& budget) {
      budget.charge(store::kReadsPerWrite * draft.weight_of(id));
      due_.insert(id);
      return true;
    });
    inherited_.work_off(draft, batch, [&](model::NodeId id, store::Budget& budget) {
      if (const store::Row<model::Node> node = draft.node(id)) on_node(draft, {nullptr, node});
      draft.each_task_of_node(id,
                              [&](const auto& task) { budget.charge(2 * draft.weight_of(*task)); });
      return true;
    });
    for (const model::NodeId node : std::exchange(given_up_, {})) fence_writers(draft, node);
    std::erase_if(leaving_, [&](model::NodeId node) { return !follow_shutdown(draft, node, now); });
    due_.merge(deadlines_.due(draft, now, batch.deadlines));
    for (const model::TaskId id : std::exchange(due_, {})) {
      deadlines_.erase(id);
      if (const store::Row<Task> task = draft.task(id)) check(draft, *task, now);
    }
    for (const model::NodeId node : std::exchange(changed_, {})) {
      std::vector<model::TaskId> moved;
      scheduler::enforce(draft, node, now, [&](const Task& task) {
        if (!serves_until_replaced(draft, task, now)) return false;
        moved.push_back(task.id);
        return true;
      });
      for (const model::TaskId id : moved) check(draft, *draft.task(id), now);
    }
  }

 private:
  // The witnesses' word is better than a person's, and comes within seconds.
  static void fence_writers(store::Draft& draft, model::NodeId node) {
    std::vector<Task> writers;
    draft.each_task_of_node(node, [&](const store::Row<Task>& task) {
      if (orchestrator::may_still_write(draft, *task) &&
          !data::can_release(draft, data::fence_on(draft, node, task->id.str())))
        writers.push_back(*task);
    });
    for (Task& task : writers) {
      task.is_fenced = true;
      draft.put(std::move(task));
    }
  }

  // Tells the node whether to wait. Returns whether it is still shutting down.
  static bool follow_shutdown(store::Draft& draft, model::NodeId id, model::WallTime now) {
    const store::Row<model::Node> row = draft.node(id);
    if (!row) return false;
    const bool is_leaving = row->is_shutting_down() && row->is_ready();
    model::Node node = *row;
    node.is_handing_over = is_leaving &&
                           draft.cluster()->feature_level >= model::FeatureLevel::failover &&
                           model::delays_shutdown(draft, id, now);
    draft.put(std::move(node));
    return is_leaving;
  }

  // A folder may turn out to be data late: as its task stops, or when its lost node returns. The
  // replica, and the services that share the folder, may have another node by then.
  void check_users_elsewhere(const store::View& view, const model::Service& user,
                             const model::VolumeClaim& claim) {
    bool was_left = false;
    const model::NodeId node = data::place_of(view, claim).node;
    view.each_task_of_slot(user.id, claim.slot, [&](const store::Row<Task>& task) {
      if (task->node == node) return;
      if (policy_of_pending_move(view, *task)) due_.insert(task->id);
      if (!scheduler::must_return_to_folder(view, *task)) return;
      due_.insert(task->id);
      was_left = true;
    });
    if (!was_left) return;
    const scheduler::PlacementGroup group = scheduler::group_of(view, *view.spec_of(user));
    for (const store::Row<Task>& task : scheduler::site_of(view, group).tasks)
      due_.insert(task->id);
  }

  // Removes the service's tasks from watched_, and returns them so that their eviction can be
  // checked again. If `only` is set, takes only the tasks of that slot.
  std::set<model::TaskId> wake(model::ServiceId service, std::optional<model::Slot> only) {
    std::set<model::TaskId> tasks;
    for (auto it = watched_.lower_bound({service, only.value_or(model::Slot()), {}});
         it != watched_.end();) {
      const auto [its_service, slot, task] = *it;
      if (its_service != service || (only && slot != *only)) break;
      tasks.insert(task);
      it = watched_.erase(it);
    }
    return tasks;
  }

  // Checks `task` again when its slot or service changes, and at `deadline` if there is one.
  void watch(const Task& task, model::WallTime deadline = {}) {
    watched_.emplace(task.service, task.slot, task.id);
    if (deadline) deadlines_.set(task.id, deadline);
  }

  void check(store::Draft& draft, const Task& task, model::WallTime now) {
    const store::Row<model::Node> node = draft.node(task.node);
    const bool live = task.wanted() && !task.ended();
    if (task.desired == TaskState::remove) {
      orchestrator::remove_task(draft, task);
    } else if (!node) {
      if (live) orchestrator::restart(draft, task, RestartCause::node_gone, now, ids_);
      orphan(draft, task.id, now);
    } else if (task.stops_for.lost_node) {
      check_lost(draft, task, *node);
    } else if (live && task.is_fenced) {
      orchestrator::restart(draft, task, RestartCause::node_gone, now, ids_);
    } else if (live && node->is_down()) {
      check_on_down_node(draft, task, *node, now);
    } else if (node->is_down() && orchestrator::awaits_last_report(draft, task)) {
      Task last = task;
      last.gave_up = true;  // it may have begun
      draft.put(std::move(last));
    } else if (live && orchestrator::must_leave_node(draft, task)) {
      check_leaving(draft, task, now);
    } else if (live && task.status.state < TaskState::starting && data::is_outdated(draft, task)) {
      orchestrator::restart(draft, task, RestartCause::displaced, now, ids_);
    } else if (may_await_volumes(task)) {
      // The task is waiting for a missing volume. Replace the task once the operator either accepts
      // the loss of the data by setting the volume policy `move`, or assigns the task's slot to
      // another node that has a copy.
      const std::optional<scheduler::VolumeNode> volume_node =
          scheduler::volume_node_of(draft, task);
      const bool has_moved = volume_node && volume_node->node != node;
      const store::Row<model::Service> service = draft.service(task.service);
      if (!service || (!has_moved &&
                       model::volume_policy(*draft.spec_of(*service)) != model::VolumePolicy::move))
        return watch(task);
      orchestrator::restart(draft, task, RestartCause::displaced, now, ids_);
    } else if (const auto policy = policy_of_pending_move(draft, task)) {
      // The task is about to start on a node that lacks its slot's local volumes, which only the
      // volume policy `move` allows. Replace the task if the policy has changed since its
      // placement, as when the service was scaled down to one replica.
      if (*policy == model::VolumePolicy::move) return watch(task);
      orchestrator::restart(draft, task, RestartCause::displaced, now, ids_);
    } else if (scheduler::must_return_to_folder(draft, task)) {
      orchestrator::restart(draft, task, RestartCause::displaced, now, ids_);
    }
  }

  void check_on_down_node(store::Draft& draft, const Task& task, const model::Node& node,
                          model::WallTime now) {
    if (orchestrator::may_still_write(draft, task)) return watch(task);
    // Put off replacing the task only if its down node may come back and go on running it. That is
    // ruled out if the node was drained, or if it has left the cluster, in which case `down_since`
    // is unset.
    const bool may_return = node.status.down_since && !node.is_drained();
    const model::WallTime end = end_of_grace(draft, task, node.status);
    if (may_return && end > std::max(now, node.status.down_since)) return watch(task, end);
    Task lost = task;
    lost.stops_for.lost_node = may_return && task.desired == TaskState::running;
    if (lost.stops_for.lost_node) watch(lost);
    orchestrator::restart(draft, lost, RestartCause::node_gone, now, ids_);
  }

  void check_lost(store::Draft& draft, const Task& task, const model::Node& node) {
    const std::vector<store::Row<Task>> others = others_wanted(draft, task);
    const bool replaced = std::ranges::any_of(
        others, [&](const store::Row<Task>& other) { return has_taken_over(draft, *other, task); });
    const bool has_networks = std::ranges::all_of(
        task.addresses,
        [&](const model::NetworkAddress& one) { return draft.network(one.network) != nullptr; });
    const bool can_run =
        has_networks && (task.status.state == TaskState::running || has_files(draft, task));
    const store::Row<model::Service> service = draft.service(task.service);
    const bool run_is_over =
        service && (service->is_dormant() || !model::of_current_run(*service, task));
    // A person has given the slot a copy of its data on another node, which may not take it yet.
    const bool data_has_moved = can_run && data::has_moved_away(draft, task);
    const bool may_stay = !replaced && !data_has_moved && !run_is_over && can_run &&
                          !task.ended() && !node.is_drained() && !task.status.interrupted;
    if (may_stay && node.is_down()) return watch(task);
    Task settled = task;
    settled.stops_for.lost_node = false;
    if (may_stay) {
      settled.desired = TaskState::running;
      settled.stops_for.successor = false;
      settled.gave_up = false;
      for (const store::Row<Task>& other : others) orchestrator::remove_task(draft, *other);
    }
    draft.put(std::move(settled));
    orchestrator::trim_history(draft, task.service, task.slot);
  }

  void check_leaving(store::Draft& draft, const Task& task, model::WallTime now) {
    const store::Row<model::Node> node = draft.node(task.node);
    if ((node->is_drained() || node->is_shutting_down()) && model::moves_with_its_data(draft, task))
      return watch(task, now + kDataMoveCheckPeriod);
    if (!serves_until_replaced(draft, task, now)) {
      return orchestrator::restart(draft, task, RestartCause::node_drained, now, ids_);
    }
    const store::Row<model::Service> service = draft.service(task.service);
    const store::Row<model::ServiceSpec> spec = draft.spec_of(*service);
    const std::vector<store::Row<Task>> others = others_wanted(draft, task);
    if (others.empty()) {
      draft.put(orchestrator::make_next_task(draft, *service, task.slot, &task,
                                             model::TaskId{ids_.next()}, now));
      return watch(task);
    }
    // Keep the old task running until its replacement runs. But it must leave its node eventually,
    // so also stop it if the replacement fails, finds no node or misses the progress deadline.
    const Task& next = *others.front();
    const model::WallTime deadline =
        (next.meta.created_at ? next.meta.created_at : now) + spec->settings.progress_deadline;
    const bool blocked =
        next.node ? next.desired == TaskState::ready : next.status.conditions.worst() != nullptr;
    if (next.status.state < TaskState::running && !blocked && now < deadline) {
      return watch(task, deadline);
    }
    orchestrator::stop_for_successor(draft, task, now);
  }

  model::IdSource& ids_;
  std::set<model::TaskId> due_;
  DueSet<model::TaskId> of_changed_services_;
  DueSet<model::NodeId> inherited_;  // nodes not checked since this leader began
  std::set<std::tuple<model::ServiceId, model::Slot, model::TaskId>> watched_;  // by slot
  Deadlines deadlines_;
  std::set<model::NodeId> changed_;   // nodes whose tasks' constraints must be checked again
  std::set<model::NodeId> given_up_;  // drained while they were down
  std::set<model::NodeId> leaving_;   // that shut down
};

}  // namespace

std::unique_ptr<Module> make_evictions(model::IdSource& ids) {
  return std::make_unique<Evictions>(ids);
}

}  // namespace skep::planner
