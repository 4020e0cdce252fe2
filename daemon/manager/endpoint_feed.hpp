// The feed of endpoints on the leader: each topic's changes, numbered and encoded once for all nodes.
//
// A session keeps only the generation it has sent of each topic. The feed keeps the latest
// differences; a node that is further behind gets the full state, so a slow node costs no memory.
// Generations count within one term of a leader: every stream begins with full states. No I/O.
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
  // Differences kept for each topic: several seconds of a busy rolling update.
  static constexpr size_t kHistoryMax = 256;

  using Page = std::shared_ptr<const std::string>;  // a serialised rpc::TopicPage

  // `view` must outlive the feed, and every change of it must be followed.
  explicit EndpointFeed(const store::View& view) : index_(view) {}

  // Takes an applied transaction; gives the topics that it changed.
  std::vector<endpoints::Topic> follow(const store::Applied& applied);

  // Appends the pages that lead from generation `known` (0: nothing is known) to the present one,
  // and gives that generation.
  uint64_t read(endpoints::Topic topic, uint64_t known, std::deque<Page>& pages);

  endpoints::Topic ingress() const { return index_.ingress(); }

 private:
  static constexpr uint64_t kEmptyGeneration = 1;

  struct History {
    uint64_t generation = 0;
    std::deque<std::vector<Page>> differences;  // the last one led to `generation`
    std::vector<Page> full;                     // of `generation`; empty until it is asked for
  };

  endpoints::Index index_;
  std::map<endpoints::Topic, History> histories_;  // of topics that were read
  // A history that begins again must not repeat a number.
  uint64_t highest_generation_ = kEmptyGeneration;
};

}  // namespace skep::manager
