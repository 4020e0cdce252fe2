// Conformance cases for the lifecycle of any driver's objects (such as volumes or networks):
// repeated, malformed, concurrent and cancelled calls, restarts, and a crash around each operation.
//
// The cases act like skepd. They record an object from before its creation until its removal
// succeeds. After a restart they restore the recorded objects, and retry the call whose reply was
// lost. The object must then exist exactly once, intact, finish its lifecycle, and leave no trace.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "lib/conformance/case.hpp"

namespace skep::conformance {
namespace {

// --- the walk
//
// A Walk takes a test object, such as a volume, through the driver calls (steps) of its lifecycle.
//
// It keeps the same record as skepd, which stores the object before the first call. After a crash
// the object is therefore restored whether or not that call succeeded.

class Walk {
 public:
  // Prepares to take test object `number` through the calls of its life cycle. Requires a loaded
  // driver.
  static Result<Walk> begin(Run& run, Driver& driver, int number);

  // The driver calls of the object's lifecycle, in order: setup, reads, teardown.
  const std::vector<Step>& steps() const { return steps_; }
  // Indices of the mutating steps, in order.
  std::vector<size_t> changes() const;
  size_t first_down() const;
  Object& object() { return object_; }

  json request(size_t step) const { return steps_[step].request(object_); }
  // Makes the driver call with index `step`. If it succeeds, the step is remembered as done.
  Outcome take(size_t step);
  uint64_t begin_step(size_t step);
  void remember(size_t step, const Outcome& outcome);
  // Runs the mutating steps with an index in [`from`, `to`).
  Status take_changes(size_t from, size_t to);
  // Runs the setup steps, and checks that the object exists and is intact.
  Status bring_up();
  // Runs the mutating steps from index `from` on, and checks that the object is gone.
  Status finish(size_t from);

  // Simulates that skepd has forgotten the test object, as if its stored state were older than the
  // object. The next restart() then sends the driver no `restore` request for it.
  void forget() {
    known_ = false;
    done_.clear();
    object_.handle = nullptr;
  }

  // The `restore` requests that skepd would send for the object after a restart of the driver.
  std::vector<json> restore_requests() const;

  // Restarts the driver on the same directories, and waits until it is ready. After loading, the
  // driver gets the calls `configure`, `restore` (only if the simulated skepd knows the test
  // object) and `restore_done`.
  Status restart();
  // If the test object should exist by now, checks that it is listed exactly once and is intact.
  Status check_there();
  // Checks that the driver no longer lists the test object, and left nothing of it on the node.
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
  // The restarted driver may answer NOTFOUND when asked to restore the object: the call that
  // creates the object may not have taken effect, or the call that removes it may already have.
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

// --- the cases

constexpr int kAtOnce = 16;
constexpr size_t kNestingLevels = 20'000;
constexpr int kLifeLimitS = 300;  // each step may take seconds on real storage
constexpr std::array<int64_t, 3> kKillAfterMs{0, 1, 5};
constexpr const char* kReplayedAfterRestart =
    "the host sends drivers of this kind the full state again";

Status repeated(Run& run, Driver& driver, Walk& walk) {
  for (size_t i = 0; i < walk.steps().size(); ++i) {
    const Step& step = walk.steps()[i];
    // Build the request once, before the first call, and repeat it unchanged. A request built later
    // could contain the handle (the driver's own data about the object) from the first reply, which
    // a caller that retries after losing that reply wouldn't have.
    const json request = walk.request(i);
    const Outcome first = walk.take(i);
    SKEP_TRY(run.ok(first));
    for (int again = 0; again < 2; ++again) {
      const Outcome repeat = driver.call(*step.operation, request);
      SKEP_TRY(run.same(first, repeat, step.volatile_fields));
    }
    SKEP_TRY(walk.check_there());
  }
  return walk.check_gone();
}

Status other_arguments(Run& run, Driver& driver, Walk& walk) {
  const json other = run.kind().altered(walk.object());
  SKEP_TRY(run.ok(walk.take(0)));
  const Outcome refused = driver.call(*walk.steps()[0].operation, other);
  // Creating the same object again with different arguments must fail. The usual error is EXISTS,
  // but a driver that doesn't support those arguments may say that instead.
  SKEP_TRY(
      run.fails(refused, {SKEP_E_EXISTS, SKEP_E_INVALID, SKEP_E_UNIMPLEMENTED, SKEP_E_EXHAUSTED}));
  SKEP_TRY(run.ok(driver.call(*walk.steps()[0].operation, walk.request(0))));
  SKEP_TRY(walk.check_there());
  return walk.finish(1);
}

Status id_over_the_limit(Run& run, Driver& driver, Walk& walk) {
  json request = walk.request(0);
  request[std::string(walk.steps()[0].operation->key)] = std::string(SKEP_ID_MAX + 1, 'k');
  return run.fails(driver.call(*walk.steps()[0].operation, request), {SKEP_E_INVALID});
}

// Checks that the driver survives malformed and unusual variants of the valid request `good`. Some
// variants are still valid, so `operation` does get carried out.
Status fuzz(Run& run, Driver& driver, const host::Operation& operation, const json& good) {
  const std::string whole = good.dump();
  const std::string unclosed = whole.substr(0, whole.size() - 1);
  const auto call_with_field = [&](const std::string& value) {
    return driver.call_text(
        operation, unclosed + (good.empty() ? "" : ",") + "\"kit_unknown\":" + value + "}");
  };
  const auto survives = [&](const Outcome& outcome) {
    return run.that(outcome.answered && !outcome.lost() && outcome.status != SKEP_E_INTERNAL,
                    "INVALID, or the bad part ignored", outcome);
  };
  const std::string deep(kNestingLevels, '[');
  for (const std::string& text : std::vector<std::string>{"", "[]", "null", std::string(3, '\0'),
                                                          unclosed, whole + whole, deep}) {
    const Outcome outcome = driver.call_text(operation, text);
    // If the valid request is empty, the driver doesn't have to parse it. So require only that the
    // driver survives the malformed text, not that it rejects it.
    SKEP_TRY(good.empty() ? survives(outcome) : run.fails(outcome, {SKEP_E_INVALID}));
  }
  if (const std::string key(operation.key); good.contains(key)) {
    for (const json& value : {json(17), json()}) {
      json wrong = good;
      wrong.merge_patch({{key, value}});  // null removes the field
      SKEP_TRY(run.fails_naming(driver.call(operation, wrong), {SKEP_E_INVALID}, key));
    }
  }
  SKEP_TRY(run.ok(call_with_field(R"({"a":[1]})")));
  SKEP_TRY(survives(call_with_field(deep + std::string(kNestingLevels, ']'))));
  const std::string large(SKEP_REQUEST_MAX - whole.size() - 64, 'x');
  for (const std::string bytes : {large.c_str(), "\xff", "\xc3", "\xed\xa0\x80", "a\x80z"})
    SKEP_TRY(survives(call_with_field('"' + bytes + '"')));
  return {};
}

Status bad_requests(Run& run, Driver& driver, Walk& walk) {
  for (size_t i = 0; i < walk.steps().size(); ++i) {
    SKEP_TRY(fuzz(run, driver, *walk.steps()[i].operation, walk.request(i)));
    SKEP_TRY(run.ok(walk.take(i)));
  }
  return {};
}

// Takes sixteen objects through their lifecycle, running each operation on all of them at once.
Status distinct_objects(Run& run, Driver& driver, Walk& first) {
  std::vector<Walk> walks{first};
  for (int i = 1; i < kAtOnce; ++i) {
    SKEP_TRY_ASSIGN(Walk walk, Walk::begin(run, driver, i));
    walks.push_back(std::move(walk));
  }
  for (size_t step = 0; step < first.steps().size(); ++step) {
    if (step == first.first_down()) {
      for (Walk& walk : walks) SKEP_TRY(walk.check_there());
    }
    std::vector<uint64_t> numbers;
    for (Walk& walk : walks) numbers.push_back(walk.begin_step(step));
    for (size_t i = 0; i < walks.size(); ++i) {
      const Outcome outcome = driver.wait(numbers[i]);
      SKEP_TRY(run.ok(outcome));
      walks[i].remember(step, outcome);
    }
  }
  return walks.front().check_gone();
}

// Runs each mutating step sixteen times at once on one object. Expects one effect and identical
// replies.
Status one_object(Run& run, Driver& driver, Walk& walk) {
  for (const size_t step : walk.changes()) {
    std::vector<uint64_t> numbers;
    for (int i = 0; i < kAtOnce; ++i) numbers.push_back(walk.begin_step(step));
    std::vector<Outcome> outcomes;
    for (const uint64_t number : numbers) outcomes.push_back(driver.wait(number));
    for (const Outcome& outcome : outcomes) {
      SKEP_TRY(run.same(outcomes.front(), outcome, walk.steps()[step].volatile_fields));
    }
    walk.remember(step, outcomes.front());
    SKEP_TRY(walk.check_there());
  }
  return walk.check_gone();
}

// Cancels each call of the lifecycle. It may still succeed; the object must be intact either way.
Status cancelled(Run& run, Driver& driver, Walk& walk) {
  for (size_t i = 0; i < walk.steps().size(); ++i) {
    const uint64_t number = walk.begin_step(i);
    driver.cancel(number);
    const Outcome outcome = driver.wait(number);
    SKEP_TRY(run.that(outcome.ok() || outcome.status == SKEP_E_CANCELLED, "CANCELLED, or success",
                      outcome));
    walk.remember(i, outcome);
    if (!outcome.ok()) SKEP_TRY(run.ok(walk.take(i)));  // the host retries
    SKEP_TRY(walk.check_there());
  }
  return walk.check_gone();
}

// Checks that an object in use survives two graceful restarts of the driver.
Status orderly_restart(Run& run, Driver& driver, Walk& walk) {
  SKEP_TRY(walk.bring_up());
  for (const std::string_view which : {"first", "second"}) {
    driver.drop();
    run.when(fmt::format("after the {} restart", which));
    SKEP_TRY(walk.restart());
    SKEP_TRY(walk.check_there());
  }
  return walk.finish(walk.first_down());
}

// Creates an object, and restarts the driver without sending a `restore` request for that object,
// as if skepd's stored state were out of date.
Status host_forgot(Run& run, Driver& driver, Walk& walk) {
  SKEP_TRY(walk.bring_up());
  driver.stop();
  walk.forget();
  run.when("the host forgot the object, and restore_done named none");
  SKEP_TRY(walk.restart());
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, run.kind().existing(run, driver));
  SKEP_TRY(run.that(std::ranges::count(ids, walk.object().id) <= 1,
                    "the forgotten object at most once", "it is listed more than once"));
  // The driver may have deleted or kept the object that the plugin host no longer knows. Either way
  // the driver must regard it as unused, so the whole lifecycle, from creation to removal, must
  // work again with the same id.
  return walk.finish(0);
}

// Restores an object that the driver no longer has, and expects NOTFOUND.
Status driver_forgot(Run& run, Driver& driver, Walk& walk) {
  if (run.kind().replayed_after_restart()) return run.skip(kReplayedAfterRestart);
  SKEP_TRY(walk.take_changes(0, walk.first_down()));
  const json restore = walk.restore_requests().front();
  SKEP_TRY(walk.finish(walk.first_down()));
  run.when("the host names an object that is gone");
  SKEP_TRY(run.restart(driver, {restore}, {SKEP_E_NOTFOUND}));
  SKEP_TRY(walk.check_gone());
  walk.forget();
  SKEP_TRY(walk.bring_up());
  return walk.finish(walk.first_down());
}

// After a driver restart, objects are restored one at a time. Checks that restoring the first
// doesn't make the driver remove the second, which it hasn't been told about yet.
Status restored_one_by_one(Run& run, Driver& driver, Walk& one) {
  if (run.kind().replayed_after_restart()) return run.skip(kReplayedAfterRestart);
  SKEP_TRY_ASSIGN(Walk two, Walk::begin(run, driver, 1));
  for (Walk* const walk : {&one, &two}) SKEP_TRY(walk->bring_up());
  driver.stop();
  run.when("two objects were restored");
  SKEP_TRY(run.restart(driver, {one.restore_requests().front(), two.restore_requests().front()}));
  for (Walk* const walk : {&one, &two}) SKEP_TRY(walk->check_there());
  SKEP_TRY(two.take_changes(two.first_down(), two.steps().size()));
  return one.finish(one.first_down());
}

enum class Moment { before, during, after };

// Runs an object's lifecycle, and kills the driver before, during or after the call at `step`.
Status lifecycle_with_crash(Run& run, Driver& driver, size_t step, int number, Moment moment,
                            int64_t delay_ms) {
  SKEP_TRY_ASSIGN(Walk walk, Walk::begin(run, driver, number));
  const host::Operation& operation = *walk.steps()[step].operation;
  SKEP_TRY(walk.take_changes(0, step));
  SKEP_TRY(walk.check_there());
  const json request = walk.request(step);
  Outcome first;
  switch (moment) {
    case Moment::before:
      run.when(fmt::format("killed before {}", operation.name));
      driver.kill();
      break;
    case Moment::during: {
      run.when(fmt::format("killed {} ms into {}", delay_ms, operation.name));
      const uint64_t begun = walk.begin_step(step);
      driver.listen(delay_ms);
      driver.kill();
      walk.remember(step, driver.wait(begun));
      break;
    }
    case Moment::after:
      run.when(fmt::format("killed after {}", operation.name));
      first = walk.take(step);
      SKEP_TRY(run.ok(first));
      driver.kill();
      break;
  }
  SKEP_TRY(walk.restart());
  // Skip the check after a kill in mid-call: the object's state is unknown until the retry.
  if (moment != Moment::during) SKEP_TRY(walk.check_there());
  const Outcome again = driver.call(operation, request);
  if (moment == Moment::after) {
    SKEP_TRY(run.same(first, again, walk.steps()[step].volatile_fields));
  }
  SKEP_TRY(run.ok(again));
  if (moment != Moment::after) walk.remember(step, again);
  SKEP_TRY(walk.check_there());
  return walk.finish(step + 1);
}

// A rollback gives a driver the handles of its successor.
Status newer_handle(Run& run, Driver& driver, Walk& walk) {
  SKEP_TRY(walk.bring_up());
  std::vector<json> requests = walk.restore_requests();
  const json handle = requests.empty() ? json() : requests[0].value("handle", json());
  const char* const field = handle.contains("v") ? "v" : "version";
  const bool has_version = handle.contains(field) && handle[field].is_number_integer();
  if (has_version) {
    requests[0]["handle"][field] = handle[field].get<int64_t>() + 1000;
    run.when("the handle has the version " + requests[0]["handle"][field].dump());
    SKEP_TRY(run.restart(driver, {requests[0]}, {SKEP_E_PRECONDITION}));
    SKEP_TRY(walk.restart());
  }
  SKEP_TRY(walk.finish(walk.first_down()));
  return has_version ? Status() : run.skip("its handles have no integer \"version\"");
}

template <Moment moment>
Status crashes(Run& run, Driver& driver, Walk& plan) {
  int number = 1;
  for (const size_t step : plan.changes()) {
    for (const int64_t delay_ms : kKillAfterMs) {
      SKEP_TRY(lifecycle_with_crash(run, driver, step, number++, moment, delay_ms));
      if (moment != Moment::during) break;
    }
  }
  return {};
}

}  // namespace

std::vector<Case> life_cases(const Kind& kind) {
  std::vector<Case> all;
  const auto add = [&](std::string_view name, const char* about, int number,
                       Status (*check)(Run&, Driver&, Walk&)) {
    const auto with_object = [check](Run& run) -> Status {
      SKEP_TRY_ASSIGN(Driver* const driver, run.started());
      SKEP_TRY_ASSIGN(Walk walk, Walk::begin(run, *driver, 0));
      return check(run, *driver, walk);
    };
    all.push_back({fmt::format("{}.{}", kind.name(), name), about, rule(number), with_object,
                   name.starts_with("crash."), kLifeLimitS});
  };
  add("life.repeated", "each step can be repeated, and nothing is left at the end", 34, repeated);
  add("life.other-arguments", "the same id with other arguments is refused", 34, other_arguments);
  add("life.long-id", "an id over the limit is refused", 19, id_over_the_limit);
  add("fuzz.requests", "a bad request is refused, and an unknown field ignored", 30, bad_requests);
  add("overlap.objects", "sixteen objects live at the same time", 12, distinct_objects);
  add("overlap.one-object", "sixteen equal calls for one object have one effect", 12, one_object);
  add("cancel.operations", "a cancelled operation ends, and the state is readable", 14, cancelled);
  add("restart.orderly", "an object in use survives orderly restarts", 35, orderly_restart);
  add("restart.forgotten", "an object that the host forgot can be made again", 35, host_forgot);
  add("restart.unknown", "an object that the driver lost is NOTFOUND", 35, driver_forgot);
  add("restart.before-restore-done", "restore deletes no other object", 35, restored_one_by_one);
  if (!kind.replayed_after_restart())
    add("restart.newer-handle", "a handle of an unknown version is refused", 35, newer_handle);
  add("crash.before", "killed before each step, it recovers", 35, crashes<Moment::before>);
  add("crash.during", "killed during each step, it recovers", 35, crashes<Moment::during>);
  add("crash.after", "killed after each step, it recovers", 35, crashes<Moment::after>);
  return all;
}

}  // namespace skep::conformance
