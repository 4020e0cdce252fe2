// Calls from the plugin host that the driver answers later. Replies and stream items are delivered
// under the call's lock, so an item can never follow the reply. That is safe, because the plugin
// host only copies them. The on_abandon() callback runs without the lock.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/pending.hpp"

#include <ctime>

namespace skep::containerd {

namespace {
int64_t monotonic_ms() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1'000'000;
}
}  // namespace

void PendingCall::reply(const sdk::json& document) {
  const std::lock_guard lock(mutex_);
  if (call_) call_->reply(document);
  call_.reset();
}

void PendingCall::fail(int code, std::string_view message) {
  const std::lock_guard lock(mutex_);
  if (call_) call_->fail(code, message);
  call_.reset();
}

void PendingCall::fail(const RpcStatus& status) {
  fail_if_throws([&] { throw_if_failed(status); });
  if (status.ok()) fail(SKEP_E_INTERNAL, "an operation failed without a reason");
}

void PendingCall::fail_if_throws(const std::function<void()>& work) {
  try {
    work();
  } catch (const sdk::Failure& failure) {
    fail(failure.code(), failure.what());
  } catch (const sdk::json::exception& bad) {
    fail(SKEP_E_INVALID, bad.what());
  } catch (const std::exception& error) {
    fail(SKEP_E_INTERNAL, error.what());
  }
}

void PendingCall::emit(const sdk::json& item) {
  const std::lock_guard lock(mutex_);
  if (call_) call_->emit(item);
}

bool PendingCall::finished() const {
  const std::lock_guard lock(mutex_);
  return !call_;
}

std::optional<int64_t> PendingCall::remaining_ms() const {
  const std::lock_guard lock(mutex_);
  const int64_t deadline = call_ ? call_->deadline_ms() : -1;
  if (deadline < 0) return std::nullopt;
  return std::max<int64_t>(deadline - monotonic_ms(), 0);
}

bool PendingCall::check() {
  std::function<void()> action;
  {
    const std::lock_guard lock(mutex_);
    if (!call_) return true;
    const int64_t deadline = call_->deadline_ms();
    if (call_->cancelled()) {
      call_->fail(SKEP_E_CANCELLED, "cancelled by the host");
    } else if (deadline >= 0 && deadline <= monotonic_ms()) {
      call_->fail(SKEP_E_DEADLINE, "ran out of time");
    } else {
      return false;
    }
    call_.reset();
    action = std::exchange(abandon_, nullptr);
  }
  if (action) action();
  return true;
}

void PendingCall::on_abandon(std::function<void()> action) {
  std::unique_lock lock(mutex_);
  abandon_ = action;
  if (call_) return;
  lock.unlock();
  action();
}

PendingCallPtr PendingCalls::add(sdk::Call call) {
  auto held = std::make_shared<PendingCall>(std::move(call));
  const std::lock_guard lock(mutex_);
  held_.push_back(held);
  return held;
}

void PendingCalls::check_all() {
  std::list<PendingCallPtr> now;
  {
    const std::lock_guard lock(mutex_);
    now = held_;
  }
  for (const PendingCallPtr& held : now) held->check();
  const std::lock_guard lock(mutex_);
  held_.remove_if([](const PendingCallPtr& held) { return held->finished(); });
}

void PendingCalls::abandon_all(std::string_view reason) {
  std::list<PendingCallPtr> now;
  {
    const std::lock_guard lock(mutex_);
    now.swap(held_);
  }
  for (const PendingCallPtr& held : now) held->fail(SKEP_E_CANCELLED, reason);
}

void CallThreads::run(PendingCallPtr held, std::function<sdk::json()> work) {
  const std::lock_guard lock(mutex_);
  threads_.remove_if([](const std::future<void>& thread) {
    return thread.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
  if (threads_.size() >= most_) throw sdk::Failure(SKEP_E_BUSY, refusal_);
  threads_.push_back(std::async(std::launch::async, [held, work = std::move(work)] {
    held->fail_if_throws([&] { held->reply(work()); });
  }));
}

}  // namespace skep::containerd
