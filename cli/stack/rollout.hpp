// Decides from polls of a stack whether its deploy has worked. Pure: commands.cpp polls and draws.
//
// A service is *up* when each slot has a task of its current spec that runs or has completed. A
// changed service must stay up for its monitor period. A service has failed when its update or its
// job has failed, or when a slot gives up or fails three times: many programs crash once or twice
// until their database is there.
//
// An unchanged service is watched only if it was up or updating at the start, or if the deploy
// changed nothing. So an old fault doesn't undo a good deploy, but a deploy that breaks another
// service is undone.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/json.hpp"
#include "cli/output/progress.hpp"

namespace skep::cli {

class Rollout {
 public:
  enum class Kind : uint8_t { deploy, rollback };

  // `changes` come from the deploy's response (docs/api.md#stacks). `tasks_before` are the stack's
  // tasks from before the deploy.
  Rollout(Kind kind, const Json& changes, const Json& tasks_before, model::WallTime deadline);

  // Evaluates one poll: the stack's services with their task counts, and the tasks of their current
  // specs.
  ProgressStep step(const Json& services, const Json& tasks, model::WallTime now);

  // The name of the service that has failed; empty if none has.
  const std::string& culprit() const { return culprit_; }
  // The unchanged services that weren't up at the start.
  const std::vector<std::string>& passed_over() const { return passed_over_; }

 private:
  struct Watched {
    bool changed = false, restarts = false, shown = false;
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
  // The newest task version before the deploy, since a folded list omits some ids.
  int64_t old_version_ = 0;
  bool drops_unchanged_ = false;  // the next poll stops watching unchanged services that aren't up
  std::string culprit_;
  std::vector<std::string> passed_over_;
};

}  // namespace skep::cli
