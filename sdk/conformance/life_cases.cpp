// The cases that are written once and run on the objects of every kind: repeated, malformed,
// concurrent and cancelled calls, restarts, and a crash around every step.
//
// They act like a real host. They record an object from before its first step until its last step
// succeeds, restore the recorded objects, and retry the step whose reply was lost. The object must
// then exist exactly once and be intact, finish its lifecycle, and leave nothing behind.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "sdk/conformance/walk.hpp"

namespace skep::conformance {
namespace {

constexpr int kAtOnce = 16;
constexpr size_t kNestingLevels = 20'000;
constexpr int kLifeLimitS = 300;  // each step may take seconds on real storage
constexpr std::array<int64_t, 3> kKillAfterMs{0, 1, 5};
constexpr const char* kReplayedAfterRestart =
    "the host sends drivers of this kind the full state again";

Status repeated(Run& run, Driver& driver, Walk& walk) {
  for (size_t i = 0; i < walk.steps().size(); ++i) {
    const Step& step = walk.steps()[i];
    // Reuse the first request: a host that lost the reply has no handle yet.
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
  // The driver may also not support these arguments at all.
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

// Calls `operation` with mutations of the valid request `good`. Some of them take effect.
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
    // An operation that needs nothing from its request doesn't have to parse it.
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

// Starts each step for sixteen objects at once.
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

// A cancelled call may also finish. The state stays readable.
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

// Two graceful restarts while the object is in use.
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

// The host's store is out of date: it has no record of the object.
Status host_forgot(Run& run, Driver& driver, Walk& walk) {
  SKEP_TRY(walk.bring_up());
  driver.stop();
  walk.forget();
  run.when("the host forgot the object, and restore_done named none");
  SKEP_TRY(walk.restart());
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, run.kind().existing(run, driver));
  SKEP_TRY(run.that(std::ranges::count(ids, walk.object().id) <= 1,
                    "the forgotten object at most once", "it is listed more than once"));
  // Whether the driver deleted or kept the object, its id can be created again and removed. It is
  // no longer in use: no holder was restored.
  return walk.finish(0);
}

// The host's store is ahead: it lists an object that the driver doesn't have.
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

// While one object is restored, the driver must keep the objects that aren't restored yet.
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

// One lifecycle in which the process dies around step `step`.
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
  // An interrupted step's progress is unknown until it is retried.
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
  add("crash.before", "killed before each step, it recovers", 35, crashes<Moment::before>);
  add("crash.during", "killed during each step, it recovers", 35, crashes<Moment::during>);
  add("crash.after", "killed after each step, it recovers", 35, crashes<Moment::after>);
  return all;
}

}  // namespace skep::conformance
