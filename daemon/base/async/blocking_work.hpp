// Runs work that blocks on the disk or the kernel on dedicated threads, so that the loop never
// blocks.
//
// With one thread the pieces run one after the other, in the order they were given. They must not
// touch anything of the loop; what they need goes into the function by value. Whoever waits, waits
// to the end, cancelled or not: nothing of a coroutine is ever touched from another thread. So
// nothing that may never end goes in here; for paths that users named there is path_probes.hpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>
#include <cstddef>
#include <functional>

#include "core/model/result.hpp"

namespace skep::async {

class BlockingWork {
 public:
  explicit BlockingWork(size_t threads = 1);
  // Waits for jobs in progress.
  ~BlockingWork();
  BlockingWork(const BlockingWork&) = delete;
  BlockingWork& operator=(const BlockingWork&) = delete;

  // Resumes on the caller's executor with the result of `work`. An exception becomes an internal
  // error.
  boost::asio::awaitable<Status> run(std::function<Status()> work);

 private:
  boost::asio::thread_pool pool_;
};

}  // namespace skep::async
