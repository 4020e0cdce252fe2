// The kernel gives two watches of one folder the same number, so the last one removes it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/folder_watch.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <chrono>
#include <cstring>
#include <utility>

namespace skep::agent {

FolderWatch::FolderWatch(std::shared_ptr<Shared> shared, const std::string& folder)
    : shared_(std::move(shared)), signal_(shared_->stream_.get_executor()) {
  if (!shared_->stream_.is_open()) {
    const int instance = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (instance < 0) return;
    shared_->stream_.assign(instance);
  }
  number_ = inotify_add_watch(shared_->stream_.native_handle(), folder.c_str(),
                              IN_MODIFY | IN_CREATE | IN_MOVED_TO | IN_CLOSE_WRITE);
  if (number_ < 0) return;
  shared_->watches_.emplace(number_, this);
  pass_events(shared_);
}

FolderWatch::~FolderWatch() {
  if (number_ < 0) return;
  auto own = shared_->watches_.lower_bound(number_);
  while (own->second != this) ++own;
  shared_->watches_.erase(own);
  if (shared_->watches_.contains(number_)) return;
  inotify_rm_watch(shared_->stream_.native_handle(), number_);
  boost::system::error_code ignored;  // the wait then ends with the next event
  if (shared_->watches_.empty()) shared_->stream_.cancel(ignored);
}

boost::asio::awaitable<void> FolderWatch::changed() {
  constexpr std::chrono::seconds kUnwatchedPeriod{5};
  if (number_ < 0) {
    co_await signal_.changed_within(kUnwatchedPeriod);
  } else if (!changed_) {
    co_await signal_.changed();
  }
  changed_ = false;
}

void FolderWatch::pass_events(const std::shared_ptr<Shared>& shared) {
  if (shared->watches_.empty() || std::exchange(shared->waiting_, true)) return;
  const auto on_readable = [shared](const boost::system::error_code&) {
    shared->waiting_ = false;
    char bytes[16 << 10];
    const ssize_t count = ::read(shared->stream_.native_handle(), bytes, sizeof bytes);
    inotify_event event;
    for (ssize_t at = 0; at < count; at += static_cast<ssize_t>(sizeof event + event.len)) {
      std::memcpy(&event, bytes + at, sizeof event);
      auto [first, last] = shared->watches_.equal_range(event.wd);
      if (event.mask & IN_Q_OVERFLOW) last = shared->watches_.end();  // its number is -1
      for (; first != last; ++first) {
        if (!std::exchange(first->second->changed_, true)) first->second->signal_.notify();
      }
    }
    pass_events(shared);
  };
  shared->stream_.async_wait(boost::asio::posix::stream_descriptor::wait_read, on_readable);
}

}  // namespace skep::agent
