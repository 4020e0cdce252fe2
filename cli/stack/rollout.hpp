// Decides from polls of a stack whether its deploy has worked. Pure: deploy.cpp polls and draws.
//
// A service is *up* when each slot has a task of its current spec that runs or has completed. A changed one
// must stay so for its monitor period. It has failed when its update or its job has, or when a slot gives
// up or fails three times: many programs crash once or twice until their database is there.
//
// An unchanged service counts if it was up or updating at the start, or if nothing has changed. So an old fault
// doesn't undo a good deploy, but a deploy that breaks a neighbour is undone.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/json.hpp"
#include "cli/output/progress.hpp"

namespace skep::cli {

class Rollout {
 public:
  enum class Kind : uint8_t { deploy, rollback };

  // `changes` are the answer's (docs/api.md#stacks), and `tasks_before` the stack's from before it.
  Rollout(Kind kind, const Json& changes, const Json& tasks_before, model::WallTime deadline);

  // Takes the stack's services with their counts, and its tasks that are up to date.
  ProgressStep step(const Json& services, const Json& tasks, model::WallTime now);

  // The name of the service that has failed; empty if none has.
  const std::string& culprit() const { return culprit_; }
  // The unchanged services that weren't up at the start.
  const std::vector<std::string>& passed_over() const { return passed_over_; }

 private:
  struct Watched {
    bool changed = false, restarts = false, shown = false;
    std::string last{};       // its state at the last poll
    model::WallTime since{};  // when that last changed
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
  std::set<std::string> old_failures_;      // ids of tasks
  int64_t old_version_ = 0;       // of the newest task before; a folded list omits some ids
  bool drops_unchanged_ = false;  // at the next poll, unless they are up
  std::string culprit_;
  std::vector<std::string> passed_over_;
};

}  // namespace skep::cli
