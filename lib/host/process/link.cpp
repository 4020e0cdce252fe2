// In a driver's helper process: tracks the calls in flight, and sends their output to the parent.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/process/link.hpp"

#include <string>

namespace skep::host {
namespace {

constexpr int64_t kItemsUnreadMax = 256;  // per stream, before the driver is asked to pause

std::string about_operation(uint64_t number, const char* what) {
  return "operation " + std::to_string(number) + " " + what;
}

}  // namespace

void HostLink::begin(uint64_t number, int64_t deadline) {
  const std::lock_guard lock(mutex_);
  in_flight_[number].deadline_ms = deadline;
}

bool HostLink::start(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto found = in_flight_.find(number);
  if (found == in_flight_.end() || found->second.cancelled) return false;
  found->second.started = true;
  return true;
}

bool HostLink::cancel(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto found = in_flight_.find(number);
  if (found == in_flight_.end()) return false;
  found->second.cancelled = true;
  return found->second.started;
}

std::vector<uint64_t> HostLink::cancel_all() {
  const std::lock_guard lock(mutex_);
  std::vector<uint64_t> started;
  for (auto& [number, operation] : in_flight_) {
    operation.cancelled = true;
    if (operation.started) started.push_back(number);
  }
  return started;
}

void HostLink::taken(uint64_t number, int64_t count) {
  const std::lock_guard lock(mutex_);
  const auto found = in_flight_.find(number);
  if (found != in_flight_.end()) found->second.unread -= count;
}

void HostLink::wait_until_idle() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return in_flight_.empty() && leaving_ == 0; });
}

void HostLink::completed(uint64_t number, skep_status status, std::string_view reply,
                         std::string_view error) {
  if (end(number, status, reply, error)) return;
  misbehaved(number, Violation::completion,
             about_operation(number, "was completed more than once, or was never started"));
}

void HostLink::refuse(uint64_t number) {
  end(number, SKEP_E_CANCELLED, {}, "the caller is no longer waiting for this call");
}

bool HostLink::end(uint64_t number, skep_status status, std::string_view reply,
                   std::string_view error) {
  {
    const std::lock_guard lock(mutex_);
    if (in_flight_.erase(number) == 0) return false;
    ++leaving_;
  }
  FrameHead head;
  head.kind = FrameKind::reply;
  head.number = number;
  head.code = status;
  output_.send(head, reply, error);
  const std::lock_guard lock(mutex_);
  if (--leaving_ == 0 && in_flight_.empty()) idle_.notify_all();
  return true;
}

bool HostLink::emitted(uint64_t number, std::string_view item) {
  bool pause = false;
  {
    const std::lock_guard lock(mutex_);
    const auto found = in_flight_.find(number);
    if (found == in_flight_.end()) {
      misbehaved(number, Violation::completion,
                 about_operation(number, "emitted an item after it had ended"));
      return true;
    }
    pause = ++found->second.unread > kItemsUnreadMax;
  }
  FrameHead head;
  head.kind = FrameKind::item;
  head.number = number;
  output_.send(head, {}, item);
  return pause;
}

bool HostLink::cancelled(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto found = in_flight_.find(number);
  return found == in_flight_.end() || found->second.cancelled;
}

int64_t HostLink::deadline_ms(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto found = in_flight_.find(number);
  return found == in_flight_.end() ? kNoDeadline : found->second.deadline_ms;
}

void HostLink::logged(uint64_t number, int32_t level, std::string_view message) {
  output_.log(number, level, message);
}

void HostLink::misbehaved(uint64_t number, Violation kind, std::string_view how) {
  output_.violation(number, kind, how);
}

void HostLink::metric(std::string_view name, int64_t value, bool set) {
  output_.metric(name, value, set);
}

}  // namespace skep::host
