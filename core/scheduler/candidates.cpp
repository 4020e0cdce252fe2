// Keeps the pools of eligible nodes up to date, and searches a pool for the best node.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/candidates.hpp"

#include <algorithm>

#include "core/scheduler/spread.hpp"

namespace skep::scheduler {
namespace {

// Each NodePool caches which nodes meet one set of placement constraints. This limits the node
// entries in all NodePools together, to about 100 MB.
constexpr size_t kPoolMembersMax = 640'000;

// Updates the entry of a changed node in `pool`, the cache of the nodes that meet the constraints
// of `demand`, sorted by load. `load` is null if the node was removed.
void refresh_member(NodePool& pool, const Demand& demand, model::NodeId node,
                    const NodeLoad* load) {
  NodePool::Member& member = pool.members[node];
  bool eligible = member.place.has_value();
  if (eligible) member.branch->erase(*std::exchange(member.place, std::nullopt));
  if (!eligible) pool.excluded.erase(node);
  if (load == nullptr) {
    pool.members.erase(node);
    return;
  }
  if (member.row != load->node) {
    member.row = load->node;
    member.branch = &pool.branches[branch_of(demand, *member.row)];
    const bool is_open =
        demand.spec->settings.stays_on_drain ? member.row->is_ready() : takes_tasks(*member.row);
    eligible = is_open && model::matches_all(demand.constraints, *member.row);
  }
  if (eligible) member.place = member.branch->emplace(load->active_tasks, node).first;
  if (!eligible) pool.excluded.insert(node);
}

}  // namespace

size_t copies_on(const store::View& view, const Demand& demand, model::NodeId node,
                 model::TaskId without) {
  if (demand.copies_max == 0) return 0;
  std::map<model::Slot, std::pair<size_t, size_t>> slots;  // staying and leaving tasks
  view.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    if (task->service != demand.key.service || task->ended() || task->id == without) return;
    ++(task->stops_for.successor ? slots[task->slot].second : slots[task->slot].first);
  });
  size_t copies = 0;
  for (const auto& [slot, tasks] : slots) copies += std::max(tasks.first, tasks.second);
  return copies;
}

Offer offer_of(const store::View& view, const NodeLoads& loads, const Demand& demand,
               const NodeLoad& load) {
  if (demand.copies_max == 0) return {load};
  const Presence there = loads.presence(demand.key.service, load.node->id);
  const bool may_pair = there.outgoing > 0 && there.outgoing < there.tasks;
  return {load,
          may_pair ? copies_on(view, demand, load.node->id) : static_cast<size_t>(there.tasks)};
}

const NodePool& NodePools::pool_for(const Demand& demand, NodeLoads& loads, store::Budget& budget) {
  const std::vector<model::NodeId>& changes = loads.changes();
  const size_t nodes = loads.all().size();
  if (changes.size() == NodeLoads::kChangesMax || pools_.size() * nodes > kPoolMembersMax) {
    pools_.clear();
    loads.forget_changes();
  }
  Key key;
  for (const auto& [name, equal, value] : demand.constraints)
    key.first.push_back(name + (equal ? "==" : "!=") + value);
  if (demand.spec->settings.stays_on_drain) key.first.emplace_back(model::kOnDrainLabel);
  if (demand.spec->task.placement) key.second = demand.spec->task.placement->spread_over;
  NodePool& pool = pools_[key];
  const size_t behind = pool.members.empty() ? nodes : changes.size() - pool.changes_seen;
  if (behind >= nodes) {
    pool = {};
    for (const auto& [node, load] : loads.all()) refresh_member(pool, demand, node, &load);
    budget.charge(2 * nodes / kNodesPerRead);
  } else {
    for (size_t i = pool.changes_seen; i < changes.size(); ++i) {
      const auto load = loads.all().find(changes[i]);
      refresh_member(pool, demand, changes[i], load == loads.all().end() ? nullptr : &load->second);
    }
    budget.charge(2 * behind / kNodesPerRead);
  }
  // Leave the last entry of `changes` marked as unseen. If the node that it names changes again, no
  // new entry is appended, so the next call would otherwise miss that change.
  pool.changes_seen = changes.empty() ? 0 : changes.size() - 1;
  return pool;
}

Candidates::Candidates(const store::View& view, const NodeLoads& loads, const NodePool& pool,
                       const Demand& demand, model::WallTime now)
    : view_(view), loads_(loads), pool_(pool), demand_(demand), now_(now) {
  std::unordered_map<const NodePool::ByLoad*, size_t> tasks;
  if (pool.branches.size() > 1) {
    for (const auto& [node, presence] : loads.footprint(demand.key.service).nodes) {
      ++looked_at_;
      const auto member = pool.members.find(node);
      if (member != pool.members.end())
        tasks[member->second.branch] += static_cast<size_t>(presence.active);
    }
  }
  for (const auto& [labels, nodes] : pool.branches) {
    Branch& branch = branches_.emplace_back(Branch{nodes.begin(), nodes.end()});
    for (auto label = labels.begin(); label != labels.end(); ++label) {
      branch.totals.push_back(&totals_[std::vector(labels.begin(), label + 1)]);
      *branch.totals.back() += tasks[&nodes];
    }
  }
}

void Candidates::rank(Branch& branch, model::NodeId node) {
  ++looked_at_;
  const NodeLoad& load = loads_.all().at(node);
  const size_t failures = load.recent_failures(demand_.key, now_);
  const auto of_service = static_cast<size_t>(loads_.presence(demand_.key.service, node).active);
  const size_t for_disk = load.node->description.low_on_disk ? 1 : 0;
  branch.ranked.push_back(
      {failures >= kFailuresThatCount ? failures : for_disk, of_service, load.active_tasks, node});
  std::ranges::push_heap(branch.ranked, std::greater());
}

model::NodeId Candidates::pop(Branch& branch) {
  const model::NodeId node = branch.ranked.front().node;
  std::ranges::pop_heap(branch.ranked, std::greater());
  branch.ranked.pop_back();
  return node;
}

// Returns how many active tasks of the service are on the candidate node that has the fewest.
size_t Candidates::fewest_of_service() const {
  std::map<int32_t, size_t> nodes = loads_.footprint(demand_.key.service).nodes_by_active;
  size_t without = pool_.members.size();
  for (const auto& [tasks, count] : nodes) without -= count;
  nodes[0] = without;
  for (const model::NodeId node : pool_.excluded)
    --nodes[loads_.presence(demand_.key.service, node).active];
  const auto first =
      std::ranges::find_if(nodes, [](const auto& entry) { return entry.second > 0; });
  return static_cast<size_t>(first->first);
}

void Candidates::settle(Branch& branch) {
  Refusals ignored;
  for (branch.settled = true;; pop(branch)) {
    for (; branch.next != branch.end; ++branch.next) {
      const auto [tasks, node] = *branch.next;
      if (!fewest_ && looked_at_ > pool_.excluded.size()) fewest_ = fewest_of_service();
      if (!branch.ranked.empty() &&
          branch.ranked.front() < Rank{0, fewest_.value_or(0), tasks, node})
        break;
      rank(branch, node);
    }
    if (branch.ranked.empty()) return;
    const NodeLoad& load = loads_.all().at(branch.ranked.front().node);
    if (ignored.passes(demand_, offer_of(view_, loads_, demand_, load))) return;
  }
}

bool Candidates::better(const Branch& a, const Branch& b) {
  const Rank& x = a.ranked.front();
  const Rank& y = b.ranked.front();
  if (x.failures != y.failures) return x.failures < y.failures;
  for (size_t i = 0; i < a.totals.size(); ++i) {
    if (*a.totals[i] != *b.totals[i]) return *a.totals[i] < *b.totals[i];
  }
  return x < y;
}

model::NodeId Candidates::best() {
  best_ = nullptr;
  for (Branch& branch : branches_) {
    if (!branch.settled) settle(branch);
    if (!branch.ranked.empty() && (best_ == nullptr || better(branch, *best_))) best_ = &branch;
  }
  return best_ ? best_->ranked.front().node : model::NodeId();
}

void Candidates::placed() {
  for (size_t* total : best_->totals) ++*total;
  rank(*best_, pop(*best_));
  best_->settled = false;
}

}  // namespace skep::scheduler
