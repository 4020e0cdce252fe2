// The planner module that raises the feature level, and the checks of requests against it.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/feature_level.hpp"

#include <algorithm>
#include <map>

#include "core/base/text.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

using model::FeatureLevel;

bool counts(const model::Node& node) {
  return node.manager || node.spec.role == model::NodeRole::manager ||
         node.role == model::NodeRole::manager;
}

class FeatureLevels final : public Module {
 public:
  std::string_view name() const override { return "feature levels"; }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    const model::Node& node = change.row();
    managers_.erase(node.id);
    if (change.after && counts(node)) managers_[node.id] = node.description.feature_level;
  }

  // Raises the cluster's level if all managers support a higher one.
  void decide(store::Draft& draft, model::WallTime, Batch&) override {
    const store::Row<model::Cluster> cluster = draft.cluster();
    if (!cluster || managers_.empty()) return;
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

std::string described(const model::Node& node) {
  const std::string& name = node.spec.name.empty() ? node.description.hostname : node.spec.name;
  return "node " + (name.empty() ? node.id.str() : name);
}

Status needs_level(const store::View& view, FeatureLevel level, std::string_view what) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || cluster->feature_level >= level) return {};
  std::vector<std::string> old;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (counts(*node) && node->description.feature_level < level) old.push_back(described(*node));
  });
  if (old.empty()) {
    return fail(ErrorKind::unavailable,
                std::string(what) +
                    " will be possible in a moment: the last manager has just been upgraded");
  }
  return fail(ErrorKind::precondition, std::string(what) + " needs all managers to run skep " +
                                           std::string(model::first_version(level)) +
                                           " or newer; " + model::join(old, ", ") +
                                           (old.size() > 1 ? " don't yet" : " doesn't yet"));
}

Status can_manage(const store::View& view, FeatureLevel program, std::string_view who) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || program >= cluster->feature_level) return {};
  return fail(ErrorKind::precondition,
              std::string(who) +
                  " can't be a manager of this cluster: its skep is too old to read "
                  "what the managers write; upgrade it to " +
                  std::string(model::first_version(cluster->feature_level)) + " or newer first");
}

}  // namespace skep::planner
