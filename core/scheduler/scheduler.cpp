// Ranks the nodes that pass the filters, and assigns tasks to them.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/scheduler.hpp"

#include <algorithm>
#include <compare>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "core/model/networks.hpp"
#include "core/scheduler/filters.hpp"
#include "core/scheduler/homes.hpp"
#include "core/scheduler/sharing.hpp"
#include "core/scheduler/spread.hpp"
#include "core/scheduler/tunnels.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

using model::Task;
using model::TaskState;

// Counts one service's replicas on each node, for the per-node limit. Tasks count until they
// terminate. A task that a rolling update will stop and the successor waiting for it count as one.
class Copies {
 public:
  // Stays empty if there is no limit, since the counts are then unused.
  Copies(const store::View& view, const Demand& demand, model::TaskId without = {}) {
    if (demand.copies_max == 0) return;
    view.each_task_of_service(demand.key.service, [&](const store::Row<Task>& task) {
      if (task->id != without) add(*task);
    });
  }
  void add(const Task& task) {
    if (!task.node || task.ended()) return;
    Count& count = nodes_[task.node][task.slot];
    ++(task.outgoing ? count.leaving : count.staying);
  }
  size_t on(model::NodeId node) const {
    const auto held = nodes_.find(node);
    if (held == nodes_.end()) return 0;
    size_t sum = 0;
    for (const auto& [slot, count] : held->second) {
      sum += std::max(count.staying, count.leaving);
    }
    return sum;
  }

 private:
  struct Count {
    size_t staying = 0;
    size_t leaving = 0;
  };
  std::map<model::NodeId, std::map<model::Slot, Count>> nodes_;
};

// Ranks a node for a group's next task; lower is better.
struct Rank {
  size_t failures = 0;    // recent ones, once they are many
  size_t of_service = 0;  // tasks of the service there
  size_t tasks = 0;
  model::NodeId node;
  auto operator<=>(const Rank&) const = default;
};

// The nodes that can take a task of one group, with quick access to the best.
//
// While a group is being placed, only the node chosen last changes, so only it is re-evaluated. T
// tasks on N nodes therefore cost (T + N) log N instead of T times N. Each branch of the spread
// tree has one heap of nodes. Branches are compared by failures, then by their number of the
// service's tasks (outermost level first), then by the rest of the rank. Without preferences there
// is one branch.
class Candidates {
 public:
  // Considers all nodes, unless `only` names one. The references must outlive this object.
  Candidates(const NodeLoads& loads, model::NodeId only, const Demand& demand, Copies& copies,
             model::WallTime now)
      : loads_(loads), demand_(demand), copies_(copies), now_(now) {
    const auto& all = loads.all();
    const auto [first, end] = only ? all.equal_range(only) : std::pair(all.begin(), all.end());
    for (auto entry = first; entry != end; ++entry) {
      const NodeLoad& load = entry->second;
      const std::vector<std::string> labels = branch_of(demand, *load.node);
      Branch& branch = branches_[labels];
      if (branch.totals.empty()) branch.totals = totals_of(labels);
      add_to_totals(branch, load.active(demand.key.service));
      consider(branch, load);
    }
    for (auto& [labels, branch] : branches_) {
      std::make_heap(branch.nodes.begin(), branch.nodes.end(), std::greater<>());
    }
  }

  // Whether any node can take one more.
  bool any() {
    best_ = nullptr;
    for (auto& [labels, branch] : branches_) {
      if (!branch.nodes.empty() && (best_ == nullptr || better(branch, *best_))) best_ = &branch;
    }
    return best_ != nullptr;
  }
  // Requires: any().
  model::NodeId best() const { return best_->nodes.front().node; }
  // Call after placing the task on best() and updating the loads.
  void placed(const Task& task) {
    if (demand_.copies_max > 0) copies_.add(task);
    std::vector<Rank>& nodes = best_->nodes;
    const model::NodeId node = nodes.front().node;
    std::pop_heap(nodes.begin(), nodes.end(), std::greater<>());
    nodes.pop_back();
    add_to_totals(*best_, 1);
    if (consider(*best_, loads_.all().at(node))) {
      std::push_heap(nodes.begin(), nodes.end(), std::greater<>());
    }
  }
  const Refusals& refused() const { return refused_; }

 private:
  struct Branch {
    // The service's task count in each enclosing subtree, outermost first; shared with siblings.
    std::vector<size_t*> totals;
    std::vector<Rank> nodes;  // a heap, the best in front
  };

  // Appends the node to the branch if it passes the filters, and returns whether it did.
  bool consider(Branch& branch, const NodeLoad& load) {
    if (!refused_.passes(demand_, {load, copies_.on(load.node->id)})) return false;
    const size_t failures = load.recent_failures(demand_.key, now_);
    branch.nodes.push_back({failures >= kFailuresThatCount ? failures : 0,
                            load.active(demand_.key.service), load.active_tasks, load.node->id});
    return true;
  }

  std::vector<size_t*> totals_of(std::vector<std::string> labels) {
    std::vector<size_t*> totals(labels.size());
    for (; !labels.empty(); labels.pop_back()) totals[labels.size() - 1] = &totals_[labels];
    return totals;
  }
  static void add_to_totals(Branch& branch, size_t tasks) {
    for (size_t* total : branch.totals) *total += tasks;
  }

  static bool better(const Branch& a, const Branch& b) {
    const Rank& x = a.nodes.front();
    const Rank& y = b.nodes.front();
    if (x.failures != y.failures) return x.failures < y.failures;
    for (size_t i = 0; i < a.totals.size(); ++i) {
      if (*a.totals[i] != *b.totals[i]) return *a.totals[i] < *b.totals[i];
    }
    return x < y;
  }

  const NodeLoads& loads_;
  const Demand& demand_;
  Copies& copies_;  // empty without a limit on them
  model::WallTime now_;
  std::map<std::vector<std::string>, Branch> branches_;  // keyed by label values
  std::map<std::vector<std::string>, size_t> totals_;    // keyed by prefixes of those
  Refusals refused_;
  Branch* best_ = nullptr;
};

// A task that waits for one which is still wanted goes last. It would take the room of a slot that
// has nothing else, and can have its predecessor's instead.
std::vector<std::pair<model::Slot, model::TaskId>> by_urgency(const store::View& view,
                                                              const store::TasksBySlot& tasks) {
  std::vector<std::pair<model::Slot, model::TaskId>> order(tasks.begin(), tasks.end());
  std::ranges::stable_partition(order, [&](const auto& entry) {
    const store::Row<Task> task = view.task(entry.second);
    const store::Row<Task> old = task && task->start_after ? view.task(task->start_after) : nullptr;
    return !old || !old->wanted();
  });
  return order;
}

// An empty `node` leaves the task unplaced.
Task at_node(const Task& before, model::NodeId node, model::WallTime now) {
  Task task = before;
  task.node = node;
  if (node) task.status.state = TaskState::assigned;
  task.status.message = node ? "scheduler assigned task to node" : "pending task scheduling";
  task.status.error.clear();
  task.status.timestamp = now;
  task.status.applied_at = now;
  return task;
}

// Whether `task` fits on the node once its predecessor and all tasks that are being stopped are gone.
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
  return Refusals().passes(demand, {load, siblings.size()});
}

// A task of a removed service that still has one of the task's shared volumes on the node, or null.
// It may be the same database under its former name, and still be saving.
store::Row<Task> removed_sharer(const store::View& view, const Task& task, model::NodeId node) {
  store::Row<Task> found;
  for (const std::string& volume : volumes_shared_by(view, task)) {
    view.each_task_of_node(node, [&](const store::Row<Task>& other) {
      if (!other->ended() && !view.service(other->service) &&
          store::mounts_volume(view, *other, volume))
        found = other;
    });
  }
  return found;
}

// Whether the task's local volumes let it run on the node.
bool volumes_allow(const store::View& view, const Task& task, const store::Row<model::Node>& node) {
  if (removed_sharer(view, task, node->id)) return false;
  const std::vector<std::string> shared = volumes_shared_by(view, task);
  const VolumeGroup sharers =
      shared.empty() ? VolumeGroup() : SharedVolumes(view).group_of(view, shared);
  const std::optional<Home> home = home_in(view, sharers, task);
  if (!home) return suits_group(view, sharers, node);
  return home->policy == model::VolumePolicy::move || (!home->apart && home->node == node);
}

// Places the tasks of one service and spec. The references must outlive this object.
class GroupPass {
 public:
  GroupPass(store::Draft& draft, NodeLoads& loads, const Demand& demand, model::WallTime now)
      : draft_(draft), loads_(loads), demand_(demand), copies_(draft, demand), now_(now) {}

  // Tasks with a home go first, so that no other takes their room.
  Placed run(const store::TasksBySlot& tasks, const SharedVolumes& shared) {
    std::optional<VolumeGroup> sharers;
    std::vector<store::Row<Task>> free;
    VolumeChooser chooser(draft_, now_);
    for (const auto& [slot, id] : by_urgency(draft_, tasks)) {
      store::Row<Task> task = draft_.task(id);
      if (!task || task->node || !model::has_addresses_for(*task, demand_.spec->task)) continue;
      Result<VolumeFit> fit = chooser.fit(*task);
      if (!fit) {
        settle(task, {}, fit.error().message);
        continue;
      }
      demand_.volumes = std::move(*fit);
      if (!sharers) sharers = shared.group_of(draft_, volumes_shared_by(draft_, *task));
      if (!sharers->home && !sharers->services.empty()) {
        if (place_first_sharer(task, *sharers)) sharers.reset();  // they have a home now
        continue;
      }
      const std::optional<Home> home = home_in(draft_, *sharers, *task);
      if (home && keep_at_home(task, *home)) continue;
      Refusals ignored;
      if (demand_.volumes.is_empty()) {
        free.push_back(std::move(task));
      } else if (!try_node(task, demand_.volumes.preferred, ignored)) {
        spread({task});
      }
    }
    demand_.volumes = {};
    spread(free);
    return std::move(placed_);
  }

 private:
  // Places the task on `node` if that passes the filters.
  bool try_node(const store::Row<Task>& task, model::NodeId node, Refusals& refused) {
    const auto load = loads_.all().find(node);
    if (load == loads_.all().end() || !refused.passes(demand_, {load->second, copies_.on(node)}))
      return false;
    settle(task, node, "");
    copies_.add(*placed_.changed.back());
    return true;
  }

  // Places the task at its home, or lets it wait. Returns false if it must go elsewhere.
  bool keep_at_home(const store::Row<Task>& task, const Home& home) {
    Refusals refused;
    if (home.node && !home.is_split()) {
      const store::Row<Task> former = removed_sharer(draft_, *task, home.node->id);
      if (former && !store::is_silent(draft_, former->node)) {
        settle(task, {},
               "waiting for a task of the removed service " + former->service_name + " to stop");
        return true;
      }
      if (try_node(task, home.node->id, refused)) return true;
      if (fits_soon(draft_, demand_, *task, home.node)) {
        settle(task, {}, "waiting for a task on " + home.claim->hostname + " to stop");
        return true;
      }
    }
    if (home.policy == model::VolumePolicy::move) {
      const model::WallTime end = end_of_wait(home, demand_, *task, now_);
      if (end <= now_) return false;
      if (!placed_.retry_at || end < placed_.retry_at) placed_.retry_at = end;
    }
    settle(task, {}, wait_reason(home, refused.reasons()));
    return true;
  }

  // Chooses the node for all that share the task's volumes. Returns whether the task got one.
  bool place_first_sharer(const store::Row<Task>& task, const VolumeGroup& sharers) {
    if (!to_avoid_) to_avoid_ = nodes_to_avoid(draft_, sharers, loads_, demand_);
    const Result<std::set<model::NodeId>>& nodes = *to_avoid_;
    if (const std::optional<Home> home = home_of(draft_, *task)) {  // of a volume that isn't shared
      keep_at_home(task, *home);
    } else if (!nodes) {
      settle(task, {}, nodes.error().message);
    } else {
      demand_.volumes.barred.insert(nodes->begin(), nodes->end());
      spread({task});
    }
    return !draft_.task(task->id)->node.none();
  }

  void spread(const std::vector<store::Row<Task>>& tasks) {
    std::optional<Candidates> candidates;  // all nodes, or the one that the task is pinned to
    std::optional<std::string> reason;     // shared by the tasks that have the same candidates
    for (const store::Row<Task>& task : tasks) {
      if (!candidates || task->slot.node) {
        candidates.emplace(loads_, task->slot.node, demand_, copies_, now_);
        reason.reset();
      }
      if (!reason && !candidates->any()) reason = candidates->refused().explain();
      if (reason) {
        const std::string& tied = demand_.volumes.why_only;
        settle(task, {}, tied.empty() ? *reason : tied + ": " + *reason);
        continue;
      }
      settle(task, candidates->best(), "");
      candidates->placed(*placed_.changed.back());
    }
  }

  // Gives the task a node, or else the reason why it has none.
  void settle(const store::Row<Task>& before, model::NodeId node, const std::string& error) {
    if (!node && before->status.error == error) return;
    Task task = at_node(*before, node, now_);
    task.status.error = error;
    if (node) {
      task.generic_resources = *loads_.all().at(node).generic_share(demand_.reserved);
      task.volumes = demand_.volumes.volumes;
      hold_back_for_volumes(draft_, task, now_);
      enroll(draft_, task);
    }
    draft_.put(task);
    placed_.changed.push_back(draft_.task(task.id));
    loads_.follow(draft_, store::Replaced<Task>{before, placed_.changed.back()});
  }

  store::Draft& draft_;
  NodeLoads& loads_;
  Demand demand_;
  Copies copies_;
  model::WallTime now_;
  Placed placed_;
  std::optional<Result<std::set<model::NodeId>>> to_avoid_;  // for the first sharer
};

}  // namespace

Placed place_group(store::Draft& draft, NodeLoads& loads, const SharedVolumes& shared,
                   const store::TasksBySlot& tasks, model::WallTime now) {
  const store::Row<Task> first = tasks.empty() ? nullptr : draft.task(tasks.begin()->second);
  if (!first) return {};
  const store::Row<model::ServiceSpec> spec = draft.spec_of(*first);
  SKEP_ASSERT(spec != nullptr, "a task's spec is in the store as long as the task");
  Demand demand = demand_of(draft, *spec, {first->service, first->spec_version});
  demand.cut_off = cut_off_nodes(draft, first->service, spec->task);
  return GroupPass(draft, loads, demand, now).run(tasks, shared);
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
  if (!Refusals().passes(demand, {load, Copies(draft, demand, old.id).on(old.node)})) return false;
  if (!volumes_allow(draft, next, node)) return false;
  Task placed = at_node(next, old.node, now);
  placed.generic_resources = *load.generic_share(demand.reserved);
  placed.desired = TaskState::ready;
  placed.start_at = now;
  placed.start_after = old.id;
  placed.volumes = demand.volumes.volumes;
  enroll(draft, placed);
  draft.put(std::move(placed));
  Task leaving = old;
  leaving.outgoing = true;
  draft.put(std::move(leaving));
  return true;
}

// Whether the task is waiting to take over the capacity of another task on its node.
bool shares_place(const store::View& view, const Task& task) {
  const store::Row<Task> old = task.start_after ? view.task(task.start_after) : nullptr;
  return old && !old->ended() && old->node == task.node;
}

void enforce(store::Draft& draft, model::NodeId node_id, model::WallTime now) {
  const store::Row<model::Node> held = draft.node(node_id);
  if (!held || held->spec.availability != model::NodeAvailability::active) return;
  const model::Node& node = *held;
  std::vector<store::Row<Task>> tasks;
  draft.each_task_of_node(node_id, [&](const store::Row<Task>& task) {
    if (task->wanted() && !task->ended()) tasks.push_back(task);
  });
  std::sort(tasks.begin(), tasks.end(), [](const auto& a, const auto& b) { return a->id < b->id; });
  model::Resources left = node.description.resources;
  model::GenericClaims kept;
  for (const store::Row<Task>& row : tasks) {
    const store::Row<model::ServiceSpec> spec = draft.spec_of(*row);
    if (!spec) continue;
    Demand demand = demand_of(draft, *spec, {row->service, row->spec_version});
    model::GenericResources generic = row->generic_resources;
    if (shares_place(draft, *row)) {
      demand.reserved = {};
      generic.clear();
    }
    if (row->slot.node) demand.constraints.clear();  // they decide whether its slot exists
    left.nano_cpus -= demand.reserved.nano_cpus;
    left.memory_bytes -= demand.reserved.memory_bytes;
    const bool overfull = (demand.reserved.nano_cpus > 0 && left.nano_cpus < 0) ||
                          (demand.reserved.memory_bytes > 0 && left.memory_bytes < 0) ||
                          !kept.has_free(left.generic, generic);
    if (!overfull) kept.count(generic, 1);
    if (!overfull && model::matches_all(demand.constraints, node)) continue;
    if (overfull) {
      left.nano_cpus += demand.reserved.nano_cpus;
      left.memory_bytes += demand.reserved.memory_bytes;
    }
    Task task = *row;
    task.status.state = TaskState::rejected;
    task.status.message = "task rejected by constraint enforcer";
    task.status.error = "assigned node no longer meets constraints";
    task.status.timestamp = now;
    task.status.applied_at = now;
    draft.put(task);
  }
}

}  // namespace skep::scheduler
