// Decides from each poll of a service whether it has converged, and builds its progress lines.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/progress.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "core/model/rollout.hpp"

namespace skep::cli {
namespace {

// Task states in life-cycle order. A state's position gives the length of the task's progress bar.
constexpr std::array<std::string_view, 13> kStates = {
    "new",      "allocated", "pending",  "assigned", "accepted", "preparing", "ready",
    "starting", "running",   "complete", "shutdown", "failed",   "rejected"};
constexpr int kRunning = 9;
constexpr size_t kLongestStateCharacters = 9;
constexpr uint64_t kTaskLinesMax = 20;

// The 1-based position of `state` in kStates. Returns 0 for "remove" and "orphaned": a task in
// those states no longer counts as one of the service's replicas.
int state_number(std::string_view state) {
  const auto* found = std::ranges::find(kStates, state);
  return found == kStates.end() ? 0 : static_cast<int>(found - kStates.begin()) + 1;
}

bool is_terminal(std::string_view state) {
  const int number = state_number(state);
  return number == 0 || number > kRunning;
}

std::string task_key(const ProgressView& view, const ProgressTask& task) {
  return view.replicas ? std::to_string(task.slot) : task.node;
}

// Chooses the task to display for each slot, or for each node in the case of a global service.
std::map<std::string, const ProgressTask*> tasks_by_slot(const ProgressView& view) {
  std::map<std::string, const ProgressTask*> chosen;
  for (const ProgressTask& task : view.tasks) {
    const int desired = state_number(task.desired);
    const int state = state_number(task.state);
    if (desired == 0 || state == 0) continue;
    if (!view.replicas && task.node.empty()) continue;
    if (!task.node.empty() && !view.live_nodes.contains(task.node)) continue;
    const ProgressTask*& place = chosen[task_key(view, task)];
    if (place != nullptr) {
      const int rival_desired = state_number(place->desired);
      const int rival_state = state_number(place->state);
      if (rival_desired < desired) continue;
      if (rival_desired == desired && rival_state <= state) continue;
    }
    place = &task;
  }
  return chosen;
}

std::string one_line(std::string text) {
  constexpr size_t kErrorCharactersMax = 75;
  std::ranges::replace(text, '\n', ' ');
  if (text.size() > kErrorCharactersMax) text = text.substr(0, kErrorCharactersMax - 1) + "…";
  return text;
}

std::string line_name(uint64_t line, uint64_t of) {
  return fmt::format("{:>{}}/{}", line, std::to_string(of).size(), of);
}

ProgressLine overall(uint64_t running, uint64_t of, bool rolling_back) {
  return {.name = "overall progress",
          .text = fmt::format("{}{} out of {} tasks", rolling_back ? "rolling back update: " : "",
                              running, of)};
}

// A running task's error is a warning. It is shown only when the wait ends, because until then it
// may describe the very fault that this update corrects.
void add_warning(const ProgressView& view, ProgressStep& step) {
  for (const auto& [key, task] : tasks_by_slot(view)) {
    if (task->state != "running" || task->error.empty()) continue;
    step.lines.push_back({.name = "warning", .text = one_line(task->error)});
    return;
  }
}

ProgressStep job_step(const ProgressView& view) {
  std::set<std::string> slots;
  std::set<std::string> completed;
  uint64_t all = 0, done = 0, active = 0;
  for (const ProgressTask& task : view.tasks) {
    if (slots.insert(task_key(view, task)).second) all += task.slots;
    if (task.state == "complete" && completed.insert(task_key(view, task)).second)
      done += task.slots;
    if (!is_terminal(task.state)) active += task.slots;
  }
  const uint64_t total = view.replicas.value_or(all);
  // A global job with no tasks is still waiting for a node; don't report "0 out of 0" as complete.
  if (!view.replicas && total == 0 && view.update_state != "paused") {
    return {.lines = {{.name = "job progress", .text = "waiting for a suitable node"}}};
  }
  ProgressStep step;
  step.lines.push_back(
      {.name = "job progress", .text = fmt::format("{} out of {} complete", done, total)});
  step.lines.push_back({.name = "active tasks", .text = std::to_string(active)});
  const auto with_error = std::ranges::find_if(view.tasks, [&](const ProgressTask& task) {
    return !task.error.empty() && !completed.contains(task_key(view, task));
  });
  if (view.update_state == "paused") {
    step.end = ProgressEnd::failed;
    step.failure = view.update_message;
  } else if (done >= total) {
    step.end = ProgressEnd::succeeded;
  } else if (with_error != view.tasks.end()) {
    step.lines.push_back({.name = "task error", .text = one_line(with_error->error)});
  }
  return step;
}

}  // namespace

bool Progress::finished_by_update(const ProgressView& view, ProgressStep& step) {
  const std::string& state = view.update_state;
  if (state == "updating") rolling_back_ = false;
  if (state == "paused" || state == "rollback_paused") {
    step.end = ProgressEnd::failed;
    step.failure = (state == "paused" ? "service update paused: " : "service rollback paused: ") +
                   view.update_message;
    return true;
  }
  if (view.update_stage == model::kAwaitsPromotion) {
    const bool all_run = !view.update_is_incomplete;
    if (all_run) step.lines.push_back({.name = "canary", .text = view.update_message});
    if (!all_run) step.failure = view.update_message;
    step.end = all_run ? ProgressEnd::succeeded : ProgressEnd::failed;
    return true;
  }
  // The update gave up: some slots keep their old task, and the message says why.
  if (view.update_is_incomplete) {
    step.end = ProgressEnd::failed;
    step.failure = "service " + view.update_message;
    return true;
  }
  if (state == "rollback_started" && !rolling_back_ && !view.update_message.empty()) {
    step.lines.push_back({.name = "rollback", .text = view.update_message});
  }
  if (state == "rollback_started" || state == "rollback_completed") rolling_back_ = true;
  // Stop waiting once the daemon reports the update as completed, unless we have already seen all
  // tasks running and are still watching them for the monitor period. Don't stop at
  // "rollback_completed": if a rollback only adds tasks, they may not be running yet (moby issue
  // 35312).
  if (state != "completed" || converged_at_) return false;
  if (shows_message_)
    step.lines.push_back({.name = "overall progress", .text = view.update_message});
  add_warning(view, step);
  step.end = ProgressEnd::succeeded;
  return true;
}

void Progress::draw_tasks(const ProgressView& view, std::vector<ProgressLine>& lines) {
  const uint64_t wanted = view.replicas.value_or(view.eligible_nodes);
  if (!drawn_) {
    drawn_ = true;
    lines.push_back(overall(0, wanted, rolling_back_));
    for (uint64_t i = 1; i <= wanted && wanted <= kTaskLinesMax; ++i) {
      lines.push_back({.name = line_name(i, wanted), .text = " "});
    }
  }
  const auto chosen = tasks_by_slot(view);
  // A task that has exited with 0 and has no successor is done, so there is nothing to wait for.
  const auto is_done = [](const ProgressTask& task) {
    return task.state == "complete" && task.desired == "shutdown";
  };
  const auto is_running = [&](const auto& entry) {
    return entry.second->state == "running" || is_done(*entry.second);
  };
  uint64_t running = 0;
  for (const auto& [key, task] : chosen) {
    if ((!is_terminal(task->desired) && task->state == "running") || is_done(*task))
      running += task->slots;
  }
  if (complete_ && !std::ranges::all_of(chosen, is_running)) complete_ = false;
  for (const auto& [key, task] : chosen) {
    const auto [place, added] = line_of_slot_.try_emplace(key, line_of_slot_.size() + 1);
    const uint64_t line = place->second;
    if (complete_ || wanted > kTaskLinesMax || line > wanted) continue;
    if (!task->error.empty() && task->state != "running") {
      lines.push_back({.name = line_name(line, wanted), .text = one_line(task->error)});
    } else if (!is_terminal(task->desired) && !is_terminal(task->state)) {
      const int number = state_number(task->state);
      lines.push_back({.name = line_name(line, wanted),
                       .text = fmt::format("{:<{}}", task->state, kLongestStateCharacters),
                       .done_of_nine = number});
    }
  }
  const auto has_error = [](const auto& entry) {
    return !entry.second->error.empty() && entry.second->state != "running";
  };
  const auto with_error = std::ranges::find_if(chosen, has_error);
  if (wanted > kTaskLinesMax && with_error != chosen.end())
    lines.push_back({.name = "task error", .text = one_line(with_error->second->error)});
  if (!complete_) {
    lines.push_back(overall(running, wanted, rolling_back_));
    complete_ = running == wanted;
  }
  if (running != wanted) complete_ = false;
}

ProgressStep Progress::step(const ProgressView& view, model::WallTime now) {
  constexpr int64_t kSecondNs = 1'000'000'000;
  if (view.is_job) return job_step(view);
  ProgressStep step;
  if (finished_by_update(view, step)) return step;
  // In two stages of an update the tasks would show no progress, so show only the update's message.
  // While the update waits for another service, no new task exists yet. During a rebalance, new
  // tasks have the same spec as old ones.
  shows_message_ = view.update_stage == model::kAwaitsService ||
                   view.update_stage == model::kAwaitsBalancer ||
                   view.update_stage == model::kRebalancing;
  if (shows_message_) return {.lines = {{.name = "overall progress", .text = view.update_message}}};
  draw_tasks(view, step.lines);
  if (complete_ && converged_at_ && now - *converged_at_ >= view.monitor) {
    step.lines.push_back({.name = "verify", .text = "Service " + view.service + " converged"});
    if (view.update_state == "rollback_completed") {
      step.lines.push_back({.name = "rollback", .text = view.update_message});
    }
    add_warning(view, step);
    step.end = ProgressEnd::succeeded;
    return step;
  }
  if (complete_) {
    if (!converged_at_) converged_at_ = now;
    const int64_t wait_ns = (view.monitor - (now - *converged_at_)).count();
    if (wait_ns >= 0) {
      const int64_t seconds = std::max<int64_t>(1, (wait_ns + kSecondNs - 1) / kSecondNs);
      step.lines.push_back(
          {.name = "verify",
           .text = fmt::format("Waiting {} seconds to verify that tasks are stable...", seconds)});
    }
  } else if (converged_at_) {
    step.lines.push_back({.name = "verify", .text = "Detected task failure"});
    converged_at_.reset();
  }
  return step;
}

}  // namespace skep::cli
