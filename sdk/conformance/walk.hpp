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
  size_t first_down() const;
  Object& object() { return object_; }

  json request(size_t step) const { return steps_[step].request(object_); }
  // Runs the step and records it if it succeeds.
  Outcome take(size_t step);
  uint64_t begin_step(size_t step);
  void remember(size_t step, const Outcome& outcome);
  // Runs the mutating steps in [`from`, `to`) that aren't done yet.
  Status take_changes(size_t from, size_t to);
  // Runs the up steps, and checks the object.
  Status bring_up();
  // Runs all remaining steps.
  Status finish(size_t from);

  // Makes the host forget the object, as if its store predated the first step.
  void forget() {
    known_ = false;
    done_.clear();
    object_.handle = nullptr;
  }

  // The requests with which the host restores the object after a restart.
  std::vector<json> restore_requests() const;

  // Restarts the driver on the same directories: load, configure, restore (if the host knows this
  // object), restore_done, ready.
  Status restart();
  // Checks that the object exists once and is intact, if the steps so far have made it.
  Status check_there();
  // Checks that the object is in no list, and that nothing of it is left on the node.
  Status check_gone();

 private:
  Walk(Run& run, Driver& driver, Object object)
      : run_(run), driver_(driver), steps_(run.kind().life(driver)), object_(std::move(object)) {}

  Run& run_;
  Driver& driver_;
  std::vector<Step> steps_;
  Object object_;
  std::vector<std::string> done_;
  bool known_ = false;
};

}  // namespace skep::conformance
