// Keeps each service's task count equal to the count in its spec.
//
// It handles only the count. The rolling update (updates.hpp) decides which spec the tasks run.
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
  model::IdSource& ids_;
  std::set<model::ServiceId> changed_;
};

}  // namespace skep::planner
