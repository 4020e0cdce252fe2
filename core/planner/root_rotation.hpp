// Finishes a root rotation once every node has a certificate from the new root
// (core/identity/rotation.hpp explains why nodes that are down count).
//
// During a rotation the remaining nodes are kept in a set, so each renewal costs one lookup.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/planner/module.hpp"

namespace skep::planner {

class RootRotation final : public Module {
 public:
  std::string_view name() const override { return "root rotation"; }
  void start(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  // Replaces the old root once every node has a certificate from the new one.
  void decide(store::Draft& draft, model::WallTime now, Turn&) override;

 private:
  std::set<model::NodeId> remaining_nodes_;  // empty without a rotation
};

}  // namespace skep::planner
