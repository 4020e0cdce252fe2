// Steps an object through its lifecycle and tracks it as a host would.
//
// The host persists its intent before the first step. After a crash it therefore restores the
// object whether or not that step succeeded. A Walk keeps the same record.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "sdk/conformance/case.hpp"

namespace skep::conformance {

class Walk {
 public:
  // Creates object `number` of the run's kind. Requires a loaded driver.
  static Result<Walk> begin(Run& run, Driver& driver, int number);

  // The lifecycle's steps: up, read, down.
  const std::vector<Step>& steps() const { return steps_; }
  // Indices of the mutating steps, in order.
  std::vector<size_t> changes() const;
  Object& object() { return object_; }

  json request(size_t step) const { return steps_[step].request(object_); }
  // Runs the step and records it if it succeeds.
  Outcome take(Driver& driver, size_t step);
  uint64_t begin_step(Driver& driver, size_t step);
  void remember(size_t step, const Outcome& outcome);
  // Runs the mutating steps in [`from`, `to`) that aren't done yet.
  Status take_changes(Driver& driver, size_t from, size_t to);
  // Runs all remaining steps.
  Status finish(Driver& driver, size_t from);

  // Whether the driver must list it now.
  bool exists() const { return run_->kind().exists_after(done_); }
  // Makes the host forget the object, as if its store predated the first step.
  void forget() {
    known_ = false;
    done_.clear();
  }

  // The request with which the host restores the object after a restart.
  json restore_request() const;

  // Restarts the driver on the same directories: load, configure, restore (if the host knows this
  // object), restore_done, ready.
  Status restart(Driver& driver);
  // Check that existing() and the external state match the mutating steps so far: the object exists
  // once and is intact, or doesn't exist.
  Status check_there(Driver& driver);
  Status check_gone(Driver& driver);

 private:
  Walk(Run& run, std::vector<Step> steps, Object object)
      : run_(&run), steps_(std::move(steps)), object_(std::move(object)) {}

  Run* run_;
  std::vector<Step> steps_;
  Object object_;
  std::vector<std::string> done_;
  bool known_ = false;
};

}  // namespace skep::conformance
