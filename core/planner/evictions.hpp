// Takes tasks off nodes that can't keep them: dead, drained and removed ones, and nodes that no
// longer meet a service's constraints or carry its reservations.
//
// What becomes of the slot is decided by the restart rules (core/orchestrator/restart.hpp). Whether
// the constraints of a *changed service* are still met is the business of its rolling update, which
// replaces one task after the other; here it is the node that has changed.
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
  std::set<model::NodeId> changed_;  // whether its tasks may stay has to be checked
};

}  // namespace skep::planner
