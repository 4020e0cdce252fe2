// Filters, ranking, and the error message for tasks that fit nowhere.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/scheduler.hpp"

#include <algorithm>
#include <array>
#include <compare>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "core/model/constraint.hpp"
#include "core/model/mounts.hpp"
#include "core/model/networks.hpp"

namespace skep::scheduler {
namespace {

using model::Task;
using model::TaskState;

// In the order in which the filters are applied.
enum class Refusal : uint8_t {
  not_available,
  resources,
  plugin,
  constraints,
  platform,
  copies,
  overlay,
  balancer
};
constexpr size_t kRefusals = 8;

struct Demand {
  const model::ServiceSpec* spec = nullptr;
  model::SpecKey key;
  std::vector<model::Constraint> constraints;
  model::Resources reserved;
  uint64_t copies_max = 0;
  std::vector<model::Platform> platforms;
  std::vector<std::string> volume_drivers;  // that a node may lack
  bool publishes = false;                   // the service has ports now, whatever this spec says
};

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
    Slot& slot = nodes_[task.node][task.slot];
    ++(task.outgoing ? slot.leaving : slot.staying);
  }
  size_t on(model::NodeId node) const {
    const auto held = nodes_.find(node);
    if (held == nodes_.end()) return 0;
    size_t sum = 0;
    for (const auto& [number, slot] : held->second) {
      sum += std::max(slot.staying, slot.leaving);
    }
    return sum;
  }

 private:
  struct Slot {
    size_t staying = 0;
    size_t leaving = 0;
  };
  std::map<model::NodeId, std::map<uint64_t, Slot>> nodes_;
};

std::string normal_architecture(std::string name) {
  if (name == "x86_64") return "amd64";
  if (name == "aarch64") return "arm64";
  return name;
}

bool platform_fits(const std::vector<model::Platform>& wanted, const model::Platform& have) {
  if (wanted.empty()) return true;
  return std::any_of(wanted.begin(), wanted.end(), [&](const model::Platform& platform) {
    return (platform.os.empty() || platform.os == have.os) &&
           (platform.architecture.empty() ||
            normal_architecture(platform.architecture) == normal_architecture(have.architecture));
  });
}

// "nfs" matches the plugin "nfs" or, in Docker's naming of managed plugins, "nfs:latest".
bool has_volume_driver(const model::Node& node, const std::string& name) {
  const std::vector<model::EnginePlugin>& plugins = node.description.plugins;
  return std::any_of(plugins.begin(), plugins.end(), [&](const model::EnginePlugin& plugin) {
    return plugin.type == "Volume" && (plugin.name == name || plugin.name == name + ":latest");
  });
}

// `copies`: how many replicas of the service the node holds already.
std::optional<Refusal> refusal(const Demand& demand, const NodeLoad& load, size_t copies) {
  const model::Node& node = *load.node;
  if (node.status.state != model::NodeState::ready || node.description.takes_no_tasks ||
      node.spec.availability != model::NodeAvailability::active) {
    return Refusal::not_available;
  }
  const model::Resources& total = node.description.resources;
  if ((demand.reserved.nano_cpus > 0 &&
       demand.reserved.nano_cpus > total.nano_cpus - load.reserved_nano_cpus) ||
      (demand.reserved.memory_bytes > 0 &&
       demand.reserved.memory_bytes > total.memory_bytes - load.reserved_memory_bytes)) {
    return Refusal::resources;
  }
  for (const std::string& driver : demand.volume_drivers) {
    if (!has_volume_driver(node, driver)) return Refusal::plugin;
  }
  if (!model::matches_all(demand.constraints, node)) return Refusal::constraints;
  if (!platform_fits(demand.platforms, node.description.platform)) return Refusal::platform;
  if (demand.copies_max > 0 && copies >= demand.copies_max) return Refusal::copies;
  const std::vector<model::EnginePlugin>& plugins = node.description.plugins;
  if (!demand.spec->task.networks.empty() &&
      std::ranges::count(plugins, model::EnginePlugin{"Network", "overlay"}) == 0) {
    return Refusal::overlay;
  }
  if (demand.publishes &&
      std::ranges::count(plugins, "Balancer", &model::EnginePlugin::type) == 0) {
    return Refusal::balancer;
  }
  return std::nullopt;
}

std::string nodes_text(size_t count) {
  return std::to_string(count) + (count == 1 ? " node" : " nodes");
}

// Docker's wording; tests and users rely on it.
std::string explain(const std::array<size_t, kRefusals>& counts) {
  const std::array<std::string, kRefusals> pieces = {
      nodes_text(counts[0]) + " not available for new tasks",
      "insufficient resources on " + nodes_text(counts[1]),
      "missing plugin on " + nodes_text(counts[2]),
      "scheduling constraints not satisfied on " + nodes_text(counts[3]),
      "unsupported platform on " + nodes_text(counts[4]),
      "max replicas per node limit exceed",
      "no overlay network driver on " + nodes_text(counts[6]),
      "no load balancer for published ports on " + nodes_text(counts[7])};
  std::vector<size_t> order;
  for (size_t i = 0; i < kRefusals; ++i) {
    if (counts[i] > 0) order.push_back(i);
  }
  std::stable_sort(order.begin(), order.end(),
                   [&](size_t a, size_t b) { return counts[a] > counts[b]; });
  std::string text = "no suitable node";
  for (size_t i = 0; i < order.size(); ++i) text += (i == 0 ? " (" : "; ") + pieces[order[i]];
  return order.empty() ? text : text + ")";
}

// The branch of the spread tree that a node is in: one label value per preference, outermost first.
std::vector<std::string> branch_of(const Demand& demand, const model::Node& node) {
  std::vector<std::string> branch;
  if (!demand.spec->task.placement) return branch;
  for (const std::string& over : demand.spec->task.placement->spread_over) {
    std::string_view key = over;
    const model::Labels* labels = nullptr;
    if (key.starts_with("node.labels.")) {
      labels = &node.spec.labels;
      key.remove_prefix(std::string_view("node.labels.").size());
    } else if (key.starts_with("engine.labels.")) {
      labels = &node.description.engine_labels;
      key.remove_prefix(std::string_view("engine.labels.").size());
    }
    const auto it = labels ? labels->find(std::string(key)) : model::Labels::const_iterator{};
    branch.push_back(labels && it != labels->end() ? it->second : std::string());
  }
  return branch;
}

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
  Candidates(const NodeLoads& loads, const Demand& demand, Copies copies, model::WallTime now)
      : loads_(loads), demand_(demand), copies_(std::move(copies)), now_(now) {
    for (const auto& [id, load] : loads.all()) {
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
  const std::array<size_t, kRefusals>& refused() const { return refused_; }

 private:
  struct Branch {
    // The service's task count in each enclosing subtree, outermost first; shared with siblings.
    std::vector<size_t*> totals;
    std::vector<Rank> nodes;  // a heap, the best in front
  };

  // Appends the node to the branch if it passes the filters, and returns whether it did.
  bool consider(Branch& branch, const NodeLoad& load) {
    if (const auto why = refusal(demand_, load, copies_.on(load.node->id))) {
      ++refused_[static_cast<size_t>(*why)];
      return false;
    }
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
  Copies copies_;  // empty without a limit on them
  model::WallTime now_;
  std::map<std::vector<std::string>, Branch> branches_;  // keyed by label values
  std::map<std::vector<std::string>, size_t> totals_;    // keyed by prefixes of those
  std::array<size_t, kRefusals> refused_{};
  Branch* best_ = nullptr;
};

Demand demand_of(const store::View& view, const model::ServiceSpec& spec,
                 const model::SpecKey& key) {
  Demand demand{&spec, key};
  const store::Row<model::Service> service = view.service(key.service);
  demand.publishes = service && !service->ports.empty();
  if (spec.task.reservations) demand.reserved = *spec.task.reservations;
  demand.volume_drivers = model::foreign_volume_drivers(spec.task.container.mounts);
  if (!spec.task.placement) return demand;
  demand.copies_max = spec.task.placement->max_replicas_per_node;
  demand.platforms = spec.task.placement->platforms;
  for (const std::string& text : spec.task.placement->constraints) {
    // Constraints were validated with the spec. An invalid one that an older version accepted never
    // matches.
    demand.constraints.push_back(
        model::parse_constraint(text).value_or(model::Constraint{"node.id", true, text}));
  }
  return demand;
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

}  // namespace

std::vector<store::Row<Task>> place_group(store::Draft& draft, NodeLoads& loads,
                                          const store::TasksBySlot& tasks, model::WallTime now) {
  std::vector<store::Row<Task>> changed;
  const store::Row<Task> first = tasks.empty() ? nullptr : draft.task(tasks.begin()->second);
  if (!first) return changed;
  const store::Row<model::ServiceSpec> spec = draft.spec_of(*first);
  SKEP_ASSERT(spec != nullptr, "a task's spec is in the store as long as the task");
  const Demand demand = demand_of(draft, *spec, {first->service, first->spec_version});
  const auto settle = [&](const store::Row<Task>& before, model::NodeId node, std::string error) {
    Task task = at_node(*before, node, now);
    task.status.error = std::move(error);
    draft.put(task);
    changed.push_back(draft.task(task.id));
    loads.follow(draft, store::Replaced<Task>{before, changed.back()});
  };

  Candidates candidates(loads, demand, Copies(draft, demand), now);
  std::optional<std::string> reason;  // shared by all tasks after the first that fails
  for (const auto& [slot, id] : tasks) {
    const store::Row<Task> task = draft.task(id);
    if (!task || task->node || !model::has_addresses_for(*task, spec->task)) continue;
    if (!reason && !candidates.any()) reason = explain(candidates.refused());
    if (reason) {
      if (task->status.error != *reason) settle(task, {}, *reason);
      continue;
    }
    settle(task, candidates.best(), "");
    candidates.placed(*changed.back());
  }
  return changed;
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
  const Demand demand = demand_of(draft, *spec, {next.service, next.spec_version});
  if (refusal(demand, load, Copies(draft, demand, old.id).on(old.node))) return false;
  Task placed = at_node(next, old.node, now);
  placed.desired = TaskState::ready;
  placed.start_at = now;
  placed.start_after = old.id;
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
  for (const store::Row<Task>& row : tasks) {
    const store::Row<model::ServiceSpec> spec = draft.spec_of(*row);
    if (!spec) continue;
    Demand demand = demand_of(draft, *spec, {row->service, row->spec_version});
    if (shares_place(draft, *row)) demand.reserved = {};
    left.nano_cpus -= demand.reserved.nano_cpus;
    left.memory_bytes -= demand.reserved.memory_bytes;
    const bool overfull = (demand.reserved.nano_cpus > 0 && left.nano_cpus < 0) ||
                          (demand.reserved.memory_bytes > 0 && left.memory_bytes < 0);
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
