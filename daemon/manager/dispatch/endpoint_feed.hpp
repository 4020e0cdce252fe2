// The network state that is sent to nodes, encoded once for all of them. Each *topic* (one
// network's endpoints, or the list of networks and nodes) has its entries and a log of recent
// changes.
//
// The only state per node is its position in that log. A node gets each changed entry once, however
// often the entry has changed. If the log no longer reaches back to its position, it gets the full
// state. Messages are built when they are sent, so a slow node costs no memory.
//
// A topic's digest is the sum of its entries' hashes, so it is the same on every manager. The log
// records the digest before each change. A node that reconnects sends its digest and resumes at
// that point in the log, even with another leader (docs/internals/networks.md#the-feed). No I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/endpoints/index.hpp"

namespace skep::manager {

// Names one assignment stream. Never reused.
using StreamId = uint64_t;

class EndpointFeed {
 public:
  // Each topic (one part of the network state) has a log of recent changes. For a topic with N
  // entries, the log keeps at most N + kLogSlack changes. If a node has missed more than that,
  // sending it all entries is cheaper than sending the changes.
  static constexpr size_t kLogSlack = 256;

  // A node's position in the change log of one topic (one part of the cluster's network state).
  struct Cursor {
    uint64_t position = 0;              // of the first change that the node lacks; 0: it lacks all
    uint64_t generation = 0;            // numbers the pages, so that the node can detect a gap
    std::optional<model::IdBits> rest;  // the next key of a full state that has begun
  };

  // `view` is the cluster's state, and must outlive this object. Every change to that state must be
  // passed to follow().
  explicit EndpointFeed(const store::View& view) : index_(view) {}

  // Updates the network state after `changes` to the store, like Index::follow(). Returns the
  // topics that have changed. A topic is one network's services and tasks, or the list of all nodes
  // and networks.
  std::vector<endpoints::Topic> follow(const std::vector<store::RowChange>& changes);
  const endpoints::Index& index() const { return index_; }

  // A hash of the current entries of `topic`, which is one network or the list of all nodes and
  // networks. Never 0.
  uint64_t digest(endpoints::Topic topic) const { return log_of(topic).digest(); }
  // Where to continue sending `topic` to a reconnected node whose cached copy has this digest. If
  // the digest is unknown, the cursor makes read() send the full state.
  Cursor resume(endpoints::Topic topic, uint64_t digest) const;
  bool is_current(endpoints::Topic topic, const Cursor& cursor) const;
  // The next serialised rpc::TopicPage. It may exceed `bytes_max` by one entry.
  std::string read(endpoints::Topic topic, Cursor& cursor, size_t bytes_max) const;

  // Adds `stream` to readers(topic), the streams that must be woken when the topic changes.
  void subscribe(endpoints::Topic topic, StreamId stream) { readers_[topic].insert(stream); }
  void unsubscribe(endpoints::Topic topic, StreamId stream);
  std::deque<StreamId> readers(endpoints::Topic topic) const;

 private:
  struct Record {
    std::string bytes;
    uint64_t position : 63 = 0;  // of its latest change
    uint64_t live : 1 = 0;       // if not, `bytes` is a removal, kept while the log refers to it
  };
  using Records = std::map<model::IdBits, Record>;
  struct Logged {
    Records::iterator record;
    uint64_t digest_before;
  };
  struct Log {
    Records records;
    size_t live = 0;
    uint64_t sum = 0;
    uint64_t first = 1;  // the position of changes.front()
    std::deque<Logged> changes;

    uint64_t end() const { return first + changes.size(); }
    uint64_t digest() const { return sum / 2 + 1; }
  };

  const Log& log_of(endpoints::Topic topic) const;
  // Sets an entry, or removes it if `entry` is null.
  void put(Log& log, model::IdBits key, const endpoints::Entry* entry);

  endpoints::Index index_;
  std::map<endpoints::Topic, Log> logs_;
  Log empty_;  // the log of every topic without entries, such as a removed network's
  // The highest position in any topic's change log. A new log starts after this position, so that a
  // cursor left from an earlier log can't point into the new one.
  uint64_t last_position_ = 1;
  std::map<endpoints::Topic, std::set<StreamId>> readers_;
};

}  // namespace skep::manager
