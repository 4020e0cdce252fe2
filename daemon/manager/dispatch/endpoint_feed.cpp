// A topic that no node has read has no history, and its changes aren't encoded.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/endpoint_feed.hpp"

#include <algorithm>
#include <utility>

#include "daemon/transport/topic_pages.hpp"

namespace skep::manager {
namespace {

std::vector<EndpointFeed::Page> shared_pages(const endpoints::Change& change, uint64_t generation) {
  std::vector<EndpointFeed::Page> pages;
  for (std::string& page : transport::encode_pages(change, generation)) {
    pages.push_back(std::make_shared<const std::string>(std::move(page)));
  }
  return pages;
}

}  // namespace

std::vector<endpoints::Topic> EndpointFeed::follow(const store::Applied& applied) {
  std::vector<endpoints::Topic> changed;
  for (const endpoints::Change& change : index_.follow(applied.changes)) {
    changed.push_back(change.topic);
    if (index_.empty(change.topic)) histories_.erase(change.topic);
    const auto found = histories_.find(change.topic);
    if (found == histories_.end()) continue;
    History& history = found->second;
    history.full.clear();
    history.differences.push_back(shared_pages(change, ++history.generation));
    if (history.differences.size() > kHistoryMax) history.differences.pop_front();
    highest_generation_ = std::max(highest_generation_, history.generation);
  }
  return changed;
}

uint64_t EndpointFeed::read(endpoints::Topic topic, uint64_t known, std::deque<Page>& pages) {
  // Empty topics, those of removed networks among them, share one generation and take no memory.
  History empty{kEmptyGeneration};
  History& history = index_.empty(topic) ? empty : histories_[topic];
  if (history.generation == 0) history.generation = ++highest_generation_;
  const size_t kept = history.differences.size();
  if (known > history.generation || history.generation - known > kept) {
    if (history.full.empty()) history.full = shared_pages(index_.full(topic), history.generation);
    pages.insert(pages.end(), history.full.begin(), history.full.end());
    return history.generation;
  }
  for (size_t at = kept - (history.generation - known); at < kept; ++at) {
    pages.insert(pages.end(), history.differences[at].begin(), history.differences[at].end());
  }
  return history.generation;
}

}  // namespace skep::manager
