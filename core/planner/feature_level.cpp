// Tracks the level that each manager has reported; see the header.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/feature_level.hpp"

#include <algorithm>

namespace skep::planner {
namespace {

using model::FeatureLevel;

bool counts(const model::Node& node) {
  return node.manager || node.spec.role == model::NodeRole::manager ||
         node.role == model::NodeRole::manager;
}

}  // namespace

void FeatureLevels::start(const store::View& view) {
  view.each_node([&](const store::Row<model::Node>& node) {
    if (counts(*node)) managers_[node->id] = node->description.feature_level;
  });
}

void FeatureLevels::follow(const store::View&, const store::RowChange& change) {
  const auto* node = std::get_if<store::Replaced<model::Node>>(&change);
  if (node == nullptr) return;
  if (node->after && counts(*node->after)) {
    managers_[node->after->id] = node->after->description.feature_level;
  } else {
    managers_.erase((node->after ? node->after : node->before)->id);
  }
}

void FeatureLevels::decide(store::Draft& draft, model::WallTime, Turn&) {
  const store::Row<model::Cluster> cluster = draft.cluster();
  if (!cluster || managers_.empty()) return;
  FeatureLevel lowest = model::kNewestFeatureLevel;
  for (const auto& [id, level] : managers_) lowest = std::min(lowest, level);
  if (lowest <= cluster->feature_level) return;
  model::Cluster updated = *cluster;
  updated.feature_level = lowest;
  draft.put(std::move(updated));
}

std::string described(const model::Node& node) {
  const std::string& name = node.spec.name.empty() ? node.description.hostname : node.spec.name;
  return "node " + (name.empty() ? node.id.str() : name);
}

Status needs_level(const store::View& view, FeatureLevel level, std::string_view what) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || cluster->feature_level >= level) return {};
  std::string old;
  bool several = false;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (!counts(*node) || node->description.feature_level >= level) return;
    several = !old.empty();
    old += (several ? ", " : "") + described(*node);
  });
  if (old.empty()) {
    return fail(ErrorKind::unavailable,
                std::string(what) +
                    " will be possible in a moment: the last manager has just been upgraded");
  }
  return fail(ErrorKind::precondition, std::string(what) + " needs all managers to run skep " +
                                           std::string(model::first_version(level)) +
                                           " or newer; " + old +
                                           (several ? " don't yet" : " doesn't yet"));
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
