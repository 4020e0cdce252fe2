// Queues status reports for the managers. It keeps the newest per task, loses none, and never has
// one in flight twice.
//
// A batch stays here until it is known to be committed. On failure its reports are requeued, unless
// newer ones have replaced them. The size is bounded by the number of tasks the node has had.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/agent/assignments.hpp"

namespace skep::agent {

// Holds task status reports until the managers have committed them. Each task has at most one
// report waiting to be sent, and one in flight.
class StatusQueue {
 public:
  void add(std::vector<TaskReport> reports) {
    for (TaskReport& report : reports) {
      waiting_.insert_or_assign(report.id, std::move(report.status));
    }
  }

  // Whether reports are waiting and no batch is in flight.
  bool ready() const { return !waiting_.empty() && out_.empty(); }
  bool empty() const { return waiting_.empty() && out_.empty(); }

  // Takes up to count_max waiting reports. Requires: ready().
  std::vector<TaskReport> take(size_t count_max) {
    SKEP_ASSERT(out_.empty(), "one batch is out at a time, or order would be lost");
    std::vector<TaskReport> batch;
    while (!waiting_.empty() && batch.size() < count_max) {
      auto node = waiting_.extract(waiting_.begin());
      batch.push_back(TaskReport{node.key(), node.mapped()});
      out_.insert(std::move(node));
    }
    return batch;
  }

  void committed() { out_.clear(); }

  void failed() {
    waiting_.merge(out_);  // keeps the newer ones
    out_.clear();
  }

 private:
  std::map<model::TaskId, model::TaskStatus> waiting_;
  std::map<model::TaskId, model::TaskStatus> out_;
};

}  // namespace skep::agent
