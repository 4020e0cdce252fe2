// Gives each service the slots that its mode asks for (core/orchestrator/modes.hpp).
//
// A service is reconciled when its spec changes, and a job also when one of its tasks begins or
// ends. A change of a node concerns only that node's slot in each global service or job. The
// rolling update (updates.hpp) decides which spec the tasks run.
//
// The rules: docs/semantics.md#slots
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/model/id_source.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Services final : public Module {
 public:
  explicit Services(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "services"; }
  void reset(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now) override;

 private:
  void follow_service(const store::View& view, const store::Replaced<model::Service>& change);

  model::IdSource& ids_;
  std::set<model::ServiceId> global_;  // services and jobs
  std::set<model::ServiceId> jobs_;
  std::set<model::ServiceId> changed_;
  std::set<model::NodeId> changed_nodes_;
};

}  // namespace skep::planner
