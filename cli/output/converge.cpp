// Polls a service and draws its progress until it has converged, as decided by progress.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/converge.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <future>
#include <map>
#include <nlohmann/json.hpp>

#include "cli/clock.hpp"
#include "cli/output/job_runs.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/signals.hpp"
#include "cli/output/terminal.hpp"

namespace skep::cli {
namespace {

// Bounds for the pause between two polls of the daemon. Within them, each pause lasts as long as
// the preceding poll took, so that polling doesn't keep a slow manager busy.
constexpr int64_t kPollRestMsMin = 100;
constexpr int64_t kPollRestMsMax = 2000;
// Ctrl-C is normally handled between two polls of the daemon. If a poll takes longer than this, as
// when the connection has died, Ctrl-C ends the program at once instead.
constexpr std::chrono::seconds kPollStuckAfter{3};
constexpr model::Nanoseconds kMonitorDefault = std::chrono::seconds(5);

bool arrives_within(const CaughtSignals& signals, int64_t milliseconds) {
  pollfd one{.fd = signals.file(), .events = POLLIN, .revents = 0};
  int ready = 0;
  do {
    ready = ::poll(&one, 1, static_cast<int>(milliseconds));
  } while (ready < 0 && errno == EINTR);
  return ready > 0;
}

class Display {
 public:
  explicit Display(bool quiet) : quiet_(quiet), bars_(is_terminal(STDOUT_FILENO)) {}

  void show(const std::vector<ProgressLine>& lines) {
    if (quiet_) return;
    for (const ProgressLine& line : lines) {
      const auto known = shown_.find(line.name);
      if (known != shown_.end() && known->second == line) continue;
      shown_[line.name] = line;
      if (bars_) {
        rows_.draw(line.name, line.name + ": " + line.text + bar(line));
      } else if (!line.done_of_nine) {
        std::printf("%s: %s\n", line.name.c_str(), line.text.c_str());
      }
    }
    std::fflush(stdout);
  }

 private:
  static std::string bar(const ProgressLine& line) {
    constexpr int kBarCharacters = 50;
    constexpr int kFull = 9;
    constexpr uint16_t kColumnsMin = 80;
    const auto size = terminal_size(STDOUT_FILENO);
    if (!line.done_of_nine || (size && size->columns != 0 && size->columns < kColumnsMin))
      return {};
    const int done = std::clamp(*line.done_of_nine, 0, kFull) * kBarCharacters / kFull;
    return " [" + std::string(static_cast<size_t>(done), '=') + ">" +
           std::string(static_cast<size_t>(kBarCharacters - done), ' ') + "]";
  }

  bool quiet_;
  bool bars_;
  TerminalRows rows_;
  std::map<std::string, ProgressLine> shown_;
};

// Returns the task's error, or else what a starting task says that it is waiting for.
std::string error_or_wait(const Json& task) {
  const std::string error = text_at(task, "/Status/Err");
  if (!error.empty() || text_at(task, "/Status/State") != "starting") return error;
  return condition_text(task, model::ConditionKind::awaits_listener).value_or("");
}

void add_tasks(const Json& tasks, ProgressView& view) {
  for (const Json& task : tasks) {
    view.tasks.push_back({.slot = static_cast<uint64_t>(integer_at(task, "/Slot")),
                          .node = text_at(task, "/NodeID"),
                          .desired = text_at(task, "/DesiredState"),
                          .state = text_at(task, "/Status/State"),
                          .error = error_or_wait(task),
                          .slots = task.value("Slots", uint64_t{1})});
    if (value_at(task, "/NodeDown") == false) view.live_nodes.insert(view.tasks.back().node);
  }
}

Result<ProgressView> fetch_view(const Daemon& daemon, const std::string& name,
                                const Json& service) {
  ProgressView view{.service = name};
  view.is_job = value_at(service, "/JobStatus").is_object();
  const Json& replicas = value_at(service, view.is_job ? "/Spec/Mode/ReplicatedJob/TotalCompletions"
                                                       : "/Spec/Mode/Replicated/Replicas");
  if (replicas.is_number()) view.replicas = replicas.get<uint64_t>();
  const int64_t monitor_ns = integer_at(service, "/Spec/UpdateConfig/Monitor");
  view.monitor = monitor_ns > 0 ? model::Nanoseconds(monitor_ns) : kMonitorDefault;
  view.update_state = text_at(service, "/UpdateStatus/State");
  view.update_stage = text_at(service, "/UpdateStatus/Stage");
  view.update_is_incomplete = flag_at(service, "/UpdateStatus/Incomplete");
  view.update_message = text_at(service, "/UpdateStatus/Message");

  const Json question = {{"service", {{text_at(service, "/ID"), true}}},
                         {"_up-to-date", {{"true", true}}}};
  SKEP_TRY_ASSIGN(const Json tasks,
                  daemon.get("/tasks?fold=1&filters=" + url_escape(compact(question))));
  add_tasks(tasks, view);
  if (!tasks.empty() && !tasks[0].contains("NodeDown")) {  // the daemon is Docker's
    SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
    for (const Json& node : nodes) {
      if (text_at(node, "/Status/State") != "down") view.live_nodes.insert(text_at(node, "/ID"));
    }
  }
  // A global service has no replica count, so derive the expected number of tasks from the live
  // nodes that were assigned any of its tasks.
  if (!view.replicas) {
    std::set<std::string> used;
    for (const ProgressTask& task : view.tasks) {
      if (view.live_nodes.contains(task.node) && used.insert(task.node).second)
        view.eligible_nodes += task.slots;
    }
  }
  return view;
}

}  // namespace

Result<ProgressEnd> show_progress(const std::function<Result<ProgressStep>()>& poll,
                                  const ConvergeOptions& options) {
  SKEP_TRY_ASSIGN(CaughtSignals interrupt, CaughtSignals::start({SIGINT}));
  Display display(options.quiet);
  int64_t poll_ms = 0;
  do {
    const model::WallTime begun = now();
    std::future<Result<ProgressStep>> polled = std::async(std::launch::async, poll);
    while (polled.wait_for(kPollStuckAfter) != std::future_status::ready) {
      if (arrives_within(interrupt, 0)) interrupt.stop();
    }
    SKEP_TRY_ASSIGN(const ProgressStep step, polled.get());
    poll_ms = (now() - begun) / std::chrono::milliseconds(1);
    display.show(step.lines);
    if (step.end == ProgressEnd::failed) return fail(ErrorKind::conflict, step.failure);
    if (step.end == ProgressEnd::succeeded) return step.end;
  } while (!arrives_within(interrupt, std::clamp(poll_ms, kPollRestMsMin, kPollRestMsMax)));
  while (interrupt.next()) continue;
  return ProgressEnd::waiting;
}

Status wait_until_converged(const Daemon& daemon, const std::string& service,
                            const ConvergeOptions& options) {
  Progress progress;
  std::string undone;  // the message of the rollback that has taken the update back
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(const Json found,
                    daemon.get("/services/" + url_escape(service) + "?insertDefaults=false"));
    const std::string note = schedule_note(found, now()),
                      failure = text_at(found, "/JobStatus/Failure");
    if (!note.empty() && !options.awaits_run)
      return ProgressStep{.lines = {{.name = "job", .text = note}}, .end = ProgressEnd::succeeded};
    if (!failure.empty() && flag_at(found, "/JobStatus/Idle"))
      return ProgressStep{.end = ProgressEnd::failed, .failure = failure};
    SKEP_TRY_ASSIGN(const ProgressView view, fetch_view(daemon, service, found));
    if (options.fails_if_undone && undone.empty() && view.update_state.starts_with("rollback"))
      undone = view.update_message;
    return progress.step(view, now());
  };
  SKEP_TRY_ASSIGN(const ProgressEnd end, show_progress(poll, options));
  if (!undone.empty())
    return fail(ErrorKind::conflict, "the update of " + service +
                                         " has failed, and was rolled back (" + undone +
                                         "); see `skep service ps " + service + "`");
  if (end == ProgressEnd::waiting && !progress.converged()) {
    std::printf(
        "Operation continuing in background.\n"
        "Use `skep service ps %s` to check progress.\n",
        service.c_str());
  }
  return {};
}

}  // namespace skep::cli
