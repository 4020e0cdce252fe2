// Evicts tasks from dead, drained and removed nodes, and from nodes that no longer satisfy a
// service's constraints or reservations.
//
// The restart rules (core/orchestrator/restart.hpp) decide what happens to the slot. This module
// handles only node changes. The constraints of a *changed service* are enforced by its rolling
// update, which replaces tasks one by one.
//
// The rules: docs/semantics.md#node-availability, docs/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/model/id_source.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Evictions final : public Module {
 public:
  explicit Evictions(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "evictions"; }
  void reset(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now) override;

 private:
  void follow_node(const store::Replaced<model::Node>& change);
  void evict(store::Draft& draft, model::NodeId node, orchestrator::RestartCause cause,
             model::WallTime now);

  model::IdSource& ids_;
  std::map<model::NodeId, orchestrator::RestartCause> lost_;
  std::set<model::NodeId> changed_;  // nodes whose tasks must be checked again
};

}  // namespace skep::planner
