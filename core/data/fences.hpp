// Begins and ends fences (core/model/fence.hpp) for those who need one. features/fence takes each through its phases.
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::data {

using FenceRow = store::Row<model::Fence>;

// Below this, a busy machine could miss its promises.
inline constexpr std::chrono::seconds kFenceWaitMin{10};

// The fence that isn't over of a volume, or of a task's id, on this node; or null.
FenceRow fence_on(const store::View& view, model::NodeId node, const std::string& name);
inline bool is_armed(const FenceRow& fence) {
  return fence && fence->phase >= model::Fence::Phase::armed &&
         fence->phase <= model::Fence::Phase::released;
}

// Whether it is armed, both its witnesses are up, and something could take over.
bool can_release(const store::View& view, const FenceRow& fence);

// Whether the other managers that are up could elect a leader.
bool quorum_outlives(const store::View& view, model::NodeId node);
bool can_witness(const store::Row<model::Node>& node);
// Two witnesses: `preferred` if it can, a manager, and then workers, so that the loss of all managers stops nothing.
// Errors: conflict, which says why the node can't be fenced.
Result<std::vector<model::NodeId>> choose_witnesses(const store::View& view, model::NodeId node,
                                                    model::NodeId preferred = {});
// Why `fence`, which may be null, isn't armed. Empty if it is, or is about to be.
std::string why_unarmed(const store::View& view, model::NodeId node, const FenceRow& fence);

// Keeps a fence with the `node`, `volumes`, `task`, `wait`, `may_replace` and `heard_limit` of `wanted`. While its node is up, one that
// differs or can replace nothing is lifted, and a new one follows once that is over. A silent node keeps what it has.
void keep_fence(store::Draft& draft, model::Fence wanted, model::NodeId preferred_witness,
                model::IdSource& ids);
// What it covers may go on. Both do nothing to a fence that is past that phase.
void lift_fence(store::Draft& draft, model::Fence fence);
// What it covers has ended, or has been replaced.
void close_fence(store::Draft& draft, model::Fence fence);

}  // namespace skep::data
