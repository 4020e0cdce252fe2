// Counts a service's tasks, and explains its problems for `skep status`. If several slots have a
// problem, only the first slot's reason is shown.
// SPDX-License-Identifier: Apache-2.0
#include "core/status/services.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/data/where.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/redaction.hpp"
#include "core/store/passwords.hpp"
#include "core/store/releases.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::status {
namespace {

using model::ConditionKind;
using model::Task;
using model::TaskState;

// If one step of a task's startup, such as the image pull, takes longer than this, it is reported
// as a problem.
constexpr std::chrono::minutes kStepTimeout{1};
// A slot with this many failures within this time is reported as failing, even while its task runs.
constexpr size_t kFailuresOfALoop = 2;
constexpr std::chrono::minutes kFailureMemory{5};
// A service whose restart delay is at least this long is assumed to run periodically, like a cron
// job. It is then not reported as a problem that its tasks exit with code 0.
constexpr std::chrono::minutes kPeriodMin{1};
// Where a message quotes a service's setting, the setting is cut to this length. A health check,
// for example, may be a whole script.
constexpr size_t kSettingBytesMax = 200;

struct Reason {
  std::string text;
  model::TaskId task{};
  model::NodeId down_node{};  // see Problem::caused_by
};

// What a slot's tasks have done lately.
struct SlotStory {
  bool runs = false;
  const Task* waiting = nullptr;  // a task that is wanted, but isn't known to run
  const Task* quit = nullptr;     // its last task, if that was a server and has ended with 0
  const Task* failed = nullptr;   // the last task of the present template that ended by itself
  std::optional<Reason> closed;   // why its running task refuses connections
  model::NodeId lost_node;        // a node that is down or shuts down, and has had one of them
  size_t recent_failures = 0;
  bool has_completed = false;  // its last task ended with 0
};

model::WallTime changed_at(const Task& task) {
  return task.status.applied_at ? task.status.applied_at : task.status.timestamp;
}

bool may_complete(const model::ServiceSpec& spec) {
  const model::RestartPolicy policy = spec.task.restart.value_or(model::RestartPolicy());
  return model::is_job(spec.mode) || policy.condition != model::RestartCondition::any ||
         policy.delay >= kPeriodMin;
}

// A program that sets something up may listen for a moment. One that must never run again has the condition `none`.
bool is_server_that_quit(const model::ServiceSpec& spec, const Task& task) {
  return task.status.state == TaskState::complete && !task.status.listening_ports.empty() &&
         changed_at(task) - task.meta.created_at >= kPeriodMin && !model::is_job(spec.mode) &&
         spec.task.restart && spec.task.restart->condition == model::RestartCondition::on_failure;
}

SlotStory story_of(const store::View& view, const model::ServiceSpec& spec,
                   const orchestrator::SlotRows& slot, model::WallTime now) {
  SlotStory story;
  const Task* last = nullptr;  // the last task that has ended
  for (const store::Row<Task>& task : slot.tasks) {
    const TaskState state = task->status.state;
    if (const auto node = view.node(task->node);
        node && (node->is_down() || node->is_shutting_down()))
      story.lost_node = node->id;
    if (task->wanted() && state == TaskState::running && !store::is_silent(view, task->node)) {
      story.runs = true;
      for (const ConditionKind kind : {ConditionKind::not_listening, ConditionKind::reload_failed,
                                       ConditionKind::reload_rejected}) {
        if (const model::TaskCondition* found = task->status.conditions.find(kind))
          story.closed = Reason{"a task " + found->text, task->id};
      }
    } else if (!task->ended()) {
      if (task->wanted() || (task->stops_for.lost_node && !story.waiting &&
                             slot.state != orchestrator::SlotState::active))
        story.waiting = task.get();
    } else {
      const bool has_failed = (state == TaskState::failed || state == TaskState::rejected ||
                               (state == TaskState::complete && !may_complete(spec))) &&
                              !update::replaces_tasks(view.spec_of(*task)->task, spec.task);
      story.recent_failures += has_failed && !task->status.conditions.is_lost() &&
                               now - changed_at(*task) < kFailureMemory;
      if (last && changed_at(*task) < changed_at(*last)) continue;
      last = task.get();
      story.failed = has_failed ? last : nullptr;
      story.quit = is_server_that_quit(spec, *task) ? last : nullptr;
      story.has_completed = state == TaskState::complete;
    }
  }
  return story;
}

// Prints a size in the largest unit that needs no rounding.
std::string exact_size(int64_t bytes) {
  constexpr const char* kUnits[] = {" bytes", " KiB", " MiB", " GiB"};
  size_t unit = 0;
  for (; unit + 1 < std::size(kUnits) && bytes % 1024 == 0; ++unit) bytes /= 1024;
  return std::to_string(bytes) + kUnits[unit];
}

std::vector<std::string> amounts_in(const model::Resources& resources) {
  std::vector<std::string> amounts;
  if (resources.nano_cpus > 0) {
    std::string cpus = std::to_string(static_cast<double>(resources.nano_cpus) / 1e9);
    cpus.erase(cpus.find_last_not_of('0') + 1);
    if (cpus.ends_with('.')) cpus.pop_back();
    amounts.push_back(cpus + (cpus == "1" ? " CPU" : " CPUs"));
  }
  if (resources.memory_bytes > 0) amounts.push_back(exact_size(resources.memory_bytes));
  for (const model::GenericResource& one : resources.generic) amounts.push_back(one.kind);
  return amounts;
}

// Appends "; INTRO VALUE" to `text`, unless the value is empty.
std::string with_value(const std::string& text, const char* intro, std::string value) {
  if (value.size() > kSettingBytesMax) value.replace(kSettingBytesMax, value.npos, "...");
  return value.empty() ? text : text + "; " + intro + " " + value;
}

std::string with_health_check(const std::string& text, const store::View& view, const Task& task) {
  const model::ContainerSpec& container = view.spec_of(task)->task.container;
  const auto& check = container.health_check;
  if (!check || check->test.empty()) return text;
  const std::string command = model::join({check->test.begin() + 1, check->test.end()}, " ");
  model::Redactor redactor = store::StackPasswords(view).of(task.service);
  redactor.add_all(container);
  return with_value(text, "the check is:", redactor(command));
}

// Appends to the error `text` the settings behind it: memory limit, reservations or constraints.
std::string with_settings(std::string text, model::ErrorCauses causes,
                          const model::TaskSpec& spec) {
  if (causes.out_of_memory && spec.limits && spec.limits->memory_bytes > 0)
    text = with_value(text, "the limit is", exact_size(spec.limits->memory_bytes));
  if (causes.resources && spec.reservations)
    text =
        with_value(text, "each task reserves", model::join(amounts_in(*spec.reservations), ", "));
  if (causes.constraints && spec.placement)
    text = with_value(text, "it needs", model::join(spec.placement->constraints, ", "));
  return text;
}

std::string explain_error(const store::View& view, const Task& task) {
  const model::TaskStatus& seen = task.status;
  const model::TaskCondition* worst = seen.conditions.worst();
  const model::ErrorCauses causes = worst ? worst->causes : model::ErrorCauses();
  std::string text = worst ? seen.error() : "a task has failed";
  if (seen.is_unhealthy()) return with_health_check(text, view, task);
  // Reword the error only here: the condition keeps Docker's wording, which scripts match.
  if (causes.exit_code && seen.container) {
    text = fmt::format("its program ended with exit code {}{}", seen.container->exit_code,
                       causes.out_of_memory ? ": killed for lack of memory" : "");
  }
  return with_settings(text, causes, view.spec_of(task)->task);
}

// Explains why the task ended. Settings that the text mentions come from the task's own spec
// version, not the service's current one, because the service may have been rolled back since.
Reason failure_of(const store::View& view, const Task& task) {
  if (task.status.state == TaskState::complete)
    return {"its program ends with exit code 0 instead of staying in the foreground", task.id};
  if (task.status.state != TaskState::failed) return {explain_error(view, task)};
  // Later tasks often fail only on what the first one has left behind, such as a lock file.
  const Task* first = nullptr;
  view.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& other) {
    if (other->is_first_failure && (!first || changed_at(*first) < changed_at(*other)))
      first = other.get();
  });
  const std::string text = explain_error(view, task);
  if (!first) return {text, task.id};
  const std::string cause = explain_error(view, *first);
  return {cause == text ? text : text + "; the first failure was: " + cause, first->id};
}

// Whether the service has only waited briefly for a dependency to become ready, which is normal in
// a deploy. False if the dependency has failed or is missing.
bool is_brief_wait(const model::Service& service, model::WallTime since, model::WallTime now) {
  return service.wait && service.wait->reason == model::DependencyWait::Reason::not_ready &&
         now - since < kStepTimeout;
}

// Why the slot's task doesn't run. Nullopt while the slot is only starting, or is done.
std::optional<Reason> reason_of(const store::View& view, const model::Service& service,
                                const SlotStory& story, model::WallTime now) {
  const Task* const task = story.waiting;
  const store::Row<model::Node> node = task ? view.node(task->node) : nullptr;
  if (node && store::is_silent(view, node->id))
    return Reason{node->description.hostname + " is down", {}, node->id};
  if (task && orchestrator::is_blocked(service, *task) &&
      model::has_addresses_for(*task, view.spec_of(*task)->task) &&
      is_brief_wait(service, task->meta.created_at, now))
    return std::nullopt;
  if (task && task->status.conditions.worst())
    return Reason{explain_error(view, *task), {}, node ? model::NodeId() : story.lost_node};
  // Report the last failure, unless it happened long before the waiting task was created.
  if (story.failed && (!task || task->meta.created_at - changed_at(*story.failed) < kStepTimeout))
    return failure_of(view, *story.failed);
  if (story.quit && !task)
    return Reason{
        fmt::format("its program has served port {}, and then ended with exit code 0; give it "
                    "`restart: always`, or `restart: \"no\"` if it is meant to end",
                    story.quit->status.listening_ports.front()),
        story.quit->id};
  if (story.has_completed && (!task || task->start_at > now)) return std::nullopt;
  if (!task) return Reason{"a task was stopped, and the restart policy allows no new one"};
  // A task that waits out a restart delay implies that its predecessor has ended. This test works
  // even if the cluster keeps no history of ended tasks.
  if (task->start_at > now && !task->made_for.rollout && !task->start_after)
    return Reason{"a task has ended, and waits for its restart"};
  if (!node || now - std::max(changed_at(*task), task->start_at) < kStepTimeout)
    return std::nullopt;
  if (task->status.state == TaskState::ready) return std::nullopt;  // it waits to be released
  if (task->status.state == TaskState::starting && task->status.health_checked)
    return Reason{with_health_check("its health check hasn't passed yet", view, *task), task->id};
  return Reason{"a task is still " + std::string(model::task_state_name(task->status.state)) +
                " on " + node->description.hostname};
}

// Explains a failed update by the latest task failure in the service's current or previous spec
// version, or else by the rollout's message. Requires: the service has a rollout.
Reason failure_of_update(const store::View& view, const model::Service& service) {
  const Task* last = nullptr;
  view.each_task_of_service(service.id, [&](const store::Row<Task>& task) {
    const bool has_failed =
        task->status.state == TaskState::failed || task->status.state == TaskState::rejected;
    const bool is_recent = task->spec_version + 1 >= service.spec_version;
    if (has_failed && is_recent && (!last || changed_at(*last) <= changed_at(*task)))
      last = task.get();
  });
  return last ? failure_of(view, *last) : Reason{model::rollout_message(service)};
}

bool fits_any_node(const store::View& view, const model::ServiceSpec& spec) {
  const auto fits = [&](const model::Node& node) {
    return model::node_fit(spec, node) == model::NodeFit::run;
  };
  return view.first<model::Node>(fits) != nullptr;
}

// Whether the task is the last one of its slot in a replicated service: the restart policy allowed
// no successor, and no update has created one since.
bool ends_its_replica(const store::View& view, const Task& task) {
  if (!task.gave_up || task.slot.node || task.desired == TaskState::remove) return false;
  return std::ranges::none_of(view.tasks_of_slot(task.service, task.slot),
                              [](const store::Row<Task>& other) { return other->wanted(); });
}

// One example of each kind of trouble in the slots of a service.
struct SlotReasons {
  std::optional<Reason> missing;  // why a slot runs nothing
  std::optional<Reason> stuck;    // why a slot's next task doesn't start
  std::optional<Reason> failure;  // why a slot keeps failing
  std::optional<Reason> closed;   // why a running task refuses connections
};

SlotReasons slot_reasons(const store::View& view, const model::Service& service,
                         const model::ServiceSpec& spec, model::WallTime now) {
  SlotReasons reasons;
  auto& [missing, stuck, failure, closed] = reasons;
  const Task* looping = nullptr;
  for (const auto& [slot, rows] : orchestrator::slots_of(view, service, now)) {
    if (rows.state == orchestrator::SlotState::vacant ||
        rows.state == orchestrator::SlotState::completed)
      continue;
    const SlotStory story = story_of(view, spec, rows, now);
    if (slot.node && store::is_silent(view, slot.node)) continue;  // that is the node's problem
    // A reason of the service's own says more than a node that is down.
    if ((!missing || missing->down_node) && !story.runs) {
      const std::optional<Reason> reason = reason_of(view, service, story, now);
      if (!missing || (reason && !reason->down_node)) missing = reason;
    }
    if (!stuck && story.runs && story.waiting) stuck = reason_of(view, service, story, now);
    if (!closed) closed = story.closed;
    if (story.failed && story.recent_failures >= kFailuresOfALoop) looping = story.failed;
  }
  if (looping) failure = failure_of(view, *looping);
  return reasons;
}

// Why a global service has no task at all.
Reason lack_of_nodes(const store::View& view, const model::ServiceSpec& spec) {
  const store::Row<model::Node> down = view.first<model::Node>([&](const model::Node& node) {
    return node.is_down() && model::satisfies_constraints(node, spec.task);
  });
  return {with_settings("no node that is up and active meets its constraints",
                        {.constraints = true}, spec.task),
          {},
          down ? down->id : model::NodeId()};
}

// What is wrong with a scheduled job's runs, and why. `missing` is why one of its slots runs nothing.
std::map<std::string, Reason> schedule_problems(const model::Service& service,
                                                const std::optional<Reason>& missing) {
  std::map<std::string, Reason> problems;
  if (!service.is_scheduled()) return problems;
  const model::JobStatus& job = *service.job;
  const std::string name = "the job " + service.name;
  if (!job.failure.empty())
    problems[name + " failed in its last run"] =
        job.idle && missing && missing->task ? *missing : Reason{job.failure};
  if (!job.schedule_error.empty()) problems[name + " can't be scheduled"].text = job.schedule_error;
  if (const model::WallTime time = job.schedule->skipped)
    problems[name + " skipped a run"].text =
        "the run before was still going at " + model::time_text(time);
  if (const model::WallTime time = job.schedule->discarded)
    problems[name + " may repeat a run"].text =
        "the leader's clock was set back from " + model::time_text(time);
  return problems;
}

// A node that is lost may not have reported a folder's first write before the replica has left. If the
// replica can't go back, as when it has written elsewhere too, returns that folder's record. Else null.
store::Row<model::Data> abandoned_folder(const store::View& view, const model::Service& service,
                                         const model::ServiceSpec& spec) {
  if (model::volume_policy(spec) == model::VolumePolicy::move) return nullptr;
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (!model::is_observed(mount)) continue;
    std::set<model::NodeId> nodes;
    std::set<uint64_t> slots;
    view.each_task_of_service(service.id, [&](const store::Row<Task>& task) {
      if (task->wanted()) nodes.insert(task->node);
      if (task->wanted() && task->status.state == TaskState::running)
        slots.insert(task->slot.number);
    });
    const auto is_of_running_replica = [&](const model::ServiceMount& user) {
      return user.service == service.name && slots.contains(user.slot);
    };
    for (const store::Row<model::Data>& record : data::named(view, mount.source)) {
      if (!nodes.contains(record->node) && !record->unwritten &&
          record->state == model::Data::State::live &&
          std::ranges::any_of(record->mounts, is_of_running_replica))
        return record;
    }
  }
  return nullptr;
}

// Counts the tasks of one service. They may be passed to add() in any order.
struct Tally {
  void add(const store::View& view, const std::set<model::NodeId>& down, const Task& task) {
    if (!model::of_current_run(*service, task)) return;
    // A task on a down node may still be recorded as running, but that can't be confirmed.
    const bool wanted =
        task.wanted() && !down.contains(task.slot.node ? task.slot.node : task.node);
    // An interrupted sidecar is still wanted while it stops, but it has lost its network.
    running += wanted && task.status.state == TaskState::running && !task.status.interrupted;
    if (task.status.state == TaskState::complete && (service->job || ends_its_replica(view, task)))
      completed.insert(task.slot);
    const auto node = task.slot.node ? view.node(task.slot.node) : nullptr;
    // Count the desired slots of a global service or job. For a job, an eligible node counts even
    // if its task has failed and is no longer meant to run.
    if (node && (wanted || (service->job && model::node_fit(*spec, *node) == model::NodeFit::run)))
      expected.insert(task.slot);
  }

  TaskCounts finish(const store::View& view) {
    TaskCounts counts{.running = running, .completed = completed.size()};
    if (model::is_global(spec->mode)) {
      for (const model::NodeId node : unfilled_nodes(view, *service)) expected.emplace(node);
    }
    for (const model::Slot slot : expected) counts.desired += !completed.contains(slot);
    if (const auto* replicated = std::get_if<model::Replicated>(&spec->mode)) {
      counts.desired = replicated->replicas;
    } else if (const auto* job = std::get_if<model::ReplicatedJob>(&spec->mode)) {
      counts.desired = job->max_concurrent == 0 ? job->total_completions : job->max_concurrent;
    }
    return counts;
  }

  const model::Service* service = nullptr;
  store::Row<model::ServiceSpec> spec;
  uint64_t running = 0;
  std::set<model::Slot> completed{};
  std::set<model::Slot> expected{};  // the slots that a global service or job should have
};

}  // namespace

std::vector<model::NodeId> unfilled_nodes(const store::View& view, const model::Service& service) {
  std::vector<model::NodeId> nodes;
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  if (!model::is_global(spec->mode) || service.is_dormant()) return nodes;
  view.each_node([&](const store::Row<model::Node>& node) {
    bool is_filled = false;
    view.each_task_of_slot(service.id, node->id, [&](const store::Row<Task>& task) {
      is_filled |= task->desired != TaskState::remove && model::of_current_run(service, *task) &&
                   (service.job || !orchestrator::was_interrupted(*task));
    });
    if (!is_filled && model::node_fit(*spec, *node) == model::NodeFit::run)
      nodes.push_back(node->id);
  });
  return nodes;
}

std::map<model::ServiceId, TaskCounts> count_tasks(
    const store::View& view, const std::vector<const model::Service*>& services) {
  constexpr uint64_t kLookupCost = 4;  // of one lookup by index, in rows of a table scan
  std::set<model::NodeId> down;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (node->is_down()) down.insert(node->id);
  });
  std::map<model::ServiceId, Tally> tallies;
  store::Totals asked{.nodes = view.totals().nodes};
  for (const model::Service* service : services) {
    const Tally& tally = tallies[service->id] = {service, view.spec_of(*service)};
    asked.count(tally.spec.get(), 1);
  }
  const auto add = [&](const store::Row<Task>& task) {
    const auto found = tallies.find(task->service);
    if (found != tallies.end()) found->second.add(view, down, *task);
  };
  if (asked.slots() * kLookupCost > view.totals().slots()) {
    view.each_task(add);
  } else {
    for (const model::Service* service : services) view.each_task_of_service(service->id, add);
  }
  std::map<model::ServiceId, TaskCounts> counts;
  for (auto& [id, tally] : tallies) counts[id] = tally.finish(view);
  return counts;
}

std::map<model::ServiceId, TaskCounts> count_tasks(const store::View& view) {
  std::vector<const model::Service*> all;
  view.each_service([&](const store::Row<model::Service>& row) { all.push_back(row.get()); });
  return count_tasks(view, all);
}

void blame_revision(const model::StackRevision& revision, Problem& problem) {
  problem.what += fmt::format(" since revision {}", revision.number);
  problem.command =
      fmt::format("skep stack rollback {} --to {}", revision.stack, revision.deploy.base);
  if (!revision.deploy.why.empty()) model::append_item(problem.why, "; ", revision.deploy.why);
  model::append_item(problem.why, "; ", "`" + problem.command + "` undoes that deploy");
}

std::vector<Problem> undone_deploys(const store::View& view, model::WallTime now) {
  std::vector<Problem> problems;
  view.each<model::StackRevision>([&](const store::Row<model::StackRevision>& revision) {
    const model::Deploy& deploy = revision->deploy;
    if (deploy.outcome != model::Deploy::Outcome::rolled_back ||
        now - deploy.failed_at >= kFailureMemory ||
        store::newest_revision(view, revision->stack)->number != revision->number + 1)
      return;
    problems.push_back({.check = Check::updates,
                        .subject = {"cluster", revision->stack},
                        .what = fmt::format("revision {} of stack {} failed, and was rolled back",
                                            revision->number, revision->stack),
                        .why = deploy.why,
                        .command = "skep stack history " + revision->stack});
  });
  return problems;
}

static void blame_late_failure(const store::View& view, const model::Service& service,
                               model::WallTime now, Problem& problem) {
  const auto revision =
      service.job || problem.caused_by ? nullptr : store::suspect_revision(view, service, now);
  if (revision && revision->deploy.outcome == model::Deploy::Outcome::good)
    blame_revision(*revision, problem);
}

std::vector<Problem> problems_of(const store::View& view, const model::Service& service,
                                 const TaskCounts& counts, model::WallTime now) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  const auto [missing, stuck, failure, closed] = slot_reasons(view, service, *spec, now);
  std::vector<Problem> problems;
  const auto add = [&](Level level, Check check, const std::string& what, const Reason& reason) {
    const Subject subject{"service", service.id.str(), service.name};
    const std::string_view topic = check == Check::services ? kTasksTopic : "";
    problems.push_back(
        {level, check, subject, what, reason.text, reason.task, topic, reason.down_node});
  };
  for (const auto& [what, reason] : schedule_problems(service, missing))
    add(Level::warning, Check::services, what, reason);
  if (service.job && service.job->idle) return problems;
  if (missing && service.job) {
    add(Level::warning, Check::services, "the job " + service.name + " doesn't complete", *missing);
  } else if (missing) {
    // A task is missing, so never print "runs 3 of 3". That could happen for a global service,
    // whose counts.desired leaves out the slots that the restart policy has given up on.
    const uint64_t desired = std::max(counts.desired, counts.running + 1);
    add(counts.running == 0 ? Level::critical : Level::warning, Check::services,
        fmt::format("{} runs {} of {}{}", service.name, counts.running, desired,
                    desired == 1 ? " task" : " tasks"),
        *missing);
  } else if (failure && !stuck) {
    add(Level::warning, Check::services, service.name + " keeps failing", *failure);
  } else if (closed) {
    const char* what = spec->task.reloads() ? " is out of date" : " refuses connections";
    add(Level::warning, Check::services, service.name + what, *closed);
  } else if (model::is_global(spec->mode) && counts == TaskCounts() && !spec->settings.is_stopped &&
             !fits_any_node(view, *spec)) {
    add(Level::critical, Check::services, service.name + " runs nowhere",
        lack_of_nodes(view, *spec));
  }
  if (!problems.empty()) blame_late_failure(view, service, now, problems.back());
  if (const store::Row<model::Data> folder = abandoned_folder(view, service, *spec)) {
    add(Level::warning, Check::services,
        service.name + " runs without the files that it wrote on " + folder->hostname,
        {fmt::format(
            "fetch them with `skep --node {1} volume backup {0} FILE`, and then run `skep --node "
            "{1} volume rm {0}`",
            folder->name, folder->hostname)});
    problems.back().topic = "folder";
  }
  if (service.job) return problems;
  const model::Rollout update = service.rollout.value_or(model::Rollout());
  const std::string change =
      (model::is_rollback(service) ? "the rollback of " : "the update of ") + service.name;
  if (model::is_paused(service)) {
    add(Level::warning, Check::updates, change + " is paused",
        missing ? Reason{"correct the service, or roll it back"}
                : failure_of_update(view, service));
  } else if (!update.held_by.empty()) {
    add(Level::warning, Check::updates, change + " is on hold", {model::rollout_message(service)});
  } else if ((service.rollout && service.wait) ||
             update.phase == model::Rollout::Phase::awaits_promotion) {
    if (!is_brief_wait(service, update.started_at, now))
      add(Level::warning, Check::updates, change + " is on hold",
          {model::rollout_message(service)});
  } else if (stuck) {
    add(Level::warning, Check::updates, change + " is stuck", *stuck);
  } else if (model::is_automatic_rollback(service) &&
             (!update.completed_at || now - update.completed_at < kFailureMemory)) {
    add(Level::warning, Check::updates,
        "the update of " + service.name + " failed, and was taken back",
        failure_of_update(view, service));
  }
  return problems;
}

}  // namespace skep::status
