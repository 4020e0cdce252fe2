// Summarises the slots of each service of a stack, and decides whether the service is up or has
// failed.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/rollout.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/features.hpp"
#include "cli/output/job_runs.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/rollout.hpp"
#include "core/model/stack.hpp"

namespace skep::cli {
namespace {

constexpr int kSlotFailuresMax = 3;
constexpr std::chrono::seconds kUnplacedMax{30};
// For a task that listened on the label's previous port. Any other may still be starting.
constexpr std::chrono::seconds kClosedPortMax{10};
constexpr model::Nanoseconds kStackMonitorDefault = std::chrono::seconds(5);

bool has_failed(const Json& task) {
  return model::is_among(text_at(task, "/Status/State"), "failed rejected");
}

model::Nanoseconds monitor_period(const Json& service) {
  const int64_t monitor_ns = integer_at(service, "/Spec/UpdateConfig/Monitor");
  return monitor_ns > 0 ? model::Nanoseconds(monitor_ns) : kStackMonitorDefault;
}

// How many tasks must run or have completed.
int64_t desired_tasks(const Json& service) {
  const Json& total = value_at(service, "/Spec/Mode/ReplicatedJob/TotalCompletions");
  if (total.is_number()) return total.get<int64_t>();
  return integer_at(service, "/ServiceStatus/DesiredTasks") +
         (service.contains("JobStatus") ? integer_at(service, "/ServiceStatus/CompletedTasks") : 0);
}

struct SlotSummary {
  bool runs = false, completed = false, wanted = false;
  int failures = 0;
  int64_t count = 1;          // how many alike slots this summary represents
  std::string error;          // the error of a failed task
  std::string doing;          // the state or error of the task that is starting
  bool fits_no_node = false;  // the starting task can't be placed
  std::string closed_task;    // the id of a running task with a required port that is closed
};

std::map<std::string, SlotSummary> slots_in(const Json& service, const Json& tasks,
                                            const std::set<std::string>& old_failures,
                                            int64_t old_version, bool checks_ports) {
  const bool is_job = service.contains("JobStatus");
  const Json& labels = value_at(service, "/Spec/Labels");
  const bool hides_name =
      labels.is_object() && !model::starts_as_in_compose(labels.get<model::Labels>());
  std::map<std::string, SlotSummary> slots;
  for (const Json& task : tasks) {
    if (task["ServiceID"] != service["ID"] || text_at(task, "/DesiredState") == "remove") continue;
    const std::string state = text_at(task, "/Status/State"), error = text_at(task, "/Status/Err");
    const bool per_node = compact(value_at(service, "/Spec/Mode")).starts_with("{\"Global");
    SlotSummary& slot = slots[compact(value_at(task, per_node ? "/NodeID" : "/Slot"))];
    const bool wanted =
        text_at(task, "/DesiredState") != "shutdown" && !(is_job && has_failed(task));
    slot.wanted |= wanted;
    const auto closed = condition_text(task, model::ConditionKind::required_ports_closed);
    const bool is_closed = checks_ports && wanted && closed;
    slot.runs |= wanted && state == "running" && !is_job && !is_closed;
    slot.completed |= state == "complete";
    slot.count = task.value("Slots", int64_t{1});
    slot.failures += has_failed(task) && integer_at(task, "/Version/Index") > old_version &&
                     !old_failures.contains(text_at(task, "/ID"));
    if (has_failed(task)) slot.error = error;
    if (wanted && (is_job || state != "running")) {
      const auto listener = condition_text(task, model::ConditionKind::awaits_listener);
      slot.doing = error.empty() ? listener.value_or(state) : error;
      if (hides_name && condition_text(task, model::ConditionKind::probe_failed))
        slot.doing +=
            " (its name leads nowhere until it is healthy, unless it has the label "
            "skep.startup=compose)";
      slot.fits_no_node = condition_text(task, model::ConditionKind::fits_no_node).has_value();
    }
    if (is_closed) {
      slot.closed_task = text_at(task, "/ID");
      slot.doing = "a task " + *closed +
                   " (unless it is still starting, use the container's own port, open on 0.0.0.0)";
    }
  }
  return slots;
}

// Whether `test` holds for the name of any label that requires ports.
bool any_ports_label(const auto& test) {
  return std::ranges::any_of(cli_features(), [&](const CliFeature* feature) {
    return !feature->ports_label.empty() && test(std::string(feature->ports_label));
  });
}

// Whether `change` gives another value to such a label that the service had before.
bool edits_ports_label(const Json& change) {
  return any_ports_label([&](const std::string& label) {
    return std::ranges::any_of(array_at(change, "/Fields"), [&](const Json& field) {
      return text_at(field, "/Path") == "Labels." + label && field.contains("Before");
    });
  });
}

}  // namespace

Rollout::Rollout(Kind kind, const Json& changes, const Json& tasks_before, model::WallTime deadline)
    : kind_(kind), deadline_(deadline) {
  bool restarts_any = false;  // then a new sidecar may be about to open a required port
  for (const Json& change : changes) {
    const std::string action = text_at(change, "/Action");
    drops_unchanged_ = drops_unchanged_ || action != "keep";
    if (text_at(change, "/Kind") != "service" || action == "remove") continue;
    const bool restarts = action == "create" || flag_at(change, "/Restarts");
    watched_[text_at(change, "/Name")] = {action != "keep", restarts, edits_ports_label(change)};
    restarts_any |= restarts;
  }
  for (const Json& task : tasks_before) {
    old_version_ = std::max(old_version_, integer_at(task, "/Version/Index"));
    if (has_failed(task)) old_failures_.insert(text_at(task, "/ID"));
    if (!restarts_any && text_at(task, "/Status/State") == "running" &&
        text_at(task, "/Status/Err").empty())
      started_tasks_.insert(text_at(task, "/ID"));
  }
}

void Rollout::expect_back(const Json& services) {
  for (const Json& service : services) {
    const auto found = watched_.find(text_at(service, "/Spec/Name"));
    if (found == watched_.end() || service.contains("JobStatus")) continue;
    const int64_t running = integer_at(service, "/ServiceStatus/RunningTasks");
    found->second.was_up = running > 0 &&
                           running >= integer_at(service, "/ServiceStatus/DesiredTasks") &&
                           !text_at(service, "/UpdateStatus/State").ends_with("paused");
  }
}

Rollout::Verdict Rollout::judge(const Json& service, const Json& tasks, Watched& watched,
                                model::WallTime now) const {
  if (service.is_null()) return {ProgressEnd::failed, "it was removed"};
  if (const std::string note = schedule_note(service, now); !note.empty())
    return {ProgressEnd::succeeded, note};
  if (flag_at(service, "/JobStatus/Skipped")) return {ProgressEnd::succeeded, "not run again"};
  const bool is_job = service.contains("JobStatus");
  int64_t running = 0, completed = 0, failures = 0;
  std::string doing, error;
  bool fits_no_node = false, has_wrong_port = false;
  for (const auto& [key, slot] :
       slots_in(service, tasks, old_failures_, old_version_, kind_ == Kind::deploy)) {
    const bool gave_up = !slot.wanted && !slot.completed && !slot.error.empty();
    if (gave_up || (slot.failures >= kSlotFailuresMax && !slot.runs && !slot.completed))
      return {ProgressEnd::failed, slot.error};
    if (slot.runs) running += slot.count;
    if (slot.completed && !slot.runs) completed += slot.count;
    failures += slot.failures * slot.count;
    if (slot.failures > 0) error = slot.error;
    if (slot.runs || slot.completed) continue;
    doing = slot.failures > 0 ? "restarting after: " + slot.error : slot.doing;
    fits_no_node = slot.failures == 0 && slot.fits_no_node;
    has_wrong_port = watched.edits_ports_label && started_tasks_.contains(slot.closed_task);
  }
  const std::string update = text_at(service, "/UpdateStatus/State"),
                    message = text_at(service, "/UpdateStatus/Message");
  const bool was_undone =
      kind_ == Kind::deploy && watched.changed && update.starts_with("rollback");
  if (update.ends_with("paused") || was_undone)
    return {ProgressEnd::failed, error.empty() ? message : error};
  if (const std::string stage = text_at(service, "/UpdateStatus/Stage");
      stage == model::kAwaitsService || stage == model::kAwaitsBalancer)
    return {ProgressEnd::waiting, message};

  const int64_t desired = desired_tasks(service);
  if (const int64_t confirmed = integer_at(service, "/ServiceStatus/RunningTasks");
      confirmed < running) {
    running = confirmed;  // the manager doesn't count the tasks of a node that is down
    if (doing.empty()) doing = "waiting to hear from its node";
  }
  const std::string counts = fmt::format("{}/{}", running + completed, desired);
  const std::string state = counts + doing + std::to_string(failures);
  if (std::exchange(watched.last, state) != state) watched.since = now;
  if (fits_no_node && now - watched.since > kUnplacedMax) return {ProgressEnd::failed, doing};
  if (has_wrong_port && now - watched.since > kClosedPortMax) return {ProgressEnd::failed, doing};
  if (running + completed < desired)
    return {ProgressEnd::waiting, counts + (doing.empty() ? "" : ", " + doing)};
  if (is_job) return {ProgressEnd::succeeded, counts + " completed"};
  if (completed > 0) {
    const bool again =
        model::is_among(text_at(service, "/Spec/TaskTemplate/RestartPolicy/Condition"), "any ");
    return {ProgressEnd::succeeded,
            counts + " ended with exit code 0" +
                (again ? ", and will start again; restart: \"no\" runs it once" : "")};
  }
  // Running tasks check the ports of a changed label, and may then report a problem.
  const bool checks_again = watched.changed && any_ports_label([&](const std::string& label) {
                              return !text_at(service, "/Spec/Labels/" + label).empty();
                            });
  const bool is_monitored = (watched.restarts || checks_again || failures > 0) && running > 0 &&
                            now - watched.since < monitor_period(service);
  const bool goes_on = is_monitored || model::is_among(update, "updating rollback_started");
  return {goes_on ? ProgressEnd::waiting : ProgressEnd::succeeded, counts + " running"};
}

ProgressStep Rollout::step(const Json& services, const Json& tasks, model::WallTime now) {
  std::map<std::string, Json> by_name;
  for (const Json& service : services) by_name[text_at(service, "/Spec/Name")] = service;
  ProgressStep step{.end = ProgressEnd::succeeded};
  int worst = 0;
  for (auto& [name, watched] : watched_) {
    const Verdict verdict = judge(by_name[name], tasks, watched, now);
    const bool is_up = verdict.end == ProgressEnd::succeeded;
    if (is_up && !watched.changed && !watched.shown) continue;
    watched.shown = true;
    step.lines.push_back({name, model::printable(verdict.text), {}});
    if (is_up) continue;
    if (drops_unchanged_ && !watched.changed && !watched.was_up &&
        text_at(by_name[name], "/UpdateStatus/State") != "updating") {
      step.lines.back().text += " (as before; not waited for)";
      passed_over_.push_back(name);
      continue;
    }
    step.end = ProgressEnd::waiting;
    // Choose the service to report as the cause of the failure; the highest `blame` wins. After the
    // deadline, any service that isn't up qualifies, but one that only waits for another service
    // ranks last.
    const int blame = verdict.end == ProgressEnd::failed    ? 3
                      : now < deadline_                     ? 0
                      : !by_name[name].contains("WaitsFor") ? 2
                                                            : 1;
    if (blame <= worst) continue;
    worst = blame;
    culprit_ = name;
    step.failure =
        name + (blame == 3 ? " has failed: " : " wasn't up in time: ") + step.lines.back().text;
  }
  for (const std::string& name : passed_over_) watched_.erase(name);
  drops_unchanged_ = false;
  if (worst > 0) step.end = ProgressEnd::failed;
  return step;
}

}  // namespace skep::cli
