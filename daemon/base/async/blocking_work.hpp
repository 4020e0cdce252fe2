// Runs jobs that block on the disk or the kernel on dedicated threads, off the event loop.
//
// With one thread, jobs run in submission order. They must not touch the loop's state, so they
// capture by value. The calling coroutine is touched only on the loop, and it waits for its job
// even if it is cancelled. So never submit work that may hang forever. To access a user-supplied
// path, which can hang, use path_probes.hpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>
#include <cstddef>
#include <functional>

#include "core/base/result.hpp"

namespace skep::async {

// Calls `work` on this thread, and returns its result. An exception becomes an internal error.
Status call_catching(const std::function<Status()>& work);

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
