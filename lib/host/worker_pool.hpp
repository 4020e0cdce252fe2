// A thread pool for blocking jobs. Jobs with the same key run in order, one at a time.
//
// A thread is added whenever a job is ready and no thread is idle, up to a limit; beyond that, jobs
// queue. Jobs that wait for their key are set aside and occupy no thread. A thread that hasn't
// been needed for a while ends, so a burst of jobs doesn't cost memory for ever.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

namespace skep::host {

class WorkerPool {
 public:
  explicit WorkerPool(size_t threads_max,
                      std::chrono::milliseconds idle_max = std::chrono::seconds(10))
      : threads_max_(threads_max), idle_max_(idle_max) {}
  // Requires: close() returned true.
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // Queues `job`. Jobs with the same non-empty `key` run in order, one at a time. Returns false
  // after close(). Never blocks. Throws std::system_error, and queues nothing, if it needs a thread
  // and can't start one. [any-thread]
  bool run(std::string key, std::function<void()> job);

  // Stops accepting jobs and waits for the accepted ones. Returns false if that takes longer than
  // `timeout`. The threads are then still in use, and this object must never be destroyed.
  bool close(std::chrono::milliseconds timeout);

 private:
  struct Job {
    std::string key;
    std::function<void()> work;
  };
  void serve();
  void retire();

  const size_t threads_max_;
  const std::chrono::milliseconds idle_max_;
  std::mutex mutex_;
  std::condition_variable ready_changed_;
  std::condition_variable quiet_;
  std::deque<Job> ready_;
  std::unordered_map<std::string, std::deque<Job>> held_;  // running key -> its waiting jobs
  std::vector<std::thread> threads_;
  std::thread retired_;  // the thread that ended last; the next to end joins it
  size_t idle_ = 0;
  std::chrono::steady_clock::time_point all_busy_at_;  // when a job last took the last idle thread
  size_t unfinished_ = 0;
  bool closed_ = false;
};

}  // namespace skep::host
