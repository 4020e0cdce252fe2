// Lets the threads of a driver's helper process share the socket to the parent. A thread that waits
// for the socket reserves it with the flag `writing_`, and releases the mutex.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/process/output.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>

#include "lib/host/process/threads.hpp"

namespace skep::host {
namespace {

constexpr size_t kBacklogMax = size_t{512} << 10;  // bytes
constexpr std::chrono::milliseconds kMetricsEvery{100};

void wait_until_writable(int socket) {
  pollfd waiting{socket, POLLOUT, 0};
  poll(&waiting, 1, -1);
}

void send_bytes(int socket, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) leave(errno);
    bytes.remove_prefix(static_cast<size_t>(count));
  }
}

}  // namespace

// Sends the rest of a frame, with the lock released. Requires that no other thread is writing.
void Output::write_out(Lock& lock, FramePieces& pieces) {
  writing_ = true;
  lock.unlock();
  FramePieces::Sent sent = FramePieces::Sent::part;
  while (sent == FramePieces::Sent::part) {
    wait_until_writable(socket_);
    sent = pieces.send_some(socket_);
  }
  if (sent == FramePieces::Sent::gone) leave(errno);
  lock.lock();
  writing_ = false;
  free_.notify_all();
  if (!backlog_.empty() || !metrics_.empty()) work_.notify_one();
}

void Output::send(const FrameHead& head, std::string_view second, std::string_view rest) {
  FramePieces pieces(head, {}, second, rest);
  Lock lock(mutex_);
  // Wait for earlier output, but not for lines that other threads queue later.
  const uint64_t mine = queued_;
  const auto my_turn = [this, mine] { return !writing_ && !torn_ && flushed_ >= mine; };
  if (!my_turn()) {
    const auto place = senders_.insert(mine);
    free_.wait(lock, my_turn);
    senders_.erase(place);
    if (!backlog_.empty() || !metrics_.empty()) work_.notify_one();
  }
  const FramePieces::Sent sent = pieces.send_some(socket_);
  if (sent == FramePieces::Sent::gone) leave(errno);
  if (sent == FramePieces::Sent::part) write_out(lock, pieces);
}

void Output::offer(Lock&, const FrameHead& head, std::string_view rest) {
  FramePieces pieces(head, {}, {}, rest);
  if (!writing_ && backlog_.empty()) {
    const size_t whole = pieces.size();
    const FramePieces::Sent sent = pieces.send_some(socket_);
    if (sent == FramePieces::Sent::gone) leave(errno);
    if (sent == FramePieces::Sent::all) return;
    torn_ = pieces.size() < whole;
  } else if (backlog_.size() + pieces.size() > kBacklogMax) {
    ++dropped_;
    return;
  }
  if (!need_thread()) {
    if (torn_) _exit(1);  // the frame can't be finished
    ++dropped_;
    return;
  }
  enqueue(pieces);
  work_.notify_one();
}

void Output::enqueue(const FramePieces& pieces) {
  backlog_ += pieces.left();
  queued_ += pieces.size();
}

void Output::log(uint64_t number, int32_t level, std::string_view message) {
  FrameHead head;
  head.kind = FrameKind::log;
  head.number = number;
  head.code = level;
  Lock lock(mutex_);
  offer(lock, head, message);
}

void Output::violation(uint64_t number, Violation kind, std::string_view how) {
  const FrameHead head{
      .kind = FrameKind::violation, .code = static_cast<int32_t>(kind), .number = number};
  Lock lock(mutex_);
  offer(lock, head, how);
}

void Output::metric(std::string_view name, int64_t value, bool set) {
  const Lock lock(mutex_);
  int64_t& total = metrics_[{std::string(name), set}];
  // Wrap around like any counter, avoiding signed overflow.
  total = set ? value
              : static_cast<int64_t>(static_cast<uint64_t>(total) + static_cast<uint64_t>(value));
  if (need_thread() && metrics_.size() == 1) work_.notify_one();
}

void Output::collect_metrics() {
  for (const auto& [key, value] : metrics_) {
    FrameHead head;
    head.kind = FrameKind::metric;
    head.code = key.second ? 1 : 0;
    head.value = value;
    enqueue(FramePieces(head, {}, {}, key.first));
  }
  metrics_.clear();
  metrics_next_ = std::chrono::steady_clock::now() + kMetricsEvery;
}

bool Output::need_thread() {
  if (!served_) served_ = start_thread([this] { serve(); });
  return served_;
}

void Output::write_out(Lock& lock, std::string bytes) {
  writing_ = true;
  lock.unlock();
  send_bytes(socket_, bytes);
  lock.lock();
  writing_ = false;
  torn_ = false;
  flushed_ += bytes.size();
  free_.notify_all();
}

// Whether a thread blocked in send() should write next, ahead of the output queued in `backlog_`.
// True once all bytes queued before that thread began to wait are sent, and no frame is half
// written.
bool Output::is_next_a_sender() const {
  return !torn_ && !senders_.empty() && *senders_.begin() <= flushed_;
}

void Output::serve() {
  Lock lock(mutex_);
  for (;;) {
    if (writing_ || is_next_a_sender()) {
      work_.wait(lock);
    } else if (!backlog_.empty()) {
      write_out(lock, std::exchange(backlog_, {}));
      if (dropped_ > 0) {
        FrameHead head;
        head.kind = FrameKind::log;
        head.code = SKEP_LOG_WARNING;
        const std::string line =
            std::to_string(std::exchange(dropped_, 0)) +
            " lines of its log were dropped: they came faster than they could be read";
        enqueue(FramePieces(head, {}, {}, line));  // even if the backlog is full
      }
    } else if (metrics_.empty()) {
      work_.wait(lock);
    } else if (std::chrono::steady_clock::now() >= metrics_next_) {
      collect_metrics();
    } else {
      work_.wait_until(lock, metrics_next_);
    }
  }
}

void Output::flush() {
  Lock lock(mutex_);
  if (!metrics_.empty()) {
    collect_metrics();
    work_.notify_one();
  }
  free_.wait(lock, [this] { return !writing_ && flushed_ == queued_; });
}

void end_with_children() {
  killpg(getpid(), SIGKILL);
  _exit(0);  // it leads no group
}

void leave(int error) {
  constexpr int kExitCutOff = 3;
  if (error != EBADF && error != ENOTSOCK) end_with_children();
  std::fputs("skep-plugin-host: the driver has closed descriptor 3, which is not its own\n",
             stderr);
  _exit(kExitCutOff);
}

}  // namespace skep::host
