// Runs the event loop's small file operations in order on a thread, so that a disk that hangs
// doesn't stall the loop (docs/internals/containers.md#the-nodes-disk).
//
// Such an operation usually takes microseconds, so the loop waits briefly for its result. If the
// result is late, the queue is *behind*: until it has caught up, jobs are added without waiting.
// The waits of one second are limited too, because many jobs that are just in time would add up.
// Code that may act only after a job has succeeded must therefore await run() or confirm().
//
// A job may outlive its caller, so it captures by value. Call all methods on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>
#include <functional>
#include <future>

#include "core/base/result.hpp"
#include "daemon/base/clock.hpp"

namespace skep::async {

class DiskQueue {
 public:
  using Job = std::function<Status()>;

  // Waits for all jobs.
  ~DiskQueue() { thread_.join(); }

  // Adds a job, and returns its result. If the job is late, returns success, and a failure is
  // logged later. Errors: also unavailable, if too many jobs wait; internal, if the job throws.
  Status submit(Job job);
  // Waits for the real result of the latest submit(), which has returned `submitted`. Errors: also
  // internal at `deadline`; the job then stays in the queue.
  boost::asio::awaitable<Status> confirm(Status submitted,
                                         base::MonoTime deadline = base::MonoTime::max()) const;
  // Adds a job at once, and waits for its real result.
  boost::asio::awaitable<Status> run(Job job) { return confirm(submit(std::move(job))); }
  // Waits until the jobs that were added so far have ended, with any result.
  boost::asio::awaitable<void> caught_up() const;
  // Like caught_up(), but blocks the loop. Call it before touching the jobs' files directly.
  void drain() const;

  // Whether a job is unfinished.
  bool is_behind() const { return unfinished_ > 0; }
  // Whether the current job has been running for at least `time`.
  bool hangs_for(std::chrono::seconds time) const;

 private:
  bool ends_in_time();  // blocks briefly for the latest job

  std::shared_future<Status> late_;  // of the latest job; invalid if that was on time
  base::MonoTime second_began_;
  std::chrono::nanoseconds waited_{};  // by the loop, since `second_began_`
  std::atomic<size_t> unfinished_ = 0;
  std::atomic<base::MonoTime> job_began_{};
  boost::asio::thread_pool thread_{1};
};

}  // namespace skep::async
