// Produces the stream of items that tells one node which tasks to run and which endpoints exist.
//
// The first item is the full state, followed by deltas. Only changes that matter to the node are
// sent; its own status reports are not echoed, since it can't act on them. Large updates are split
// across items. A node has a config or a secret only while one of its tasks may still start or run
// with it. This is pure bookkeeping over the store, and the caller does the sending.
//
// Nothing is kept for a task that the node knows: its row says what was sent. The feed only counts
// how many such tasks use each spec, file and network.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/store/view.hpp"
#include "daemon/manager/dispatch/endpoint_feed.hpp"

namespace skep::rpc {
class AssignmentsItem;
}

namespace skep::manager {

// What the feeds of all nodes share.
struct FeedSources {
  struct Spec {
    std::string item;  // a serialised AssignmentsItem that has only this spec
    std::map<std::string, store::Row<model::FileSpec>> files;  // the spec's files, by id
    size_t feeds = 0;                                          // how many feeds use the spec
  };

  explicit FeedSources(const store::View& rows) : view(rows), endpoints(rows) {}

  const store::View& view;
  EndpointFeed endpoints;
  std::map<model::SpecKey, Spec> specs;
};

// The topics that a node has from an earlier stream, each with its digest.
using TopicDigests = std::map<endpoints::Topic, uint64_t>;

class AssignmentFeed {
 public:
  // An item is closed at this size, which it may exceed by one spec or file.
  static constexpr size_t kItemBytes = 256 << 10;

  // `sources` must outlive the feed.
  AssignmentFeed(FeedSources& sources, StreamId stream, model::NodeId node, TopicDigests held = {})
      : sources_(sources), stream_(stream), node_(node), held_(std::move(held)) {}
  ~AssignmentFeed();
  AssignmentFeed(const AssignmentFeed&) = delete;
  AssignmentFeed& operator=(const AssignmentFeed&) = delete;

  // Records an applied change's effect on this node. Returns true if there is something to send.
  // Must get every change of the node's row, tasks and volumes, and at first its volumes as new
  // rows.
  bool follow(const store::RowChange& change);
  // Keeps back the unsent changes of a task, and any further ones, until release(). A task that
  // this stream hasn't sent yet is never kept back, or the full state would lack it.
  void defer(model::TaskId task) {
    if (dirty_.at(task)) deferred_.insert(dirty_.extract(task));
  }
  void release(model::TaskId task) { dirty_.insert(deferred_.extract(task)); }

  // The next serialised AssignmentsItem, or nullopt if the node is up to date.
  std::optional<std::string> next();
  // Whether the last item announced that another item follows.
  bool more() const { return more_; }

 private:
  // Changed tasks, each with its row as the node knows it; null if the node doesn't know the task.
  using Unsent = std::map<model::TaskId, store::Row<model::Task>>;
  struct File {
    store::Row<model::FileSpec> spec;
    int tasks = 0;
    bool sent = false;
  };
  struct Subscription {
    int tasks = 0;
    bool open = false;
    bool told = false;  // the node has had a page of the topic in this stream
    EndpointFeed::Cursor cursor;
  };

  bool follow_task(const store::Replaced<model::Task>& change);
  bool follow_volume(const store::Replaced<model::ClusterVolume>& change);
  bool follow_node(const model::Node& node);
  // Each of these adds the next unsent change of its kind, and returns the number of bytes added.
  size_t add_task(rpc::AssignmentsItem& item, std::string& specs);
  size_t add_volume(rpc::AssignmentsItem& item);
  size_t add_file(rpc::AssignmentsItem& item);
  // Adds pages until the item, which has `bytes`, is full. Returns true if none remain.
  bool add_pages(rpc::AssignmentsItem& item, size_t bytes);
  void count(const model::Task& task, int by);
  void drop_spec(const model::SpecKey& key);
  void choose_topics(rpc::AssignmentsItem& item);

  FeedSources& sources_;
  StreamId stream_;
  model::NodeId node_;
  TopicDigests held_;        // until the topics are first chosen
  uint64_t generation_ = 0;  // 0: the full state was not sent yet
  bool more_ = false;
  Unsent dirty_;
  Unsent deferred_;
  std::map<model::SpecKey, int> specs_;  // with the number of tasks; the node drops all others
  std::map<std::string, File> files_;    // by id
  std::set<std::string> dirty_files_;
  std::set<model::VolumeId> dirty_volumes_;
  std::map<endpoints::Topic, Subscription> topics_;
  // A topic whose full state is partly sent; it goes first.
  std::optional<endpoints::Topic> unfinished_;
  // What the choice of topics depends on, besides the tasks.
  endpoints::Topic ingress_;
  std::set<endpoints::Topic> standalone_networks_;
  bool topics_stale_ = true;
};

}  // namespace skep::manager
