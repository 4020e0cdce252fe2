// Finishes a root rotation once every node has a certificate from the new root
// (core/identity/rotation.hpp explains why nodes that are down count).
//
// During a rotation the remaining nodes are kept in a set, so each renewal costs one lookup.
// SPDX-License-Identifier: Apache-2.0
#include <set>

#include "core/identity/rotation.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

class RootRotation final : public Module {
 public:
  std::string_view name() const override { return "root rotation"; }

  void start(const store::View& view) override {
    remaining_nodes_.clear();
    const store::Row<model::Cluster> cluster = view.cluster();
    if (!cluster || !cluster->root_rotation) return;
    view.each_node([&](const store::Row<model::Node>& node) {
      if (!identity::has_wanted_issuer(*cluster->root_rotation, *node))
        remaining_nodes_.insert(node->id);
    });
  }

  void on_cluster(const store::View& view, const Change<model::Cluster>& change) override {
    const auto& [before, after] = change;
    if (!before || !after || before->root_rotation != after->root_rotation) start(view);
  }

  void on_node(const store::View& view, const Change<model::Node>& change) override {
    remaining_nodes_.erase(change.row().id);
    const store::Row<model::Cluster> cluster = view.cluster();
    if (!change.after || !cluster || !cluster->root_rotation) return;
    if (!identity::has_wanted_issuer(*cluster->root_rotation, *change.after))
      remaining_nodes_.insert(change.after->id);
  }

  // Replaces the old root once every node has a certificate from the new one.
  void decide(store::Draft& draft, model::WallTime, Batch&) override {
    if (!remaining_nodes_.empty()) return;
    const store::Row<model::Cluster> cluster = draft.cluster();
    if (!cluster || !cluster->root_rotation) return;
    model::Cluster updated = *cluster;
    identity::finish_rotation(updated);
    draft.put(std::move(updated));
  }

 private:
  std::set<model::NodeId> remaining_nodes_;  // empty without a rotation
};

}  // namespace

std::unique_ptr<Module> make_root_rotation() {
  return std::make_unique<RootRotation>();
}

}  // namespace skep::planner
