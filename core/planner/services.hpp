// Keeps the number of tasks of each service at what its spec says.
//
// Only the number: which spec the tasks have is the business of the rolling update (updates.hpp).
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
