// Acts on many items without stalling the event loop, by handling a few in each iteration.
//
// The loop runs all handlers that are ready before it looks at sockets and timers again. So even
// waking 10 000 coroutines at once would stall it, although each of them is quick.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>
#include <vector>

namespace skep::async {

// Items handled per loop iteration. That takes about 5 ms if each item causes a socket write.
inline constexpr size_t kItemsPerStep = 64;

// Calls `act` for the items from index `next` on, in order, kItemsPerStep per loop iteration. The
// first batch runs before this returns. The rest can't be cancelled, so `act` must own its data.
template <class Item, class Act>
void in_steps(const boost::asio::any_io_executor& loop, std::vector<Item> items, Act act,
              size_t next = 0) {
  const size_t end = std::min(items.size(), next + kItemsPerStep);
  for (; next < end; ++next) act(Item(std::move(items[next])));
  if (next == items.size()) return;
  boost::asio::post(loop, [loop, items = std::move(items), act, next]() mutable {
    in_steps(loop, std::move(items), act, next);
  });
}

}  // namespace skep::async
