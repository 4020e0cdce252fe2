// Recognizes an outage from the returns of nodes, and computes the share of those that are back.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/outages.hpp"

#include <algorithm>
#include <utility>

namespace skep::scheduler {
namespace {

// Whether the node went down together with nearly all others, and hasn't returned yet.
bool is_in_wide_outage(const model::Node& node) {
  return node.is_down() && node.status.away_until;
}

// Whether the node could take such a task if it had no others.
bool could_take(const Demand& demand, const store::Row<model::Node>& node) {
  NodeLoad empty;
  empty.node = node;
  return Refusals().passes(demand, {empty});
}

// Whether the node can't take such a task now, but is expected to once it has booted. A node that
// has just `returned` may still be starting its drivers.
bool is_missing(const Demand& demand, const store::Row<model::Node>& node,
                const std::set<model::NodeId>& returned) {
  if (!node || node->has_left() || node->spec.availability != model::NodeAvailability::active)
    return false;
  return (node->is_down() || node->is_shutting_down() || returned.contains(node->id)) &&
         model::matches_all(demand.constraints, *node) && !could_take(demand, node);
}

// Counts of the nodes that can run a service.
struct NodeCounts {
  int64_t missing = 0;
  int64_t present = 0;
  int64_t survivors = 0;  // the present nodes that weren't away
  int64_t tasks = 0;      // the service's active tasks on the present nodes
};

NodeCounts count_nodes(const Demand& demand, const NodeLoads& loads,
                       const std::set<model::NodeId>& returned) {
  NodeCounts counts;
  for (const auto& [id, load] : loads.all()) {
    if (could_take(demand, load.node)) {
      ++counts.present;
      if (!returned.contains(id)) ++counts.survivors;
      counts.tasks += loads.presence(demand.key.service, id).active;
    } else if (is_missing(demand, load.node, returned)) {
      ++counts.missing;
    }
  }
  return counts;
}

}  // namespace

void Returns::on_node(const model::Node* before, const model::Node* after) {
  if (!before || !after || after->is_down()) return;
  const uint64_t boot = before->description.boot_id;
  if (before->is_down() || (boot != 0 && boot != after->description.boot_id))
    undated_[after->id] = before->is_down();
}

void Returns::advance(const store::View& view, model::WallTime now) {
  if (!last_) {
    last_ = now;
    wait_end_ = now + kReturnGrace;
    // The last leader may have seen these nodes boot. A boot id is the time of the boot by the
    // node's clock; if that clock was far off, the boot is missed.
    view.each_node([&](const store::Row<model::Node>& node) {
      const model::WallTime boot{static_cast<int64_t>(node->description.boot_id)};
      if (boot <= node->meta.created_at || now < boot || boot + kReturnGrace <= now) return;
      nodes_.insert(node->id);
      outage_end_ = std::max(outage_end_, boot + kReturnGrace);
    });
  }
  if (wait_end_ <= now) nodes_.clear();
  for (const auto& [node, was_down] : std::exchange(undated_, {})) {
    last_ = now;
    if (nodes_.insert(node).second) wait_end_ = now + kReturnGrace;
    // If the managers never noticed that this node was off, they have yet to notice the others.
    outage_end_ = std::max(outage_end_, was_down ? now : wait_end_);
  }
}

OutageShare::OutageShare(const store::View& view, const Returns& returns, const NodeLoads& loads,
                         const Demand& demand, const std::vector<store::Row<model::Task>>& tasks,
                         model::WallTime now, store::Budget& budget) {
  if (returns.wait_end_ <= now) return;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*view.service(demand.key.service));
  if (spec->settings.node_loss_grace) return;
  std::optional<NodeCounts> counts;
  const auto was_lost_in_outage = [&](const model::Task& task, const model::Node& node) {
    // Either no node could take the task before the last return, or the task was created since,
    // and all nodes that could take it were away together with its own.
    const bool was_pending = task.meta.created_at && task.meta.created_at < returns.last_;
    const bool was_away_too = returns.nodes_.contains(node.id)
                                  ? !node.is_down()
                                  : node.status.down_since < returns.outage_end_;
    if (!was_pending && (!was_away_too || node.is_shutting_down())) return false;
    if (!counts) counts = count_nodes(demand, loads, returns.nodes_);
    return counts->present > 0 &&
           (was_pending || counts->survivors == 0 || is_in_wide_outage(node));
  };
  for (const store::Row<model::Task>& task : tasks) {
    if (task->slot.node || task->made_for.rollout) continue;
    view.each_task_of_slot(task->service, task->slot, [&](const store::Row<model::Task>& former) {
      const store::Row<model::Node> node = view.node(former->node);
      if (is_missing(demand, node, returns.nodes_) && was_lost_in_outage(*task, *node))
        missing_[task->id] = node;
    });
  }
  if (counts) budget.charge(loads.all().size() / kNodesPerRead);
  if (missing_.empty()) return;
  // A job has no number of replicas, so its unfinished tasks stand for that.
  const auto* mode = std::get_if<model::Replicated>(&spec->mode);
  const int64_t unfinished = counts->tasks + std::ssize(tasks);
  const int64_t replicas = mode ? static_cast<int64_t>(mode->replicas) : unfinished;
  const int64_t nodes = counts->present + counts->missing;
  const int64_t share = (replicas * counts->present + nodes - 1) / nodes;
  share_left_ = share - (unfinished - std::ssize(missing_));
}

store::Row<model::Node> OutageShare::awaited_node(model::TaskId task) {
  const auto found = missing_.find(task);
  if (found == missing_.end()) return nullptr;
  // A share is rounded up, so the first node gets a task of every service. After a wide outage that
  // could be thousands, and the missing nodes may never have stopped running them.
  if (is_in_wide_outage(*found->second) || share_left_ <= 0) return found->second;
  --share_left_;
  return nullptr;
}

}  // namespace skep::scheduler
