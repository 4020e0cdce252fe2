// A fence is armed only if it could be of use, because it stops its node when both witnesses are lost.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/fences.hpp"

#include <algorithm>

#include "core/rules/networks.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

using Phase = model::Fence::Phase;

// A witness holds its promise for a quarter longer, so that runs out with the wait. A longer lease would only let a
// node that is cut off acknowledge more.
model::Nanoseconds lease_for(model::Nanoseconds wait) {
  return std::min<model::Nanoseconds>(wait / 5 * 4, std::chrono::seconds(20));
}

}  // namespace

FenceRow fence_on(const store::View& view, model::NodeId node, const std::string& name) {
  for (const FenceRow& fence : view.tagged<model::Fence>(store::name_tag(name))) {
    if (fence->node == node && fence->phase != Phase::over &&
        (fence->task || std::ranges::count(fence->volumes, name) > 0))
      return fence;
  }
  return nullptr;
}

bool can_release(const store::View& view, const FenceRow& fence) {
  const auto is_there = [&](model::NodeId one) { return can_witness(view.node(one)); };
  return is_armed(fence) && fence->may_replace && std::ranges::all_of(fence->witnesses, is_there);
}

bool quorum_outlives(const store::View& view, model::NodeId node) {
  size_t all = 0, left = 0;
  for (const store::Row<model::Node>& manager : view.tagged<model::Node>(store::kManagerTag)) {
    ++all;
    left += manager->id != node && !manager->is_down() && !manager->is_shutting_down();
  }
  return 2 * left > all;
}

bool can_witness(const store::Row<model::Node>& node) {
  return node && node->is_ready() && !node->is_shutting_down() && model::tunnel_address(*node) &&
         node->description.feature_level >= model::FeatureLevel::failover;
}

Result<std::vector<model::NodeId>> choose_witnesses(const store::View& view, model::NodeId node,
                                                    model::NodeId preferred) {
  const store::Row<model::Node> own = view.node(node);
  if (!own || !own->is_ready() || own->is_shutting_down())
    return fail(ErrorKind::conflict, "its node is away");
  if (view.cluster()->feature_level < model::FeatureLevel::failover ||
      own->description.feature_level < model::FeatureLevel::failover)
    return fail(ErrorKind::conflict, "its node or a manager has an older skep; upgrade it");
  std::vector<model::NodeId> chosen;
  const auto consider = [&](const store::Row<model::Node>& one) {
    if (chosen.size() < 2 && can_witness(one) && one->id != node &&
        std::ranges::count(chosen, one->id) == 0)
      chosen.push_back(one->id);
    return chosen.size() < 2;
  };
  consider(view.node(preferred));
  const std::vector<store::Row<model::Node>> managers =
      view.tagged<model::Node>(store::kManagerTag);
  for (const store::Row<model::Node>& manager : managers) {
    if (chosen.empty() || !view.node(chosen[0])->manager) consider(manager);
  }
  view.walk_nodes(
      {}, [&](const store::Row<model::Node>& one) { return one->manager || consider(one); });
  std::ranges::for_each(managers, consider);
  if (chosen.size() < 2) {
    const auto other = view.first<model::Node>(
        [&](const model::Node& one) { return !one.has_left() && !can_witness(view.node(one.id)); });
    if (!other || view.totals().nodes < 3)
      return fail(ErrorKind::conflict, "that takes three nodes; add one");
    return fail(
        ErrorKind::conflict,
        "it needs two witnesses, and " + other->shown_name() +
            (other->is_ready() && !other->is_shutting_down() ? " has an older skep" : " is down"));
  }
  if (!quorum_outlives(view, node))
    return fail(ErrorKind::conflict, "without " + own->shown_name() +
                                         " no leader could be elected; have three managers");
  return chosen;
}

std::string why_unarmed(const store::View& view, model::NodeId node, const FenceRow& fence) {
  if (is_armed(fence)) return "";
  if (fence && !fence->problem.empty()) return fence->problem;
  const auto witnesses = choose_witnesses(view, node);
  return witnesses ? "" : witnesses.error().message;
}

void keep_fence(store::Draft& draft, model::Fence wanted, model::NodeId preferred_witness,
                model::IdSource& ids) {
  wanted.wait = std::max<model::Nanoseconds>(wanted.wait, kFenceWaitMin);
  wanted.lease = lease_for(wanted.wait);
  FenceRow present = wanted.task ? fence_on(draft, wanted.node, wanted.task.str()) : nullptr;
  for (const std::string& volume : wanted.volumes)
    present = present ? present : fence_on(draft, wanted.node, volume);
  if (present) {
    model::Fence fence = *present;
    fence.wait = wanted.wait;
    fence.heard_limit =
        store::is_silent(draft, fence.node) ? wanted.heard_limit : model::WallTime();
    fence.may_replace = wanted.may_replace && std::ranges::includes(fence.volumes, wanted.volumes);
    draft.put(fence);
    if (!store::is_silent(draft, fence.node) &&
        (!fence.may_replace || fence.volumes != wanted.volumes || fence.lease != wanted.lease))
      lift_fence(draft, std::move(fence));
    return;
  }
  if (!wanted.may_replace) return;
  const auto witnesses = choose_witnesses(draft, wanted.node, preferred_witness);
  if (!witnesses) return;
  wanted.id = {ids.next()};
  wanted.heard_limit = {};
  wanted.witnesses = *witnesses;
  wanted.key = model::id_text(ids.next()) + model::id_text(ids.next());
  draft.put(std::move(wanted));
}

void lift_fence(store::Draft& draft, model::Fence fence) {
  if (fence.phase >= Phase::lifting) return;
  fence.phase = Phase::lifting;
  draft.put(std::move(fence));
}

void close_fence(store::Draft& draft, model::Fence fence) {
  if (fence.phase == Phase::over) return;
  fence.phase = Phase::over;
  fence.untold = fence.witnesses;
  fence.untold.push_back(fence.node);
  draft.put(std::move(fence));
}

}  // namespace skep::data
