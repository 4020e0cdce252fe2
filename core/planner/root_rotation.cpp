// Tracks the nodes whose certificates are still from another root.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/root_rotation.hpp"

#include "core/identity/rotation.hpp"

namespace skep::planner {

void RootRotation::start(const store::View& view) {
  remaining_nodes_.clear();
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || !cluster->root_rotation) return;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (!identity::has_wanted_issuer(*cluster->root_rotation, *node))
      remaining_nodes_.insert(node->id);
  });
}

void RootRotation::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change)) {
    const bool same = cluster->before && cluster->after &&
                      cluster->before->root_rotation == cluster->after->root_rotation;
    if (!same) start(view);
    return;
  }
  const auto* node = std::get_if<store::Replaced<model::Node>>(&change);
  if (node == nullptr) return;
  if (!node->after) {
    remaining_nodes_.erase(node->before->id);
    return;
  }
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || !cluster->root_rotation) return;
  if (identity::has_wanted_issuer(*cluster->root_rotation, *node->after)) {
    remaining_nodes_.erase(node->after->id);
  } else {
    remaining_nodes_.insert(node->after->id);
  }
}

void RootRotation::decide(store::Draft& draft, model::WallTime, Turn&) {
  if (!remaining_nodes_.empty()) return;
  const store::Row<model::Cluster> cluster = draft.cluster();
  if (!cluster || !cluster->root_rotation) return;
  model::Cluster updated = *cluster;
  identity::finish_rotation(updated);
  draft.put(std::move(updated));
}

}  // namespace skep::planner
