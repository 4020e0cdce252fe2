// The addresses of this node's standalone containers on overlays, which the leader allocates.
//
// Level-triggered: the node sends its whole list whenever that differs from the one in its row. So
// a lost answer, a crash or a new leader leaks no address. The leader empties the row when the node
// is down. A node that returns asks for the addresses that its containers still have, and usually
// gets them, because freed addresses are reused last. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/agent/options.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

class OverlayAddresses {
 public:
  // `options` must outlive this object. `lost` is called when the leader has refused an address
  // that a container may have.
  OverlayAddresses(asio::any_io_executor loop, const AgentOptions& options,
                   std::function<void()> lost);

  // Keeps the leader's list equal to ours. Ends only by cancellation.
  asio::awaitable<void> run();

  // Adds the endpoint to the list for the leader, or changes its names. Doesn't wait.
  void keep(model::OverlayEndpoint endpoint);
  // As keep(), and returns its address. The caller must drop() it, also after an error, but not
  // during this call. Errors:
  // not_found (the network), conflict (the asked address is taken), exhausted (the network, or this
  // node's share), invalid (its names); those of AgentOptions::set_overlay_endpoints.
  asio::awaitable<Result<model::Cidr>> claim(model::OverlayEndpoint endpoint);
  // Gives the address back. Doesn't wait; an unknown endpoint is fine.
  void drop(const std::string& container, model::NetworkId network);
  // Takes the list of endpoints that the leader has stored in this node's row.
  void seen(std::vector<model::OverlayEndpoint> stored);

 private:
  using Key = std::pair<std::string, model::NetworkId>;

  // Waits until the leader has the wanted list. Without a session, waits a few seconds for one.
  asio::awaitable<void> ask();
  asio::awaitable<Status> send();
  void wake();

  const AgentOptions& options_;
  std::function<void()> lost_;
  std::map<Key, model::OverlayEndpoint> wanted_;
  std::set<Key> claimed_;  // claim() waits for these, and reports their refusal itself
  std::vector<model::OverlayEndpoint> stored_;
  // `stored_` after the last round; a row may be older.
  std::vector<model::OverlayEndpoint> answered_;
  uint64_t wakes_ = 0;
  uint64_t wakes_served_ = 0;  // wakes before the start of the last finished round
  Status outcome_;             // of that round
  async::Signal woken_;
  async::Signal served_;
};

}  // namespace skep::agent
