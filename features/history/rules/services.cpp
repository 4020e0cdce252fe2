// The timeline's sentences about deploys, services, crashes and failing requests.
//
// A deploy speaks for its services, so a stack of twenty takes two entries: its start and its outcome.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include "core/rules/system_objects.hpp"
#include "core/store/releases.hpp"
#include "features/history/rules/timeline.hpp"

namespace skep::history {
namespace {

using Outcome = model::Deploy::Outcome;

constexpr std::chrono::hours kCrashesFoldedFor{1};

std::string image_of(const model::ServiceSpec& spec) {
  return spec.task.container.image.substr(0, spec.task.container.image.find('@'));
}

// An entry about a service. Without a spec, no stack's user sees it.
Entry about_service(std::string kind, const std::string& name, const model::ServiceSpec* spec) {
  return {.kind = std::move(kind),
          .text = name + " ",
          .name = name,
          .service = name,
          .stack = spec ? spec->owner : ""};
}

// --- deploys

std::string start_text(const Story& story, const model::StackRevision& revision) {
  const std::string by = revision.user.empty() ? "" : " by " + revision.user;
  const auto base = store::revision_of(story.view, revision.stack, revision.number - 1);
  if (revision.rollback_to != 0) {
    const bool is_automatic = base && base->deploy.outcome == Outcome::rolled_back;
    return fmt::format("{} was rolled back to revision {}{}, as revision {}", revision.stack,
                       revision.rollback_to, is_automatic ? " automatically" : by, revision.number);
  }
  std::set<std::string> changes;
  for (const std::string& name : revision.changed) {
    const model::ServiceSpec* now = revision.spec_of(name);
    const model::ServiceSpec* then = base ? base->spec_of(name) : nullptr;
    const bool has_new_image =
        now && then && now->task.container.image != then->task.container.image;
    changes.insert(name + (!now ? " (removed)" : has_new_image ? " (" + image_of(*now) + ")" : ""));
  }
  return fmt::format("{} got revision {} ({}{}{}), which changes {}", revision.stack,
                     revision.number, revision.reason, by,
                     revision.message.empty() ? "" : ": " + revision.message, listed(changes));
}

// Whether the entries of a deploy say the same as this one about the service. Its update may end after the deploy.
bool is_told_by_deploy(const Story& story, const model::ServiceSpec& spec, const Entry& entry) {
  const std::string stack = model::stack_name(spec.labels);
  const auto newest = stack.empty() ? nullptr : store::newest_revision(story.view, stack);
  if (!newest) return false;
  const model::ServiceSpec* deployed = newest->spec_of(spec.name);
  return newest->deploy.outcome == Outcome::running ||
         newest->meta.version == story.applied.version ||
         (entry.level == Entry::Level::ok && deployed && deployed->task == spec.task);
}

// --- services

std::string change_text(const model::ServiceSpec* before, const model::ServiceSpec& after) {
  if (!before || before->task.container.image != after.task.container.image)
    return "was updated to " + image_of(after);
  const auto* was = std::get_if<model::Replicated>(&before->mode);
  const auto* is = std::get_if<model::Replicated>(&after.mode);
  if (!was || !is || was->replicas == is->replicas) return "was updated";
  return fmt::format("was scaled from {} to {}", was->replicas, is->replicas);
}

// Null if the row is gone or replaced, and nothing else refers to its spec.
store::Row<model::ServiceSpec> stored_spec(const Story& story, const model::Service& service) {
  return story.view.spec({service.id, service.spec_version});
}

// Sets the level and completes the text. Returns false if there is nothing to tell.
bool describe_change(const Story& story, const model::Service& before, const model::Service& after,
                     const model::ServiceSpec& spec, Entry& entry) {
  const auto state = [](const model::Service& one) {
    return one.rollout ? model::update_state_name(*one.rollout) : std::string_view();
  };
  if (!store::ObjectType<model::Service>::same_spec(before, after)) {
    const bool goes_back = model::is_rollback(after) && before.rollout != after.rollout;
    if (goes_back && model::is_automatic_rollback(after)) {
      entry.level = Entry::Level::critical;
      entry.text += "was rolled back to " + image_of(spec) + ": " + model::rollout_message(after);
    } else if (goes_back) {
      entry.text += "was rolled back to " + image_of(spec);
    } else {
      entry.text += change_text(stored_spec(story, before).get(), spec);
    }
    return true;
  }
  if (state(before) == state(after) || !after.rollout || after.rollout->is_active()) return false;
  const bool is_good = !model::is_paused(after) && !after.rollout->is_incomplete();
  entry.level = is_good ? Entry::Level::ok : Entry::Level::critical;
  entry.text = after.name + ": " + model::rollout_message(after);
  return true;
}

// --- crashes

// The verb for a task that has ended against the managers' wish, and its cause.
std::pair<std::string, std::string> crash_words(const model::Task& task,
                                                const model::ServiceSpec* spec) {
  const model::TaskStatus& status = task.status;
  const model::TaskCondition* failure = status.conditions.find(model::ConditionKind::failed);
  const model::ErrorCauses causes = failure ? failure->causes : model::ErrorCauses();
  if (status.state == model::TaskState::complete) return {"exited", "exit code 0"};
  if (status.state == model::TaskState::rejected) return {"couldn't start", status.error()};
  if (causes.lost) return {"lost its container", status.error()};
  if (status.is_unhealthy()) return {"was stopped as unhealthy", status.error()};
  if (causes.out_of_memory) {
    const int64_t limit = spec && spec->task.limits ? spec->task.limits->memory_bytes : 0;
    return {"was killed for lack of memory",
            limit > 0 ? fmt::format("its limit is {} MiB", limit >> 20) : "it has no limit"};
  }
  if (!causes.exit_code || !status.container) return {"failed", status.error()};
  return {"crashed", fmt::format("exit code {}", status.container->exit_code)};
}

}  // namespace

void tell(Story& story, const store::Replaced<model::StackRevision>& change) {
  if (!change.after) return;
  const model::StackRevision& revision = *change.after;
  const model::Deploy& deploy = revision.deploy;
  Entry entry{.kind = "deploy", .text = {}, .name = revision.stack, .stack = revision.stack};
  if (!change.before) {
    entry.text = start_text(story, revision);
    story.add(entry);
  }
  if (change.before && change.before->deploy.outcome == deploy.outcome) return;
  entry.text = fmt::format("Revision {} of {} ", revision.number, revision.stack);
  if (deploy.outcome == Outcome::good) {
    entry.level = Entry::Level::ok;
    entry.text += "went well";
  } else if (deploy.outcome == Outcome::failed || deploy.outcome == Outcome::rolled_back) {
    entry.level = Entry::Level::critical;
    entry.text += "failed: " + deploy.why;
    entry.service = deploy.culprit;
    entry.task = deploy.task;
  } else {
    return;
  }
  story.add(std::move(entry));
}

void tell(Story& story, const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  const model::Service& service = change.row();
  if (model::is_system_name(service.name)) return;
  const store::Row<model::ServiceSpec> spec = stored_spec(story, service);
  Entry entry = about_service("service", service.name, spec.get());
  if (!after) {
    entry.text += "was removed";
  } else if (spec && !before) {
    entry.text += "was created with " + image_of(*spec);
  } else if (!spec || !describe_change(story, *before, *after, *spec, entry)) {
    return;
  }
  if (!spec || !is_told_by_deploy(story, *spec, entry)) story.add(std::move(entry));
}

void tell(Story& story, const store::Replaced<model::Task>& change) {
  using State = model::TaskState;
  const auto& [before, task] = change;
  if (!before || !task || before->ended() || !task->ended() || task->status.interrupted) return;
  const store::Row<model::Service> service = story.view.service(task->service);
  const State state = task->status.state;
  if (!service || task->status.conditions.has(model::ConditionKind::misplaced)) return;
  const bool has_quit = state == State::complete && before->wanted() && !service->job;
  if (state != State::failed && state != State::rejected && !has_quit) return;
  const auto spec = story.view.spec({task->service, task->spec_version});
  const auto [verb, cause] = crash_words(*task, spec.get());
  Entry entry = about_service("crash", service->name, story.view.spec_of(*service).get());
  entry.level = has_quit ? Entry::Level::warning : Entry::Level::critical;
  entry.node = task->node ? story.node_name(task->node) : "";
  entry.task = task->id;
  entry.text +=
      verb + (task->node ? " on " + entry.node : "") + (cause.empty() ? "" : ": " + cause);
  // Each run of a scheduled job has another version.
  entry.id = fmt::format("{} {} {} {}", task->service.str(), service->job ? 0 : task->spec_version,
                         verb, model::Nanoseconds(story.applied.time.unix_ns) / kCrashesFoldedFor);
  story.add(std::move(entry));
}

void tell_failing_services(Story& story, const model::Cluster& before,
                           const model::Cluster& after) {
  const auto tell_others = [&](const model::Cluster& from, const model::Cluster& without,
                               Entry::Level level, const auto& words) {
    for (const model::FailingService& one : from.failing_services) {
      const store::Row<model::Service> service = story.view.service_by_name(one.service);
      if (!service || std::ranges::count(without.failing_services, one.service,
                                         &model::FailingService::service) > 0)
        continue;
      Entry entry = about_service("requests", one.service, story.view.spec_of(*service).get());
      entry.level = level;
      entry.text += words(one);
      story.add(std::move(entry));
    }
  };
  tell_others(after, before, Entry::Level::critical, [](const model::FailingService& one) {
    return fmt::format("fails {} % of its requests", one.percent);
  });
  tell_others(before, after, Entry::Level::ok, [&](const model::FailingService& one) {
    return "no longer fails requests, after " + span_text(story.applied.time - one.since);
  });
}

}  // namespace skep::history
