// The planner module that raises the cluster's feature level.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/feature_level.hpp"

#include <algorithm>
#include <map>

#include "core/data/early.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

using model::FeatureLevel;

class FeatureLevels final : public Module {
 public:
  std::string_view name() const override { return "feature levels"; }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    const model::Node& node = change.row();
    managers_.erase(node.id);
    if (change.after && requests::is_or_becomes_manager(node))
      managers_[node.id] = node.description.feature_level;
  }

  // Raises the cluster's feature level if all managers support a higher one, unless the cluster's
  // spec sets hold_feature_level.
  void decide(store::Draft& draft, model::WallTime, Batch& batch) override {
    // Each step is committed before the next, and so before the level rises further.
    if (data::is_early(draft) && !std::exchange(batch.unfinished, true))
      data::complete_early_rows(draft);
    if (batch.unfinished) return;
    const store::Row<model::Cluster> cluster = draft.cluster();
    if (!cluster || managers_.empty() || cluster->spec.hold_feature_level == true) return;
    FeatureLevel lowest = model::kNewestFeatureLevel;
    for (const auto& [id, level] : managers_) lowest = std::min(lowest, level);
    if (lowest <= cluster->feature_level) return;
    model::Cluster updated = *cluster;
    updated.feature_level = lowest;
    draft.put(std::move(updated));
  }

 private:
  std::map<model::NodeId, model::FeatureLevel> managers_;
};

}  // namespace

std::unique_ptr<Module> make_feature_level() {
  return std::make_unique<FeatureLevels>();
}

}  // namespace skep::planner
