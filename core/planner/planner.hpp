// Runs the planner modules on a draft until they converge.
//
// A request (create a service, mark a node down, report task status) changes a Draft, and run()
// works out the consequences. Each module (core/planner/module.hpp) sees the changes and may make
// more, which the others see in turn, until a whole round changes nothing. The result is one
// transaction: a service with its tasks and their placements, or a node failure with all its
// consequences.
//
// standard_modules() lists the modules. A new module needs one file and one line there.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "core/model/id_source.hpp"
#include "core/model/result.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

// More rounds than this for one draft mean that two modules undo each other's work: a bug.
inline constexpr int kRoundsMax = 1000;

using Modules = std::vector<std::unique_ptr<Module>>;

// Returns the modules in calling order. `ids` is used for new tasks and must outlive the modules.
Modules standard_modules(model::IdSource& ids);

class Planner {
 public:
  explicit Planner(model::IdSource& ids) : Planner(standard_modules(ids)) {}
  explicit Planner(Modules modules) : modules_(std::move(modules)) {}

  // Discards all state and rebuilds it from `view`; the next run() checks everything. Also required
  // after a draft is dropped.
  void reset(const store::View& view);

  // Runs until nothing changes. `now` is the leader's wall time and is stored in the rows. If the
  // modules don't converge, returns `internal` naming those that still make changes; the caller
  // must then drop the draft and call reset().
  Status run(store::Draft& draft, model::WallTime now);

  // When run() must be called again even if nothing changes; nullopt: never.
  std::optional<model::WallTime> next_deadline() const;

 private:
  // Passes the draft's journal to every module. Returns false if it was empty.
  bool notify_modules(store::Draft& draft);

  Modules modules_;
};

}  // namespace skep::planner
