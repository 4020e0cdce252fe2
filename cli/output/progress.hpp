// A pure state machine that decides when a service has converged and what progress to display.
//
// converge.cpp polls the service's spec, its up-to-date tasks and the live nodes, and passes them
// to step(), which returns the lines to redraw and whether the wait is over. As in the docker CLI,
// a service has converged once all replicas have run for the update's monitor period; a paused
// update is a failure. Each slot shows the task that is earliest in its life cycle (by desired,
// then actual state), so a replacement hides the task it replaces. A job's wait ends when all its
// slots have completed, or when the daemon says that it has failed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/time.hpp"

namespace skep::cli {

// One task of the service, as seen by one poll of the daemon.
struct ProgressTask {
  uint64_t slot = 0;
  std::string node;  // empty until placed
  std::string desired;
  std::string state;
  std::string error;
  uint64_t slots = 1;  // how many alike slots this task represents, in a folded list
};

struct ProgressView {
  std::string service;  // as the user typed it
  bool is_job = false;
  std::optional<uint64_t> replicas;  // or a job's completions; absent in the global modes
  uint64_t eligible_nodes = 0;       // the number of tasks that a global service should have
  model::Nanoseconds monitor{0};
  std::string update_state;           // "updating", "paused", ... or empty
  std::string update_stage;           // see model::rollout_stage()
  bool update_is_incomplete = false;  // some slots lack their new task
  std::string update_message;
  std::vector<ProgressTask> tasks;
  std::set<std::string> live_nodes;
};

// One line of the display. A later line with the same name replaces it.
struct ProgressLine {
  std::string name;  // "overall progress", "1/3", "verify"
  std::string text;
  std::optional<int> done_of_nine;  // the length of the progress bar, if there is a bar
  bool operator==(const ProgressLine&) const = default;
};

enum class ProgressEnd { waiting, succeeded, failed };

struct ProgressStep {
  std::vector<ProgressLine> lines;
  ProgressEnd end = ProgressEnd::waiting;
  std::string failure;  // the reason, if `end` is `failed`
};

class Progress {
 public:
  ProgressStep step(const ProgressView& view, model::WallTime now);
  bool converged() const { return converged_at_.has_value(); }

 private:
  void draw_tasks(const ProgressView& view, std::vector<ProgressLine>& lines);
  bool finished_by_update(const ProgressView& view, ProgressStep& step);

  bool drawn_ = false;
  bool complete_ = false;  // all tasks were running at the last poll
  bool rolling_back_ = false;
  bool shows_message_ = false;  // the last poll showed the update's message instead of its tasks
  std::map<std::string, uint64_t> line_of_slot_;  // key: slot, or node of a global service
  std::optional<model::WallTime> converged_at_;
};

}  // namespace skep::cli
