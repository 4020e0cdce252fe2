// A change that has been overtaken is no error: the next round starts from the present row.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/rules/requests.hpp"

#include <algorithm>

#include "core/data/fences.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/volume.pb.h"
#include "core/store/volumes.hpp"
#include "features/fence/feature.hpp"

namespace skep::fence {

model::FeatureRequest request_for(const model::FenceChange& change) {
  proto::FenceChange message;
  codec::encode(change, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime) {
  proto::FenceChange message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the change of a fence can't be decoded");
  SKEP_TRY_ASSIGN(const model::FenceChange change, codec::decode(message));
  const data::FenceRow stored = draft.get(change.id);
  if (!stored || stored->phase != change.from || change.to < change.from) return {};
  const bool is_taking_over =
      change.to == model::Fence::Phase::revoking || change.to == model::Fence::Phase::released;
  if (is_taking_over && !(stored->may_replace && store::is_silent(draft, stored->node))) return {};
  const store::Row<model::Task> task =
      change.to == model::Fence::Phase::released ? draft.task(stored->task) : nullptr;
  if (task) {
    model::Task fenced = *task;
    fenced.is_fenced = true;
    draft.put(std::move(fenced));
  }
  // No task comes back from a release, so nothing may lift its fence.
  if (task || change.to == model::Fence::Phase::over) data::close_fence(draft, *stored);
  model::Fence fence = *draft.get(change.id);
  fence.phase = std::max(fence.phase, change.to);
  fence.problem = change.problem;
  if (change.heard_at) fence.heard_at = change.heard_at;
  std::erase_if(fence.untold,
                [&](model::NodeId one) { return std::ranges::count(change.told, one) > 0; });
  draft.put(std::move(fence));
  return {};
}

}  // namespace skep::fence
