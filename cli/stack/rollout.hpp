// Decides whether a stack's deploy has succeeded. Does no I/O: commands.cpp polls and draws.
//
// A service is *up* when each slot has a task of its current spec that runs or has completed. A
// changed service must stay up for its monitor period. A service has failed when its update or its
// job has failed, or when a slot is no longer restarted or has failed three times. (Many programs
// crash once or twice before their database is ready.) In a deploy, a task counts as running only
// once it listens on the ports that its labels require, or it could be down after a success.
//
// An unchanged service is watched only if it was up or updating at the start, or if the deploy
// changed nothing. So a service that was already broken doesn't roll back a good deploy, but a
// deploy that breaks another service is rolled back.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/json.hpp"
#include "cli/output/progress.hpp"

namespace skep::cli {

class Rollout {
 public:
  enum class Kind : uint8_t { deploy, rollback };

  // `changes` come from the deploy's response (docs/reference/api.md#stacks). `tasks_before` are the stack's
  // tasks from before the deploy.
  Rollout(Kind kind, const Json& changes, const Json& tasks_before, model::WallTime deadline);

  // Watches those of `services` that ran all their tasks, even if they are down at the first poll.
  // `services` are as in step(), but from before the command stopped any task.
  void expect_back(const Json& services);

  // Determines the rollout's progress from one poll of the daemon. `services` are the stack's
  // services with their task counts. `tasks` are the tasks that run those services' current specs.
  ProgressStep step(const Json& services, const Json& tasks, model::WallTime now);

  // The name of the service that has failed; empty if none has.
  const std::string& culprit() const { return culprit_; }
  // The services that the deploy doesn't wait for, because it didn't change them and they weren't
  // up before it either.
  const std::vector<std::string>& passed_over() const { return passed_over_; }

 private:
  struct Watched {
    bool changed = false, restarts = false, edits_ports_label = false;
    bool shown = false, was_up = false;
    std::string last{};       // the service's state at the last poll
    model::WallTime since{};  // when that state last changed
  };
  struct Verdict {
    ProgressEnd end;
    std::string text;
  };
  Verdict judge(const Json& service, const Json& tasks, Watched& watched,
                model::WallTime now) const;

  Kind kind_;
  model::WallTime deadline_;
  std::map<std::string, Watched> watched_;  // by name
  std::set<std::string> old_failures_;      // ids of the tasks that had failed before the deploy
  // Ids of the tasks that ran without a warning before the deploy, and so have finished starting.
  // Empty if the deploy creates or restarts a service.
  std::set<std::string> started_tasks_;
  // The highest Version.Index of any task before the deploy. A failed task whose version is at most
  // this had already failed then, so the deploy isn't to blame. old_failures_ alone isn't enough,
  // because it comes from a shortened task list, in which one replica stands for all similar
  // replicas.
  int64_t old_version_ = 0;
  bool drops_unchanged_ = false;  // the next poll stops watching unchanged services that aren't up
  std::string culprit_;
  std::vector<std::string> passed_over_;
};

}  // namespace skep::cli
