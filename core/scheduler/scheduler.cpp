// Assigns the pending tasks of one spec to nodes. A task goes to its volume node or to the node of
// its placement group, or else to a node where its cluster volumes are attached, or else to the best-ranked node.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/scheduler.hpp"

#include <algorithm>
#include <compare>
#include <functional>
#include <optional>
#include <utility>

#include "core/base/printable.hpp"
#include "core/data/adopt.hpp"
#include "core/data/changes.hpp"
#include "core/data/elsewhere.hpp"
#include "core/data/owners.hpp"
#include "core/rules/features.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/filters.hpp"
#include "core/scheduler/tunnels.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

using model::ConditionKind;
using model::Task;
using model::TaskState;

// Orders tasks for placement, so that free resources go first to the replicas that have no other
// task. A replacement for an old task that hasn't been told to stop yet goes last: if no room is
// left, the replacement can still take over the old task's resources.
std::vector<store::Row<Task>> by_urgency(const store::View& view,
                                         std::vector<store::Row<Task>> order) {
  std::ranges::stable_partition(order, [&](const store::Row<Task>& task) {
    const store::Row<Task> old = task->start_after ? view.task(task->start_after) : nullptr;
    return !old || !old->wanted();
  });
  return order;
}

// The leader limits how many objects it writes in one batch (store::Budget). Storing this many
// volume names in a task counts as one extra write, because the names take about as much space in a
// raft entry as a whole task.
constexpr size_t kNamesPerWrite = 4;

// The local volumes that a task should find on its node, and whether it must wait for missing ones.
struct ExpectedVolumes {
  std::vector<std::string> names;
  bool are_awaited = false;

  // Adds the volume `name`, for a task on `node`, which has `row` or is its heir. An heir may lack the
  // data, so with the policy `pin` the task waits for the volume instead of starting with an empty one.
  void add(const std::string& name, const model::Data& row, model::NodeId node,
           model::VolumePolicy policy) {
    if (policy == model::VolumePolicy::move && model::names_a_bind(name)) return;
    if (std::ranges::count(names, name) == 0) names.push_back(name);
    are_awaited |= policy == model::VolumePolicy::pin && row.node && row.node != node;
  }

  void add_shared(const store::View& view, const Task& task, const GroupSite& site) {
    for (const std::string& name : volumes_shared_by(view, task)) {
      const auto volume = site.volumes.find(name);
      if (volume != site.volumes.end() && volume->second.claimed)
        add(name, *volume->second.claimed, volume->second.place.node->id, model::VolumePolicy::pin);
    }
  }

  // Adds the volumes for which another task waits on the node of `task`. Otherwise `task` would
  // create them empty, and the other would take that for its data.
  void add_awaited_by_others(const store::View& view, const Task& task) {
    for (const model::Data& own : data::declared_by(view, task, *view.spec_of(task))) {
      if (data::inherited_by(view, task.node, own.name).empty()) continue;
      bool is_awaited = false;
      view.each_task_of_node(task.node, [&](const store::Row<Task>& other) {
        is_awaited |= other->wanted() && may_await_volume(*other, own.name);
      });
      if (!is_awaited) continue;
      if (std::ranges::count(names, own.name) == 0) names.push_back(own.name);
      are_awaited = true;
    }
  }
};

// Returns a copy of the task that is assigned to `node`, or still pending if `node` is empty.
Task at_node(const Task& before, model::NodeId node, model::WallTime now) {
  Task task = before;
  task.node = node;
  if (node) task.status.state = TaskState::assigned;
  task.status.message = node ? "scheduler assigned task to node" : "pending task scheduling";
  task.status.conditions = {};
  task.status.timestamp = now;
  task.status.applied_at = now;
  return task;
}

// Whether `task` fits on the node once its predecessor and all tasks that are being stopped are
// gone.
bool fits_soon(const store::View& view, const Demand& demand, const Task& task,
               const store::Row<model::Node>& node) {
  NodeLoad load;
  load.node = node;
  std::set<model::Slot> siblings;
  view.each_task_of_node(node->id, [&](const store::Row<Task>& other) {
    const bool is_sibling = other->service == task.service;
    if (!other->wanted() || other->ended() || (is_sibling && other->slot == task.slot)) return;
    load.add(view, *other);
    if (is_sibling) siblings.insert(other->slot);
  });
  return Refusals().passes(
      demand, {.load = load, .copies = siblings.size(), .resumes = task.resumes_on == node->id});
}

// Returns a task of a removed service that still mounts a local volume or bind of `task` on the node,
// or null. It may be the same database under its former service name, still writing its data.
store::Row<Task> removed_sharing_service(const store::View& view, const Task& task,
                                         model::NodeId node) {
  store::Row<Task> found;
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  std::vector<std::string> volumes = model::data_binds(spec->task, spec->labels);
  for (const model::Mount& mount : spec->task.container.mounts) {
    if (model::may_be_local(mount) && !mount.source.empty()) volumes.push_back(mount.source);
  }
  if (volumes.empty()) return found;
  for (std::string& name : volumes)
    name = model::mount_text(name, task, *spec, view.node(node).get());
  std::erase(volumes, "");
  view.each_task_of_node(node, [&](const store::Row<Task>& other) {
    if (!other->ended() && !view.service(other->service) &&
        data::mounts_any_volume(view, *other, volumes))
      found = other;
  });
  return found;
}

// Whether the task's local volumes and its placement group let it run on the node.
bool may_run_on(const store::View& view, const Task& task, const PlacementGroup& group,
                const GroupSite& site, const store::Row<model::Node>& node) {
  if (removed_sharing_service(view, task, node->id)) return false;
  if (const auto pin = site.pin_of(view, task)) return !pin->apart && pin->node == node;
  return site.is_settled ? site.node == node : suits_group(view, group, node);
}

// The node of the slot's last task, if the slot should stay there as long as it can; else null. That
// is so for a port at 127.0.0.1, which people reach by a tunnel to that node; for what is observed, as
// the last task may yet write to it; and for a slot whose data a person may have taken to a new mount.
store::Row<model::Node> preferred_node(const store::View& view, const Task& task,
                                       const model::TaskSpec& spec) {
  const auto is_loopback = [](const model::PortConfig& port) {
    return port.address.bits >> 24 == 127;
  };
  const bool has_reason = std::ranges::any_of(spec.host_ports, is_loopback) ||
                          std::ranges::any_of(spec.container.mounts, &model::is_observed);
  if (task.slot.node || (!has_reason && task.made_for == model::MadeFor())) return nullptr;
  store::Row<Task> last;
  const auto rank = [](const Task& one) { return std::pair(!one.ended(), one.status.applied_at); };
  view.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& other) {
    if (other->node && (!last || rank(*last) < rank(*other))) last = other;
  });
  if (!has_reason &&
      (!last || (last->status.unwritten_folders.empty() &&
                 (spec.container.mounts.empty() || data::slot_claims(view, task).empty()))))
    return nullptr;
  if (!last) {  // a stopped stack has no tasks, but its services know where those were
    const store::Row<model::Service> service = view.service(task.service);
    const bool knows = service && !service->log_nodes.empty() && task.slot.number == 1;
    const store::Row<model::Node> node =
        knows ? view.node(service->log_nodes.back().node) : nullptr;
    return node && takes_tasks(*node) ? node : nullptr;
  }
  if (last->stops_for.rebalance) return nullptr;
  // If its program never ran, the node may be at fault, as when another process has the port.
  const model::TaskCondition* failure = last->status.conditions.find(ConditionKind::failed);
  const store::Row<model::Node> node = view.node(last->node);
  return node && takes_tasks(*node) && (!failure || failure->causes.exit_code) ? node : nullptr;
}

bool has_safe_defaults(const store::View& view) {
  const store::Row<model::Cluster> cluster = view.cluster();
  return !cluster || cluster->feature_level >= model::FeatureLevel::safe_defaults;
}

// A slot claims a volume before its node has agreed to mount it. A node trusts the list, so it must not
// have a guarded volume (TaskSpec::guarded_volumes) that the records don't know as the stack's own.
void expect_volumes(store::Draft& draft, Task& task, ExpectedVolumes expected,
                    model::WallTime now) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  std::erase_if(expected.names, [&](const std::string& name) {
    return std::ranges::count(spec->task.guarded_volumes, name) > 0 &&
           !data::is_known_as_own(draft, name, *spec, task.node);
  });
  task.expected_volumes = std::move(expected.names);
  task.awaits_expected_volumes = expected.are_awaited;
  task.data = data::place(draft, task, now);
  if (!has_safe_defaults(draft)) return;
  task.observes_volumes = model::observes_anonymous_volumes(*spec);
  task.expected_shares = data::expected_shares(draft, *spec);
}

// See Task::volume_driver. `spec` is the service's current one.
std::string volume_driver_for(const store::View& view, const model::ServiceSpec& spec,
                              const PlacementGroup& group) {
  const store::Row<model::Service> source =  // of a one-off command
      view.service_by_name(model::label_value(spec.labels, model::kAttendedLabel));
  const auto needs = [](const auto& one) {
    return model::needs_snapshots(one.second.spec->labels);
  };
  const bool any = model::needs_snapshots(source ? view.spec_of(*source)->labels : spec.labels) ||
                   std::ranges::any_of(group.members, needs);
  return std::string(any ? model::kSnapshotVolumeDriver : "");
}

// Places the tasks of one service and spec. The references must outlive this object.
class SpecPass {
 public:
  SpecPass(store::Draft& draft, Indexes& indexes, Demand demand, model::WallTime now,
           store::Budget& budget)
      : draft_(draft),
        loads_(indexes.loads),
        pools_(indexes.pools),
        demand_(std::move(demand)),
        now_(now),
        reboots_(indexes.reboots),
        returns_(indexes.returns),
        leaving_(indexes.leaving),
        budget_(budget),
        current_(draft.spec_of(*draft.service(demand_.key.service))),
        group_(group_of(draft, *current_)),
        site_(site_of(draft, group_)) {}

  // Places `tasks`. Those that are tied to a node by their local volumes go first, so that tasks
  // that could run anywhere don't fill that node.
  Placed run(const std::vector<store::Row<Task>>& tasks, Scope scope) {
    std::vector<store::Row<Task>> free;
    VolumeChooser chooser(draft_, now_);
    OutageShare share(draft_, returns_, loads_, demand_, tasks, now_, budget_);
    const auto postpone_untied = [&](const store::Row<Task>& task) {
      if (scope == Scope::all) return keep_for_missing_node(task, share);
      placed_.skipped.emplace(task->slot, task->id);
      return true;
    };
    size_t tried = 0;
    for (store::Row<Task>& task : by_urgency(draft_, tasks)) {
      if (tried++ > 0 && budget_.overrun()) {
        placed_.skipped.emplace(task->slot, task->id);
        continue;
      }
      Result<VolumeFit> fit = chooser.fit(*task);
      if (!fit) {
        const bool is_held = fit.error().kind == kHeldByOperation;
        leave_pending(task, fit.error().message, {},
                      is_held ? ConditionKind::awaits_operation : ConditionKind::awaits_node);
        continue;
      }
      budget_.charge(fit->users / kNodesPerRead);
      demand_.volumes = std::move(*fit);
      if (queue_behind_last_look(task)) continue;
      if (!group_.members.empty()) {
        if (!site_.data && !site_.node && postpone_untied(task)) continue;
        place_member(task);
        // In a group that is apart, the first task on a shared volume decides where that is.
        if ((!site_.is_settled || site_.other_data) && draft_.task(task->id)->node)
          site_ = site_of(draft_, group_);
        continue;
      }
      std::optional<VolumeNode> volume_node = sought_node(*task);
      if (volume_node && keep_at_volume_node(task, *volume_node)) continue;
      if (!volume_node && task->returns_to && keep_for_reboot(task, *task)) continue;
      if (!volume_node && keep_at_preferred_node(task)) continue;
      if (postpone_untied(task)) continue;
      Refusals ignored;
      if (demand_.volumes.is_empty()) {
        free.push_back(std::move(task));
      } else if (!try_node(task, demand_.volumes.preferred, ignored)) {
        spread({task});
      }
    }
    demand_.volumes = {};
    // Set `full` if a task fitted on no node, because then no other task of this spec will fit
    // either. The exception is a spec with volumes or with bind mounts that hold data, because each
    // of its tasks may need a different node.
    placed_.full =
        !spread(free) && model::data_binds(demand_.spec->task, demand_.spec->labels).empty() &&
        std::ranges::none_of(demand_.spec->task.container.mounts, &model::Mount::is_volume);
    return std::move(placed_);
  }

 private:
  std::optional<VolumeNode> sought_node(const Task& task) {
    size_t reads = 0;
    std::optional<VolumeNode> found = sought_node_of(draft_, task, {}, reads);
    budget_.charge(reads);
    return found;
  }

  // Returns the local volumes that the task should find on `node`: the volumes that were last used
  // on that node, or were moved to it.
  ExpectedVolumes volumes_at(const store::Row<model::Node>& node, const Task& task) {
    ExpectedVolumes expected;
    for (const std::string& volume : data::slot_volumes(draft_, task)) {
      const data::DataRow row = nearest_data(draft_, task, volume, budget_);
      if (row && data::node_of(draft_, *row) == node)
        expected.add(volume, *row, node->id, model::volume_policy(*current_));
    }
    expected.add_shared(draft_, task, site_);
    return expected;
  }

  // Leaves the task pending if a removed service still uses one of its local volumes on `node`.
  // Returns whether it did. That holds for a task that could run anywhere too: otherwise it would
  // take the room of one that is waiting here for its data.
  bool queue_behind_removed_service(const store::Row<Task>& task, model::NodeId node) {
    const store::Row<Task> former = removed_sharing_service(draft_, *task, node);
    if (!former || store::is_silent(draft_, node)) return false;
    leave_pending(task,
                  "waiting for a task of the removed service " + former->service_name + " to stop",
                  {}, ConditionKind::awaits_stop);
    return true;
  }

  // A task may first write to a project's folder as it stops. Those who share that folder must then stay, and so
  // must its service under a new name. The same holds for an anonymous volume, and a service that is created
  // again. So this leaves `task` pending until that is known. Returns whether it did.
  bool queue_behind_last_look(const store::Row<Task>& task) {
    if (const auto found = leaving_.find({task->service_name, task->slot});
        found != leaving_.end()) {
      const store::Row<Task> former = draft_.task(found->second);
      if (former && former->service != task->service && !task->slot.node &&
          !store::is_silent(draft_, former->node)) {
        leave_pending(
            task, "waiting for a task of the removed service " + task->service_name + " to stop",
            {}, ConditionKind::awaits_stop);
        return true;
      }
    }
    for (const model::Mount& mount : demand_.spec->task.container.mounts) {
      if (!model::is_observed(mount) || task->slot.node) continue;
      for (const data::DataRow& row : data::named(draft_, mount.source)) {
        if (!row->unwritten || store::is_silent(draft_, row->node)) continue;
        const auto is_removed = [&](const auto& one) { return !data::service_of(draft_, one); };
        if (std::ranges::any_of(row->mounts, is_removed) &&
            queue_behind_removed_service(task, row->node))
          return true;
        if (model::shares_volumes(*current_) && queue_behind_users(task, *row)) return true;
      }
    }
    return false;
  }

  // Leaves the task pending if all users of `row` are stopping. Its own predecessor holds it back anyway.
  bool queue_behind_users(const store::Row<Task>& task, const model::Data& row) {
    const std::vector<store::Row<Task>> users = data::tasks_using(draft_, row);
    const auto other = std::ranges::find_if(users, [&](const store::Row<Task>& user) {
      return user->service != task->service || user->slot != task->slot;
    });
    if (other == users.end() || std::ranges::any_of(users, &Task::wanted)) return false;
    leave_pending(task, "waiting for a task on " + row.hostname + " to stop", {},
                  ConditionKind::awaits_stop);
    return true;
  }

  // Places the task on `node`, or queues it there, if that passes the filters.
  bool try_node(const store::Row<Task>& task, model::NodeId node, Refusals& refused,
                ExpectedVolumes expected = {}) {
    const auto load = loads_.all().find(node);
    if (load == loads_.all().end()) return false;
    std::optional<NodeLoad> without_own;
    if (task->resumes_on == node) without_own.emplace(load->second).remove(draft_, *task);
    Offer offer = offer_of(draft_, loads_, demand_, without_own ? *without_own : load->second);
    offer.resumes = without_own.has_value();
    offer.is_return = load->second.node->is_drained()
                          ? model::moves_with_its_data(draft_, at_node(*task, node, now_))
                          : task->returns_to == node;
    if (!refused.passes(demand_, offer)) return false;
    if (!queue_behind_removed_service(task, node)) assign(task, offer.load, std::move(expected));
    return true;
  }

  // Places the task on `node`, or lets it wait for a task there that is about to stop. Returns false
  // if something else keeps it from that node.
  bool place_or_queue(const store::Row<Task>& task, const store::Row<model::Node>& node,
                      Refusals& refused) {
    if (try_node(task, node->id, refused, volumes_at(node, *task))) return true;
    if (!fits_soon(draft_, demand_, *task, node)) return false;
    leave_pending(task, "waiting for a task on " + node->description.hostname + " to stop", {},
                  ConditionKind::awaits_stop);
    return true;
  }

  // Places the task where an operation has stopped its slot, or else on its preferred_node(); or queues
  // it there. Returns false if it can't.
  bool keep_at_preferred_node(const store::Row<Task>& task) {
    Refusals ignored;
    if (const store::Row<model::Node> kept =
            task->resumes_on ? draft_.node(task->resumes_on) : nullptr;
        kept && group_.allows(*kept) && place_or_queue(task, kept, ignored))
      return true;
    const store::Row<model::Node> node = preferred_node(draft_, *task, demand_.spec->task);
    return node && suits_group(draft_, group_, node) && place_or_queue(task, node, ignored);
  }

  // Places the task on the node that has its local volumes, or lets it wait for that node. Returns
  // false if the task must go elsewhere.
  bool keep_at_volume_node(const store::Row<Task>& task, const VolumeNode& volume_node) {
    Refusals refused;
    if (volume_node.node && !volume_node.is_split() &&
        place_or_queue(task, volume_node.node, refused))
      return true;
    if (volume_node.policy == model::VolumePolicy::move &&
        !wait_until(std::max(end_of_wait(volume_node, demand_, *task, now_),
                             end_of_reboot(*task, volume_node.node))))
      return false;
    // leave_pending() sets wants_room, which asks for a retry when another task ends. Undo that if
    // the node with this slot's volumes is gone or takes no tasks: freed resources can't help.
    const bool is_away =
        group_.members.empty() && !(volume_node.node && takes_tasks(*volume_node.node));
    const bool wanted_room = placed_.wants_room;
    leave_pending(task, wait_reason(draft_, volume_node, refused.reasons()), refused);
    placed_.wants_room = wanted_room || !is_away;
    return true;
  }

  // Places the task on the node that `owner` returns to after a shutdown, or lets it wait for that
  // node. `owner` is the task itself, or one of its placement group. Like keep_at_volume_node(), but
  // for data that no VolumeClaim tracks, as in a bind mount.
  bool keep_for_reboot(const store::Row<Task>& task, const Task& owner) {
    Refusals refused;
    const store::Row<model::Node> node = draft_.node(owner.returns_to);
    if (!node || !group_.allows(*node)) return false;
    if (try_node(task, node->id, refused)) return true;
    if (!wait_until(end_of_reboot(owner, node))) return false;
    leave_pending(
        task,
        "waiting for " + node->description.hostname +
            ", which has its data, to return from a shutdown; drain that node to run elsewhere",
        refused);
    return true;
  }

  // The time until which the task waits for `node` to return from a shutdown; zero if it doesn't
  // wait. reboots.hpp explains when the wait restarts.
  model::WallTime end_of_reboot(const Task& task, const store::Row<model::Node>& node) const {
    if (!node || node->id != task.returns_to || node->has_left() || node->is_drained() ||
        !model::matches_all(demand_.constraints, *node))
      return {};
    const auto label = draft_.spec_of(*draft_.service(task.service))->settings.node_loss_grace;
    return std::max(task.meta.created_at ? task.meta.created_at : now_,
                    reboots_.wait_restarted_at(node->id)) +
           label.value_or(model::kRebootGraceDefault);
  }

  // After an outage, leaves the task pending if the nodes that are back have their share of its
  // service. Returns whether it did.
  bool keep_for_missing_node(const store::Row<Task>& task, OutageShare& share) {
    const store::Row<model::Node> node = share.awaited_node(task->id);
    if (!node) return false;
    leave_pending(task, "nodes are returning from an outage; waiting for " +
                            node->description.hostname + "; drain that node to run elsewhere");
    return wait_until(returns_.wait_end());
  }

  // Schedules another placement attempt for the time `end`. Returns false if `end` has already been
  // reached.
  bool wait_until(model::WallTime end) {
    if (end <= now_) return false;
    if (!placed_.retry_at || end < placed_.retry_at) placed_.retry_at = end;
    return true;
  }

  // If one member's constraints rule out the group's node, it is for that member to lead the move.
  // The others' tasks still go there, since there may be no node that suits all. But a task that
  // would create a local volume there doesn't, because that would pin the group.
  bool stays_for_now(const Task& task) const {
    return site_.node && model::matches_all(demand_.constraints, *site_.node) &&
           model::allows_platform(demand_.platforms, site_.node->description.platform) &&
           (task.made_for.restart || model::slot_volumes(task, *demand_.spec).empty());
  }

  // Places a task of a placement group, or lets it wait for the group's node.
  void place_member(const store::Row<Task>& task) {
    std::optional<VolumeNode> data = site_.pin_of(draft_, *task);
    if (!data) data = site_.data;
    if (!data && !site_.node) data = sought_node(*task);
    if (data && keep_at_volume_node(task, *data)) return;
    if (!site_.is_settled && !stays_for_now(*task)) return place_first_of_group(task);
    Refusals refused;
    if (place_or_queue(task, site_.node, refused)) return;
    leave_pending(task,
                  "waiting for " + site_.node->description.hostname + " (" +
                      obstacle_at(site_.node, refused.reasons()) +
                      "), which has the placement group of " + group_.names(),
                  refused);
  }

  // Places a task on a node that suits its whole group, and so makes that the group's node.
  void place_first_of_group(const store::Row<Task>& task) {
    if (site_.returning && keep_for_reboot(task, *site_.returning)) return;
    if (keep_at_preferred_node(task)) return;
    if (!to_avoid_) to_avoid_ = nodes_to_avoid(draft_, group_, loads_, demand_, unsuitable_);
    const Result<std::set<model::NodeId>>& nodes = *to_avoid_;
    if (!nodes)
      return leave_pending(task, nodes.error().message, unsuitable_, ConditionKind::fits_no_node);
    demand_.volumes.barred.insert(nodes->begin(), nodes->end());
    spread({task});
  }

  // Places each task on the best node that is left. Returns false if it ran out of nodes.
  bool spread(const std::vector<store::Row<Task>>& tasks) {
    const std::string& tied = demand_.volumes.why_only;
    const std::string prefix = tied.empty() ? "" : tied + ": ";
    const auto kind = tied.empty() ? ConditionKind::fits_no_node : ConditionKind::awaits_node;
    std::optional<Candidates> candidates;
    Refusals by_all;
    std::string reason;
    for (const store::Row<Task>& task : tasks) {
      if (Refusals refused; task->slot.node) {
        if (!try_node(task, task->slot.node, refused))
          leave_pending(task, prefix + refused.explain() + demand_.volumes.advice, refused, kind);
        continue;
      }
      if (!candidates)
        candidates.emplace(draft_, loads_, pools_.pool_for(demand_, loads_, budget_), demand_,
                           now_);
      const model::NodeId node = reason.empty() ? candidates->best() : model::NodeId();
      if (node) {
        if (queue_behind_removed_service(task, node)) continue;
        assign(task, loads_.all().at(node), {});
        candidates->placed();
        continue;
      }
      if (reason.empty()) reason = prefix + explain_all_nodes(by_all) + demand_.volumes.advice;
      leave_pending(task, reason, by_all, kind);
    }
    if (candidates) budget_.charge(candidates->looked_at() / kNodesPerRead);
    return reason.empty();
  }

  std::string explain_all_nodes(Refusals& refused) {
    for (const auto& [id, load] : loads_.all())
      refused.passes(demand_, offer_of(draft_, loads_, demand_, load));
    budget_.charge(loads_.all().size() / kNodesPerRead);
    return refused.explain();
  }

  // Leaves the task without a node, with one condition, whose text is `reason`. `refused` tells
  // which of the scheduler's filters rejected the candidate nodes.
  void leave_pending(const store::Row<Task>& before, std::string_view reason,
                     const Refusals& refused = {},
                     ConditionKind kind = ConditionKind::awaits_node) {
    // Limit the message's size: it may quote the spec, and every pending task stores a copy.
    constexpr size_t kReasonBytesMax = 1024;
    model::Conditions why{
        {{kind, model::printable(reason.substr(0, kReasonBytesMax)), refused.causes()}}};
    placed_.wants_room = true;
    if (before->status.conditions == why) return;
    Task task = at_node(*before, {}, now_);
    task.status.conditions = std::move(why);
    put(before, std::move(task));
  }

  void assign(const store::Row<Task>& before, const NodeLoad& load, ExpectedVolumes expected) {
    Task task = at_node(*before, load.node->id, now_);
    task.generic_resources = *load.generic_share(demand_.reserved);
    task.volumes = demand_.volumes.volumes;
    task.volume_driver = volume_driver_;
    if (!demand_.spec->task.container.mounts.empty() &&
        model::volume_policy(*current_) != model::VolumePolicy::move)
      expected.add_awaited_by_others(draft_, task);
    budget_.charge(expected.names.size() / kNamesPerWrite * store::kReadsPerWrite);
    expect_volumes(draft_, task, std::move(expected), now_);
    block_for_volumes(draft_, task, now_);
    enroll(draft_, task);
    put(before, std::move(task));
  }

  void put(const store::Row<Task>& before, Task task) {
    draft_.put(std::move(task));
    placed_.changed.push_back(draft_.task(before->id));
    loads_.on_task(draft_, {before, placed_.changed.back()});
  }

  store::Draft& draft_;
  NodeLoads& loads_;
  NodePools& pools_;
  Demand demand_;
  model::WallTime now_;
  const Reboots& reboots_;
  const Returns& returns_;
  const decltype(Indexes::leaving)& leaving_;
  store::Budget& budget_;
  store::Row<model::ServiceSpec> current_;  // the service's spec; that of the tasks may be older
  PlacementGroup group_;
  GroupSite site_;
  const std::string volume_driver_ = volume_driver_for(draft_, *current_, group_);
  Placed placed_;
  Refusals unsuitable_;  // from nodes_to_avoid()
  // The cached result of nodes_to_avoid(), for placing the first task of a group.
  std::optional<Result<std::set<model::NodeId>>> to_avoid_;
};

}  // namespace

bool may_fit(const store::View& view, const NodeLoads& loads, const model::SpecKey& key,
             const std::set<model::NodeId>& nodes) {
  const Demand demand = demand_of(view, *view.spec(key), key);
  return std::ranges::any_of(nodes, [&](model::NodeId node) {
    const auto load = loads.all().find(node);
    return load != loads.all().end() &&
           Refusals().passes(demand, offer_of(view, loads, demand, load->second));
  });
}

Placed place_tasks(store::Draft& draft, Indexes& indexes,
                   const std::vector<store::Row<Task>>& tasks, Scope scope, model::WallTime now,
                   store::Budget& budget) {
  if (tasks.empty()) return {};
  const store::Row<Task>& first = tasks.front();
  const store::Row<model::ServiceSpec> spec = draft.spec_of(*first);
  SKEP_ASSERT(spec != nullptr, "a task's spec is in the store as long as the task");
  Demand demand = demand_of(draft, *spec, {first->service, first->spec_version});
  demand.cut_off = cut_off_nodes(draft, first->service, spec->task);
  return SpecPass(draft, indexes, std::move(demand), now, budget).run(tasks, scope);
}

bool waits_for_a_stop(const Task& task) {
  return !task.node && task.status.conditions.has(ConditionKind::awaits_stop);
}

bool share_place(store::Draft& draft, const Task& old, const Task& next, model::WallTime now) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(next);
  const store::Row<model::Node> node = draft.node(old.node);
  if (!spec || !node || !model::has_addresses_for(next, spec->task)) return false;
  NodeLoad load;
  load.node = node;
  draft.each_task_of_node(old.node, [&](const store::Row<Task>& task) {
    if (task->id != old.id) load.add(draft, *task);
  });
  Demand demand = demand_of(draft, *spec, {next.service, next.spec_version});
  demand.cut_off = cut_off_nodes(draft, next.service, spec->task);
  Result<VolumeFit> fit = VolumeChooser(draft, now).fit(next);
  if (!fit) return false;
  demand.volumes = std::move(*fit);
  if (!Refusals().passes(demand, {load, copies_on(draft, demand, old.node, old.id)})) return false;
  const PlacementGroup group = group_of(draft, *draft.spec_of(*draft.service(next.service)));
  const GroupSite site = site_of(draft, group);
  if (!may_run_on(draft, next, group, site, node)) return false;
  Task placed = at_node(next, old.node, now);
  placed.generic_resources = *load.generic_share(demand.reserved);
  placed.desired = TaskState::ready;
  placed.start_at = now;
  placed.start_after = old.id;
  placed.volumes = demand.volumes.volumes;
  placed.volume_driver =
      volume_driver_for(draft, *draft.spec_of(*draft.service(next.service)), group);
  ExpectedVolumes expected{old.expected_volumes,
                           old.awaits_expected_volumes && old.status.state < TaskState::starting};
  expected.add_shared(draft, next, site);
  expect_volumes(draft, placed, std::move(expected), now);
  enroll(draft, placed);
  draft.put(std::move(placed));
  Task leaving = old;
  leaving.stops_for.successor = true;
  draft.put(std::move(leaving));
  return true;
}

// Whether the task is waiting to take over the capacity of another task on its node.
bool shares_place(const store::View& view, const Task& task) {
  const store::Row<Task> old = task.start_after ? view.task(task.start_after) : nullptr;
  return old && !old->ended() && old->node == task.node;
}

void enforce(store::Draft& draft, model::NodeId node_id, model::WallTime now,
             const std::function<bool(const Task&)>& is_moved) {
  const store::Row<model::Node> node_row = draft.node(node_id);
  if (!node_row || node_row->spec.availability != model::NodeAvailability::active) return;
  const model::Node& node = *node_row;
  std::vector<store::Row<Task>> tasks;
  draft.each_task_of_node(node_id, [&](const store::Row<Task>& task) {
    if (task->wanted() && !task->ended()) tasks.push_back(task);
  });
  std::ranges::sort(tasks, [](const auto& a, const auto& b) { return a->id < b->id; });
  model::Resources left = node.description.resources;
  model::GenericClaims kept;
  for (const store::Row<Task>& row : tasks) {
    const store::Row<model::ServiceSpec> spec = draft.spec_of(*row);
    const bool has_constraints =
        spec && spec->task.placement && !spec->task.placement->constraints.empty();
    if (!spec || (!has_constraints && !spec->task.reservations && spec->task.host_ports.empty()))
      continue;
    Demand demand = demand_of(draft, *spec, {row->service, row->spec_version});
    model::GenericResources generic = row->generic_resources;
    if (shares_place(draft, *row)) {
      demand.reserved = {};
      generic.clear();
    }
    // Skip a global service's constraints: the orchestrator stops its tasks on excluded nodes.
    if (row->slot.node) demand.constraints.clear();
    left.nano_cpus -= demand.reserved.nano_cpus;
    left.memory_bytes -= demand.reserved.memory_bytes;
    const bool overfull = (demand.reserved.nano_cpus > 0 && left.nano_cpus < 0) ||
                          (demand.reserved.memory_bytes > 0 && left.memory_bytes < 0) ||
                          !kept.has_free(left.generic, generic);
    if (!overfull) kept.count(generic, 1);
    if (!overfull && (model::matches_all(demand.constraints, node) || is_moved(*row))) continue;
    if (overfull) {
      left.nano_cpus += demand.reserved.nano_cpus;
      left.memory_bytes += demand.reserved.memory_bytes;
    }
    Task task = *row;
    task.status.state = TaskState::rejected;
    task.status.message = "task rejected by constraint enforcer";
    task.status.conditions = {{{ConditionKind::misplaced,
                                "assigned node no longer meets constraints",
                                {.constraints = true}}}};
    task.status.timestamp = now;
    task.status.applied_at = now;
    draft.put(task);
  }
}

}  // namespace skep::scheduler
