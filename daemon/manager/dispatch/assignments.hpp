// Produces the stream of items that tells one node which tasks to run and which endpoints exist.
//
// The first item is the full state, followed by deltas. Only changes that matter to the node are
// sent; its own status reports are not echoed, since it can't act on them. Large updates are split
// across items. A node has a config or a secret only while one of its tasks may still start or run
// with it. This is pure bookkeeping over the store, and the caller does the sending.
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
  // The same for the node's own row, which lists the overlays of its plain containers.
  bool follow_guests(const model::Node& node);
  // Whether the node receives this topic.
  bool follows(endpoints::Topic topic) const { return topics_.contains(topic); }

  // The next serialised AssignmentsItem, or nullopt if the node is up to date.
  std::optional<std::string> next(const store::View& view, EndpointFeed& endpoints);

 private:
  size_t add_task(const store::View& view, const store::Row<model::Task>& task,
                  rpc::AssignmentsItem& item);
  bool follow_volume(const store::Replaced<model::ClusterVolume>& change);
  size_t add_volume(const store::View& view, rpc::AssignmentsItem& item);
  void forget_unused_specs();
  void choose_files(rpc::AssignmentsItem& item);
  size_t add_file(rpc::AssignmentsItem& item);
  void choose_topics(const store::View& view, rpc::AssignmentsItem& item);
  bool is_withheld(const store::View& view, endpoints::Topic topic) const;

  struct Sent {
    model::TaskState desired;
    model::SpecKey spec;
    std::vector<model::NetworkAddress> addresses;
    bool needs_files = false;
    bool operator==(const Sent&) const = default;
  };
  Sent sent_of(const model::Task& task) const;
  using Files = std::map<std::string, store::Row<model::FileSpec>>;  // by id

  model::NodeId node_;
  uint64_t generation_ = 0;  // 0: the full state was not sent yet
  bool more_ = false;        // the last item promised another
  std::map<model::TaskId, Sent> sent_;
  // Those of the tasks in sent_, with the files that they refer to. The node drops all others.
  std::map<model::SpecKey, Files> sent_specs_;
  std::set<std::string> sent_files_;
  Files unsent_files_;
  std::set<model::TaskId> dirty_;
  std::set<model::VolumeId> dirty_volumes_;
  endpoints::Topic ingress_;
  std::set<endpoints::Topic> guest_networks_;
  bool needs_stale_ = true;  // sent_ or ingress_ has changed since files and topics were chosen
  std::map<endpoints::Topic, uint64_t> topics_;  // each with the generation that was read
  std::deque<EndpointFeed::Page> pages_;         // read, and not sent yet
};

}  // namespace skep::manager
