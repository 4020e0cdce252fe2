// The interface for planner modules. Each module reconciles one aspect of the cluster.
//
// A module watches row changes in follow() and keeps derived state, such as which services need
// checking or which tasks have a deadline. In decide() it changes the draft to reconcile its
// aspect. The planner calls all modules in turn until none changes anything, so a module can rely
// on the others to continue its work and never calls them.
//
// All module state is derived from the rows. A new leader starts with new modules, as does a leader
// whose draft was dropped. Not thread-safe, but a module may be destroyed on any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string_view>

#include "core/model/time.hpp"
#include "core/planner/turn.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

class Module {
 public:
  virtual ~Module() = default;

  // Logged when the modules don't converge.
  virtual std::string_view name() const = 0;
  // Called first. Builds the state from `view`, without reading its tasks and claims. They are
  // many, so the planner reads them in steps and passes each one on. decide() then checks everything.
  virtual void start(const store::View& /*view*/) {}
  virtual void load_task(const store::View&, const store::Row<model::Task>&) {}
  virtual void load_claim(const store::View&, const store::Row<model::VolumeClaim>&) {}
  // One row has changed; `view` is the state after the change.
  virtual void follow(const store::View& view, const store::RowChange& change) = 0;
  // Changes the draft until this module has nothing left to do, or its turn is used up. `now` is the
  // leader's time and is stored in the rows. Must be cheap when there is nothing to do.
  virtual void decide(store::Draft& draft, model::WallTime now, Turn& turn) = 0;
  // When decide() must run again even if no row changes; nullopt: never.
  virtual std::optional<model::WallTime> next_deadline() const { return std::nullopt; }
};

}  // namespace skep::planner
