// Implements WorkerPool, a thread pool for blocking jobs: its threads' loop and its shutdown.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/worker_pool.hpp"

#include <algorithm>
#include <utility>

namespace skep::host {

WorkerPool::~WorkerPool() {
  for (std::thread& thread : threads_) thread.join();
  if (retired_.joinable()) retired_.join();
}

bool WorkerPool::run(std::string key, std::function<void()> job) {
  const std::lock_guard lock(mutex_);
  if (closed_) return false;
  if (const auto found = held_.find(key); found != held_.end()) {
    found->second.push_back({std::move(key), std::move(job)});
    ++unfinished_;
    return true;
  }
  if (ready_.size() >= idle_ && threads_.size() < threads_max_) {
    threads_.emplace_back([this] { serve(); });  // may throw, so it comes before any change
  }
  if (!key.empty()) held_.try_emplace(key);
  ready_.push_back({std::move(key), std::move(job)});
  ++unfinished_;
  ready_changed_.notify_one();
  return true;
}

bool WorkerPool::close(std::chrono::milliseconds timeout) {
  std::unique_lock lock(mutex_);
  closed_ = true;
  const bool quiet = quiet_.wait_for(lock, timeout, [this] { return unfinished_ == 0; });
  ready_changed_.notify_all();
  return quiet;
}

// Removes the calling thread from the pool, to be joined later. Requires: the mutex is held.
void WorkerPool::retire() {
  if (retired_.joinable()) retired_.join();
  const auto self = std::ranges::find(threads_, std::this_thread::get_id(), &std::thread::get_id);
  retired_ = std::move(*self);
  threads_.erase(self);
}

void WorkerPool::serve() {
  std::unique_lock lock(mutex_);
  for (;;) {
    ++idle_;
    ready_changed_.wait_for(lock, idle_max_,
                            [this] { return !ready_.empty() || (closed_ && unfinished_ == 0); });
    --idle_;
    if (ready_.empty()) {
      if (!closed_) retire();  // once it is closed, the list belongs to the destructor
      return;
    }
    if (idle_ == 0) all_busy_at_ = std::chrono::steady_clock::now();
    Job job = std::move(ready_.front());
    ready_.pop_front();
    lock.unlock();
    job.work();
    job.work = nullptr;  // destroy its captures before releasing the key
    lock.lock();
    --unfinished_;
    if (!job.key.empty()) {
      const auto found = held_.find(job.key);
      if (found->second.empty()) {
        held_.erase(found);
      } else {
        // Jobs with the same key run one at a time, so the next job with this key may run now. No
        // other thread needs waking, because this thread is about to look for work again.
        ready_.push_back(std::move(found->second.front()));
        found->second.pop_front();
      }
    }
    if (unfinished_ == 0) {
      quiet_.notify_all();
      if (closed_) ready_changed_.notify_all();
    }
    // Idle threads take turns, so a trickle of jobs would keep all of them from timing out.
    const bool is_spare = idle_ > 0 && std::chrono::steady_clock::now() - all_busy_at_ > idle_max_;
    if (is_spare && ready_.empty() && !closed_) {
      retire();
      return;
    }
  }
}

}  // namespace skep::host
