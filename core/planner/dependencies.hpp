// Ends the waits of services whose dependencies are met (core/update/conditions.hpp).
//
// The request that stores a new version sets Service::waits_for. This module keeps those words true
// and finally clears them. It never sets them again: a dependency that fails later holds nothing
// back. A waiting service is checked when it, a dependency, a task of one or a node changes.
//
// The rules: docs/semantics.md#dependencies
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>

#include "core/planner/module.hpp"
#include "core/update/conditions.hpp"

namespace skep::planner {

class Dependencies final : public Module {
 public:
  std::string_view name() const override { return "dependencies"; }
  void start(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;

 private:
  void follow_service(const store::View& view, const store::Replaced<model::Service>& change);
  void follow_task(const model::Task& task);
  void wake(std::string_view dependency);

  // The waiting services, under each of their dependencies' names in lower case.
  std::map<std::string, std::set<model::ServiceId>> waiting_;
  update::AwaitedServices awaited_;
  DueSet<model::ServiceId> due_;
  // A task has returned with its node in this round, so another round follows. By then the task is
  // stopped again if it has lost its cluster volume.
  bool skips_round_ = false;
};

}  // namespace skep::planner
