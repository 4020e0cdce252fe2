// The receiving end of assignments: items of the stream in, tasks and news of networks out.
//
// Holds the last full state. A full item replaces it; a difference applies only to the generation
// it names, and any other is a gap. An item that can't be read leaves the tasks as they were.
// A state that comes in several items is `complete` when
// the last of them is there; until then it is not to be acted on. No I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <utility>

#include "core/model/result.hpp"
#include "daemon/agent/assignments.hpp"

namespace skep::rpc {
class AssignmentsItem;
}

namespace skep::agent {

class AssignmentState {
 public:
  // Errors: conflict for a gap, invalid for an item that can't be read. After either the stream is
  // to be opened anew, which begins with the full state.
  Status apply(const rpc::AssignmentsItem& item);
  bool complete() const { return has_full_ && !more_; }
  AssignmentSet set() const;
  // Whether set() may have changed since this was last asked.
  bool take_tasks_changed() { return std::exchange(tasks_changed_, false); }
  // What came since the last call; nullopt if nothing did. Requires: complete().
  std::optional<NetworkNews> take_network_news(model::NodeId self);

 private:
  struct SharedSpec {
    std::shared_ptr<const model::TaskSpec> spec;
    model::Labels service_labels;
  };
  using Tasks = std::map<model::TaskId, model::Task>;
  using Specs = std::map<model::SpecKey, SharedSpec>;

  Status apply_tasks(const rpc::AssignmentsItem& item);
  Status apply_topics(const rpc::AssignmentsItem& item);

  uint64_t generation_ = 0;
  bool has_full_ = false;
  bool more_ = false;  // the last item was not the end of a state
  Tasks tasks_;
  Specs specs_;
  bool tasks_changed_ = false;
  bool topics_changed_ = false;
  std::map<endpoints::Topic, uint64_t> topics_;  // each with its generation
  std::vector<endpoints::Change> changes_;
  bool more_pages_ = false;  // the last of changes_ isn't whole yet
};

}  // namespace skep::agent
