// Runs the steps of an object's lifecycle, records them, and restarts the driver between them.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/conformance/walk.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace skep::conformance {

Result<Walk> Walk::begin(Run& run, Driver& driver, int number) {
  SKEP_TRY_ASSIGN(Object object, run.kind().object(run, number));
  return Walk(run, driver, std::move(object));
}

std::vector<size_t> Walk::changes() const {
  std::vector<size_t> indices;
  for (size_t i = 0; i < steps_.size(); ++i) {
    if (steps_[i].place != Step::Place::read) indices.push_back(i);
  }
  return indices;
}

Outcome Walk::take(size_t step) {
  Outcome outcome = driver_.wait(begin_step(step));
  remember(step, outcome);
  return outcome;
}

uint64_t Walk::begin_step(size_t step) {
  if (steps_[step].place == Step::Place::up) known_ = true;
  return driver_.begin(*steps_[step].operation, request(step));
}

void Walk::remember(size_t step, const Outcome& outcome) {
  if (!outcome.ok()) return;
  const std::string name(steps_[step].operation->name);
  if (step == 0) object_.handle = outcome.field("handle");
  object_.replies[name] = outcome.reply;
  if (steps_[step].place == Step::Place::up) {
    if (std::ranges::find(done_, name) == done_.end()) done_.push_back(name);
  } else if (steps_[step].place == Step::Place::down) {
    const std::string& undone = steps_[step].undoes;
    if (!undone.empty()) {
      std::erase(done_, undone);
    } else if (!done_.empty()) {
      done_.pop_back();
    }
    if (step + 1 == steps_.size()) {
      done_.clear();
      known_ = false;
    }
  }
}

Status Walk::take_changes(size_t from, size_t to) {
  for (size_t i = from; i < to; ++i) {
    if (steps_[i].place == Step::Place::read) continue;
    SKEP_TRY(run_.ok(take(i)));
  }
  return {};
}

Status Walk::finish(size_t from) {
  SKEP_TRY(take_changes(from, steps_.size()));
  return check_gone();
}

size_t Walk::first_down() const {
  const auto down = std::ranges::find(steps_, Step::Place::down, &Step::place);
  return static_cast<size_t>(down - steps_.begin());
}

Status Walk::bring_up() {
  SKEP_TRY(take_changes(0, first_down()));
  return check_there();
}

std::vector<json> Walk::restore_requests() const {
  return known_ ? run_.kind().restore_requests(object_, done_) : std::vector<json>();
}

Status Walk::restart() {
  // The host may list an object whose first step never took effect, or whose last step already has.
  SKEP_TRY(run_.restart(driver_, restore_requests(), {SKEP_OK, SKEP_E_NOTFOUND}));
  if (!run_.kind().replayed_after_restart()) return {};
  const std::vector<std::string> told = done_;
  for (size_t i = 0; i < steps_.size(); ++i) {
    if (std::ranges::find(told, steps_[i].operation->name) == told.end()) continue;
    if (steps_[i].place == Step::Place::up) SKEP_TRY(run_.ok(take(i)));
  }
  return {};
}

Status Walk::check_there() {
  if (!run_.kind().exists_after(done_)) return {};
  SKEP_TRY_ASSIGN(const int64_t count, run_.kind().count(run_, driver_, object_.id));
  SKEP_TRY(run_.that(count == 1, fmt::format("{} exists once", object_.id),
                     fmt::format("it is listed {} times", count)));
  return run_.none(run_.kind().wrong_with(run_, driver_, object_, done_),
                   object_.id + " is as it was made");
}

Status Walk::check_gone() {
  SKEP_TRY_ASSIGN(const int64_t count, run_.kind().count(run_, driver_, object_.id));
  SKEP_TRY(run_.that(count == 0, fmt::format("{} is gone", object_.id), "it is still listed"));
  return run_.none(run_.kind().left_over(run_, driver_), "nothing of it is left");
}

}  // namespace skep::conformance
