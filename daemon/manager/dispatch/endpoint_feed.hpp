// The feed of endpoints on the leader: each topic's changes, numbered and encoded once for all nodes.
//
// A session stores only the last generation it sent for each topic. The feed keeps recent deltas. A
// node that is further behind gets the full state, so a slow node costs no memory. Generations are
// valid within one leader term, and every stream starts with full states. No I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/endpoints/index.hpp"

namespace skep::manager {

class EndpointFeed {
 public:
  // Deltas kept per topic: several seconds of a busy rolling update.
  static constexpr size_t kHistoryMax = 256;

  using Page = std::shared_ptr<const std::string>;  // a serialised rpc::TopicPage

  // `view` must outlive the feed, and every change to it must be passed to follow().
  explicit EndpointFeed(const store::View& view) : index_(view) {}

  // Processes an applied transaction and returns the topics it changed.
  std::vector<endpoints::Topic> follow(const store::Applied& applied);

  // Appends the pages from generation `known` (0: none) to the current generation, and returns the
  // latter.
  uint64_t read(endpoints::Topic topic, uint64_t known, std::deque<Page>& pages);

  endpoints::Topic ingress() const { return index_.ingress(); }

 private:
  static constexpr uint64_t kEmptyGeneration = 1;

  struct History {
    uint64_t generation = 0;
    std::deque<std::vector<Page>> differences;  // the last one led to `generation`
    std::vector<Page> full;                     // of `generation`; built on first request
  };

  endpoints::Index index_;
  std::map<endpoints::Topic, History> histories_;  // of topics that were read
  // A restarted history must not reuse a number.
  uint64_t highest_generation_ = kEmptyGeneration;
};

}  // namespace skep::manager
