// The receiving end of the assignment stream. Turns stream items into tasks and network changes.
//
// Keeps the last full state. A full item replaces it. A delta applies only to the generation it
// names; a mismatch is a gap. A malformed item leaves the tasks unchanged. A state that spans
// several items is `complete` once the last one arrives, and must not be acted on before that. No
// I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/base/result.hpp"
#include "daemon/agent/assignments.hpp"

namespace skep::rpc {
class AssignmentsItem;
class AssignmentsRequest;
}  // namespace skep::rpc

namespace skep::agent {

// The digests of the topics that the node has. They outlast a stream, so that the next one can go
// on from them.
class CachedTopics {
 public:
  // Call for each item. Its digests count once its state is complete.
  void note(const rpc::AssignmentsItem& item);
  // Lists the digests in the request for a new stream.
  void offer(rpc::AssignmentsRequest& request) const;
  // 0 if the node doesn't have the topic.
  uint64_t digest(endpoints::Topic topic) const;

 private:
  std::map<std::string, uint64_t> digests_;  // by encoded id
  std::map<std::string, uint64_t> arriving_;
};

class AssignmentState {
 public:
  // `offered` is what the stream's request has listed.
  explicit AssignmentState(CachedTopics offered) : offered_(std::move(offered)) {}
  AssignmentState() = default;

  // Errors: conflict for a gap, invalid for a malformed item. In both cases the caller must reopen
  // the stream, which then starts with the full state.
  Status apply(const rpc::AssignmentsItem& item);
  bool complete() const { return has_full_ && !more_; }
  AssignmentSet set() const;
  // Whether set() may have changed since the last call.
  bool take_tasks_changed() { return std::exchange(tasks_changed_, false); }
  // The changes since the last call, or nullopt if none. Requires: complete().
  std::optional<NetworkChanges> take_network_changes(model::NodeId self);

 private:
  struct SharedSpec {
    std::shared_ptr<const model::TaskSpec> spec;
    model::Labels service_labels;
  };
  using Tasks = std::map<model::TaskId, model::Task>;
  using Specs = std::map<model::SpecKey, SharedSpec>;

  Status apply_tasks(const rpc::AssignmentsItem& item);
  Status apply_files(const rpc::AssignmentsItem& item);
  Status apply_volumes(const rpc::AssignmentsItem& item);
  Status apply_topics(const rpc::AssignmentsItem& item);

  CachedTopics offered_;  // until the first state is complete
  uint64_t generation_ = 0;
  bool has_full_ = false;
  bool more_ = false;  // more items of this state will follow
  Tasks tasks_;
  Specs specs_;
  AssignedFiles files_;
  AssignedVolumes volumes_;
  bool tasks_changed_ = false;
  bool topics_changed_ = false;
  std::map<endpoints::Topic, uint64_t> topics_;  // each with its generation
  std::vector<endpoints::Change> changes_;
  bool more_pages_ = false;  // the last of changes_ is incomplete
};

}  // namespace skep::agent
