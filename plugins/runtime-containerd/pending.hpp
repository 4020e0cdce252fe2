// Calls from the plugin host that the driver answers later, such as `wait` and event streams. A
// pending call completes exactly once, on whichever comes first: its result, its cancellation, its
// deadline, or driver shutdown.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <future>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>

#include "runtime-containerd/rpc.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// A call from the plugin host that the driver will answer later. [any-thread]
class PendingCall {
 public:
  explicit PendingCall(sdk::Call call) : call_(std::move(call)) {}
  void reply(const sdk::json& document);
  void fail(int code, std::string_view message);
  void fail(const RpcStatus& status);
  // Runs `work`, and fails the operation with any exception that it throws.
  void fail_if_throws(const std::function<void()>& work);
  // Emits one stream item. Ignored after completion.
  void emit(const sdk::json& item);
  bool finished() const;
  // A copy of the request document.
  const sdk::json& request() const { return request_; }
  // Milliseconds until the call's deadline, or nullopt if it has none.
  std::optional<int64_t> remaining_ms() const;
  // Fails the operation if it was cancelled or its deadline has passed. Returns true if the
  // operation is over, whether this call has failed it or it had completed earlier.
  bool check();
  // Registers `action` to run once if check() finds the operation cancelled or past its deadline. A
  // typical action cancels the operation's call to containerd. It runs at once if the operation is over.
  void on_abandon(std::function<void()> action);

 private:
  mutable std::mutex mutex_;
  std::optional<sdk::Call> call_;  // empty once done
  std::function<void()> abandon_;
  sdk::json request_ = call_->request;
};
using PendingCallPtr = std::shared_ptr<PendingCall>;

class PendingCalls {
 public:
  PendingCallPtr add(sdk::Call call);
  // Calls check() on every pending operation, and forgets those that have ended.
  void check_all();
  // Ends all pending operations as cancelled.
  void abandon_all(std::string_view reason);

 private:
  std::mutex mutex_;
  std::list<PendingCallPtr> held_;
};

// Gives pending operations a thread each, for work that may block for long. The destructor waits
// for them. [any-thread]
class CallThreads {
 public:
  // While `most` threads are running, run() throws Failure(SKEP_E_BUSY) with `refusal`.
  CallThreads(size_t most, const char* refusal) : most_(most), refusal_(refusal) {}
  // Runs `work` on a new thread, and completes `held` with what it returns or throws.
  void run(PendingCallPtr held, std::function<sdk::json()> work);

 private:
  const size_t most_;
  const char* const refusal_;
  std::mutex mutex_;
  std::list<std::future<void>> threads_;  // guarded by mutex_
};

}  // namespace skep::containerd
