// Runs the planner modules on a draft until they converge.
//
// A request (create a service, mark a node down, report task status) changes a Draft, and run()
// works out the consequences. Each module (core/planner/module.hpp) sees the changes and may make
// more, which the others see in turn, until a whole round changes nothing. The result is one
// transaction: a service with its tasks and their placements, or a node failure with all its
// consequences. A large decision takes several such batches (core/planner/batch.hpp).
//
// standard_modules() lists the modules. A new module needs one file, a line there and one in
// module.hpp. A feature brings its own (core/rules/features.hpp).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

// run() calls all modules repeatedly until none changes the draft, but at most this many times.
// Reaching the limit means that modules keep undoing each other's changes.
inline constexpr int kRoundsMax = 1000;

using Modules = std::vector<std::unique_ptr<Module>>;

// Returns the modules in calling order. `ids` is used for new tasks and must outlive the modules.
// `find_zone` gives the time zones of scheduled jobs.
Modules standard_modules(model::IdSource& ids, model::FindTimeZone find_zone = &model::only_utc);

class Planner {
 public:
  // `batch_reads` limits how much work, counted in row reads, each of the planner's modules does in
  // one batch. Tests lower it so that even small changes take several batches.
  explicit Planner(model::IdSource& ids, size_t batch_reads = kBatchReads,
                   model::FindTimeZone find_zone = &model::only_utc)
      : Planner([&ids, find_zone] { return standard_modules(ids, find_zone); }, batch_reads) {}
  explicit Planner(std::function<Modules()> make_modules, size_t batch_reads = kBatchReads)
      : make_modules_(std::move(make_modules)), batch_reads_(batch_reads), loading_(Loading()) {}

  // Discards all state and rebuilds it from `view`; the next run() checks everything. Call it
  // before the first run(), and whenever the changes of a run() are discarded instead of committed.
  void reset(const store::View& view);
  // Like reset(), but in steps: after invalidate(), call load() until it returns true. `view` must
  // not change between those calls. Freeing the planner's old modules is slow, so invalidate()
  // returns them for the caller to free on another thread.
  Modules invalidate();
  bool load(const store::View& view);

  // Lets the modules add a bounded amount of changes to `draft`, such as creating and placing
  // tasks. `now` is the leader's wall time, for the timestamps in stored objects. If the modules
  // never stop making changes, returns an `internal` error that names the ones still doing so. The
  // caller must then discard `draft` and call reset().
  Status run(store::Draft& draft, model::WallTime now);

  // Whether the last run() has left work undone, so that run() must be called again.
  bool unfinished() const { return unfinished_; }

  // When run() must be called again even if nothing changes; nullopt: never.
  std::optional<model::WallTime> next_deadline() const;

 private:
  // Passes the draft's new row changes to every module. Returns false if there were none.
  bool notify_modules(store::Draft& draft);

  struct Loading {
    // The volume claim and the task at which the next load() resumes; nullopt once all are read.
    std::optional<model::VolumeClaimId> claim = model::VolumeClaimId();
    std::optional<model::TaskId> task = model::TaskId();
  };

  std::function<Modules()> make_modules_;
  Modules modules_;  // empty until loading begins
  size_t batch_reads_;
  std::optional<Loading> loading_;
  bool unfinished_ = false;
};

}  // namespace skep::planner
