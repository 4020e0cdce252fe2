// Produces the stream of items that tells one node which tasks to run and which endpoints exist.
//
// The first item is the full state, followed by deltas. Only changes that matter to the node are
// sent; its own status reports are not echoed, since it can't act on them. Large updates are split
// across items. This is pure bookkeeping over the store, and the caller does the sending.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/store/changes.hpp"
#include "core/store/view.hpp"
#include "daemon/manager/dispatch/endpoint_feed.hpp"

namespace skep::rpc {
class AssignmentsItem;
}

namespace skep::manager {

class AssignmentFeed {
 public:
  // An item is closed at this size, which leaves space below the frame limit for the largest spec.
  static constexpr size_t kItemBytes = 1 << 20;

  explicit AssignmentFeed(model::NodeId node) : node_(node) {}

  // Records an applied change's effect on this node. Returns true if there is something to send.
  bool follow(const store::RowChange& change);
  // Whether the node receives this topic.
  bool follows(endpoints::Topic topic) const { return topics_.contains(topic); }

  // The next serialised AssignmentsItem, or nullopt if the node is up to date.
  std::optional<std::string> next(const store::View& view, EndpointFeed& endpoints);

 private:
  size_t add_task(const store::View& view, const store::Row<model::Task>& task,
                  rpc::AssignmentsItem& item);
  void forget_unused_specs();
  void choose_topics(endpoints::Topic ingress, rpc::AssignmentsItem& item);

  struct Sent {
    model::TaskState desired;
    model::SpecKey spec;
    std::vector<model::NetworkAddress> addresses;
    bool operator==(const Sent&) const = default;
  };
  static Sent sent_of(const model::Task& task);

  model::NodeId node_;
  uint64_t generation_ = 0;  // 0: the full state was not sent yet
  bool more_ = false;        // the last item promised another
  std::map<model::TaskId, Sent> sent_;
  std::set<model::SpecKey> sent_specs_;  // those of the tasks in sent_: the node drops all others
  std::set<model::TaskId> dirty_;
  bool topics_stale_ = true;                     // sent_ has changed since they were chosen
  std::map<endpoints::Topic, uint64_t> topics_;  // each with the generation that was read
  std::deque<EndpointFeed::Page> pages_;         // read, and not sent yet
};

}  // namespace skep::manager
