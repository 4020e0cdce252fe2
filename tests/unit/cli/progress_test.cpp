// Tests when a service counts as converged, and which progress is shown.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/progress.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

using namespace skep::cli;

namespace {

using skep::model::WallTime;
using namespace std::chrono_literals;

constexpr int64_t kSecond = 1'000'000'000;

ProgressView view_of(uint64_t replicas, std::vector<std::string> states) {
  ProgressView view{.service = "svc", .replicas = replicas, .monitor = 5s};
  view.live_nodes = {"n"};
  for (size_t i = 0; i < states.size(); ++i) {
    view.tasks.push_back({.slot = i + 1, .node = "n", .desired = "running", .state = states[i]});
  }
  return view;
}

std::string line_of(const ProgressStep& step, const std::string& name) {
  const auto found =
      std::ranges::find(step.lines.rbegin(), step.lines.rend(), name, &ProgressLine::name);
  return found == step.lines.rend() ? "(none)" : found->text;
}

}  // namespace

TEST_CASE("a service has converged when it ran for the monitor time") {
  Progress progress;
  ProgressStep step = progress.step(view_of(2, {"preparing", "running"}), {0});
  CHECK(line_of(step, "overall progress") == "1 out of 2 tasks");
  CHECK(line_of(step, "1/2") == "preparing");
  CHECK_FALSE(progress.converged());

  step = progress.step(view_of(2, {"running", "running"}), {kSecond});
  CHECK(line_of(step, "overall progress") == "2 out of 2 tasks");
  CHECK(line_of(step, "verify") == "Waiting 5 seconds to verify that tasks are stable...");
  CHECK(step.end == ProgressEnd::waiting);

  step = progress.step(view_of(2, {"running", "running"}), {5 * kSecond});
  CHECK(step.end == ProgressEnd::waiting);
  step = progress.step(view_of(2, {"running", "running"}), {6 * kSecond});
  CHECK(step.end == ProgressEnd::succeeded);
  CHECK(line_of(step, "verify") == "Service svc converged");
}

TEST_CASE("a running task's warning is shown only at the end") {
  Progress progress;
  ProgressView view = view_of(1, {"running"});
  view.tasks[0].error = "no listener";
  CHECK(line_of(progress.step(view, {0}), "1/1") == "running  ");
  CHECK(progress.step(view, {5 * kSecond}).lines.back().text == "no listener");
}

TEST_CASE("a task that dies restarts the monitor time") {
  Progress progress;
  (void)progress.step(view_of(1, {"running"}), {0});
  REQUIRE(progress.converged());
  ProgressStep step = progress.step(view_of(1, {"failed"}), {kSecond});
  CHECK(line_of(step, "verify") == "Detected task failure");
  CHECK_FALSE(progress.converged());
  step = progress.step(view_of(1, {"running"}), {10 * kSecond});
  CHECK(step.end == ProgressEnd::waiting);
  CHECK(progress.step(view_of(1, {"running"}), {15 * kSecond}).end == ProgressEnd::succeeded);
}

TEST_CASE("a converged service whose tasks are all gone is not converged") {
  Progress progress;
  (void)progress.step(view_of(1, {"running"}), {0});
  CHECK(progress.step(view_of(1, {}), {6 * kSecond - 1 - kSecond * 3}).end == ProgressEnd::waiting);
  CHECK_FALSE(progress.converged());
}

// Regression: a rollback restored a shorter monitor time, which ended the wait at once.
TEST_CASE("the poll that ends the monitor time must find the tasks running too") {
  Progress progress;
  (void)progress.step(view_of(1, {"running"}), {0});
  CHECK(progress.step(view_of(1, {"ready"}), {6 * kSecond}).end == ProgressEnd::waiting);
}

TEST_CASE("a service with too many tasks for a line each still says why it is stuck") {
  ProgressView view = view_of(21, {"pending"});
  view.tasks[0].error = "no suitable node";
  CHECK(line_of(Progress().step(view, {0}), "task error") == "no suitable node");
}

TEST_CASE("tasks on dead nodes don't count") {
  ProgressView view = view_of(1, {"running"});
  view.live_nodes.clear();
  CHECK(line_of(Progress().step(view, {0}), "overall progress") == "0 out of 1 tasks");
}

TEST_CASE("a slot is represented by the replacement, not the old task") {
  ProgressView view = view_of(1, {"starting"});
  view.tasks.push_back({.slot = 1,
                        .node = "n",
                        .desired = "shutdown",
                        .state = "failed",
                        .error = "task: non-zero exit (1)"});
  CHECK(line_of(Progress().step(view, {0}), "1/1") == "starting ");
}

TEST_CASE("a waiting task's line shows the reason") {
  ProgressView view = view_of(1, {"pending"});
  view.tasks[0].node.clear();
  view.tasks[0].error = "no suitable node\n(insufficient resources on 3 nodes)";
  CHECK(line_of(Progress().step(view, {0}), "1/1") ==
        "no suitable node (insufficient resources on 3 nodes)");
}

TEST_CASE("an update or a rollback that paused ends the wait as a failure") {
  ProgressView view = view_of(1, {"running"});
  view.update_message = "because";
  for (const std::string what : {"update", "rollback"}) {
    view.update_state = what == "update" ? "paused" : "rollback_paused";
    const ProgressStep step = Progress().step(view, {0});
    CHECK(step.end == ProgressEnd::failed);
    CHECK(step.failure == "service " + what + " paused: because");
  }
}

TEST_CASE("the stage of an update decides, whatever its message says") {
  ProgressView view = view_of(1, {"running"});
  view.update_state = "updating";
  view.update_message = "any words, but these";
  for (const char* stage : {"awaits_service", "rebalancing"}) {
    view.update_stage = stage;
    CHECK(line_of(Progress().step(view, {0}), "overall progress") == view.update_message);
  }
  view.update_stage = "awaits_promotion";
  CHECK(Progress().step(view, {0}).end == ProgressEnd::succeeded);
  view.update_is_incomplete = true;
  CHECK(Progress().step(view, {0}).end == ProgressEnd::failed);
}

TEST_CASE("the last line of a rebalance says that it has completed") {
  Progress progress;
  ProgressView view = view_of(1, {"running"});
  view.update_state = "updating";
  view.update_stage = "rebalancing";
  progress.step(view, {0});
  view.update_state = "completed";
  view.update_stage = "";
  view.update_message = "rebalance completed";
  CHECK(line_of(progress.step(view, {0}), "overall progress") == "rebalance completed");
}

TEST_CASE("an update or a rollback that ended without all of its tasks is a failure") {
  for (const std::string kind : {"", "rollback_"}) {
    Progress progress;
    ProgressView view = view_of(2, {"running", "ready"});
    view.update_state = kind + "completed";
    view.update_is_incomplete = true;
    view.update_message =
        "update completed, but 1 of 2 slots keep their old task: the new one "
        "does not start";
    const ProgressStep step = progress.step(view, {0});
    CHECK(step.end == ProgressEnd::failed);
    CHECK(step.failure == "service " + view.update_message);
  }
}

TEST_CASE("a completed update ends the wait, unless the monitor time is still running") {
  ProgressView view = view_of(1, {"running"});
  view.update_state = "completed";
  CHECK(Progress().step(view, {0}).end == ProgressEnd::succeeded);

  Progress progress;
  (void)progress.step(view_of(1, {"running"}), {0});
  CHECK(progress.step(view, {kSecond}).end == ProgressEnd::waiting);
}

TEST_CASE("the wait for a rollback that only adds tasks lasts until they run") {
  // moby 35312: from one replica back to three; no task had to be replaced, so the updater was
  // done before there were three.
  ProgressView view = view_of(3, {"running", "starting", "preparing"});
  view.update_state = "rollback_completed";
  view.update_message = "rollback completed";
  Progress progress;
  ProgressStep step = progress.step(view, {0});
  CHECK(step.end == ProgressEnd::waiting);
  CHECK(line_of(step, "overall progress") == "rolling back update: 1 out of 3 tasks");
  for (ProgressTask& task : view.tasks) task.state = "running";
  CHECK(progress.step(view, {kSecond}).end == ProgressEnd::waiting);
  step = progress.step(view, {6 * kSecond});
  CHECK(step.end == ProgressEnd::succeeded);
  CHECK(line_of(step, "rollback") == "rollback completed");
}

TEST_CASE("an automatic rollback prints its reason once and succeeds") {
  ProgressView view = view_of(1, {"starting"});
  view.update_state = "updating";
  Progress progress;
  CHECK(line_of(progress.step(view, {0}), "overall progress") == "0 out of 1 tasks");
  view.update_state = "rollback_started";
  view.update_message = "update rolled back due to failure or early termination of task abc";
  ProgressStep step = progress.step(view, {1});
  CHECK(line_of(step, "rollback") == view.update_message);
  CHECK(line_of(step, "overall progress") == "rolling back update: 0 out of 1 tasks");
  view.tasks[0].state = "running";
  step = progress.step(view, {2});
  CHECK(line_of(step, "rollback") == "(none)");
  CHECK(progress.step(view, {2 + 5 * kSecond}).end == ProgressEnd::succeeded);
}

TEST_CASE("a service scaled to zero converges without tasks") {
  Progress progress;
  (void)progress.step(view_of(0, {}), {0});
  CHECK(progress.converged());
}

TEST_CASE("more than twenty replicas show only the total") {
  const ProgressStep step = Progress().step(view_of(21, {"starting"}), {0});
  CHECK(std::ranges::all_of(
      step.lines, [](const ProgressLine& line) { return line.name == "overall progress"; }));
}

TEST_CASE("a job is awaited until each slot has completed, or the daemon says that it failed") {
  ProgressView view = view_of(2, {"complete", "failed"});
  view.is_job = true;
  view.live_nodes.clear();  // work that was done stays done
  view.tasks[1].error = "task: non-zero exit (3)";
  const ProgressStep waiting = Progress().step(view, WallTime{kSecond});
  CHECK(waiting.end == ProgressEnd::waiting);
  CHECK(line_of(waiting, "job progress") == "1 out of 2 complete");
  CHECK(line_of(waiting, "task error") == "task: non-zero exit (3)");

  ProgressView failed = view;
  failed.update_state = "paused";
  failed.update_message = "job failed";
  CHECK(Progress().step(failed, WallTime{kSecond}).failure == "job failed");

  view.tasks.push_back({.slot = 2, .node = "n", .desired = "complete", .state = "complete"});
  CHECK(Progress().step(view, WallTime{kSecond}).end == ProgressEnd::succeeded);
}

TEST_CASE("a global job without a node isn't complete") {
  const ProgressView view{.service = "svc", .is_job = true};
  CHECK(Progress().step(view, WallTime{kSecond}).end == ProgressEnd::waiting);
}

TEST_CASE("a folded slot counts for all that it stands for") {
  ProgressView view = view_of(5000, {"running", "complete"});
  view.tasks[0].slots = 1500;
  view.tasks[1].slots = 700;
  CHECK(line_of(Progress().step(view, {0}), "overall progress") == "1500 out of 5000 tasks");
  view.is_job = true;
  CHECK(line_of(Progress().step(view, {0}), "job progress") == "700 out of 5000 complete");
}
