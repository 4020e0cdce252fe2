// Gives each service the slots that its mode asks for (core/orchestrator/modes.hpp).
//
// A service is reconciled when its spec changes, and a job also when one of its tasks begins or
// ends. A change of a node concerns only that node's slot in each global service or job. The
// rolling update (updates.hpp) decides which spec the tasks run.
//
// The rules: docs/semantics.md#slots
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/model/id_source.hpp"
#include "core/orchestrator/reconcile.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Services final : public Module {
 public:
  explicit Services(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "services"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;

 private:
  void follow_service(const store::View& view, const store::Replaced<model::Service>& change);

  model::IdSource& ids_;
  std::set<model::ServiceId> global_;  // services and jobs
  // Of the services that are due, and of all jobs.
  std::map<model::ServiceId, orchestrator::Reconciler> reconcilers_;
  DueSet<model::ServiceId> due_;
  std::set<model::NodeId> changed_nodes_;
};

}  // namespace skep::planner
