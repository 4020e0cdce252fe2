// Sends a driver's output from its helper process to the parent, on one socket for all threads.
//
// Replies and stream items block until the socket accepts them; this back-pressure bounds memory.
// Log lines and metrics never block the driver. If the socket is full, they go to a bounded
// backlog, which a lazily started thread drains. When the backlog is full, lines are dropped and
// counted, and metrics are accumulated. Each thread's output stays in order. Blocked senders get a
// turn between backlog writes, so that a flood of lines can't hold up replies.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "lib/host/wire.hpp"

namespace skep::host {

// Writes frames to the parent process, and exits if that is gone. Never destroyed. [any-thread]
class Output {
 public:
  explicit Output(int socket) : socket_(socket) {}
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;

  // Sends the frame, and waits as long as it takes.
  void send(const FrameHead& head, std::string_view second, std::string_view rest);
  // Sends one log line. Never waits for the parent process to read it.
  void log(uint64_t number, int32_t level, std::string_view message);
  // Tells the parent process that the driver has broken its contract. Like log(), this never waits:
  // if the parent isn't reading, the message is queued or dropped.
  void violation(uint64_t number, Violation kind, std::string_view how);
  // Sends one metric within a tenth of a second. Never waits for the parent process. The caller
  // must bound the number of distinct names.
  void metric(std::string_view name, int64_t value, bool set);
  // Waits until all output so far has been sent.
  void flush();

 private:
  using Lock = std::unique_lock<std::mutex>;
  void offer(Lock& lock, const FrameHead& head, std::string_view rest);
  void write_out(Lock& lock, FramePieces& pieces);
  void write_out(Lock& lock, std::string bytes);
  void enqueue(const FramePieces& pieces);
  void collect_metrics();
  bool need_thread();
  void serve();
  bool is_next_a_sender() const;

  const int socket_;
  std::mutex mutex_;
  std::condition_variable free_;  // a writer finished, or the backlog shrank
  std::condition_variable work_;  // for the backlog's thread
  bool writing_ = false;          // a thread is in the middle of a frame, without the lock
  bool torn_ = false;             // the backlog begins in the middle of a frame
  bool served_ = false;           // the backlog's thread exists
  std::string backlog_;
  uint64_t queued_ = 0;              // total bytes added to the backlog
  uint64_t flushed_ = 0;             // those sent
  std::multiset<uint64_t> senders_;  // the flushed_ value that each blocked sender waits for
  uint64_t dropped_ = 0;             // log lines dropped since the last report
  std::map<std::pair<std::string, bool>, int64_t, std::less<>> metrics_;  // not sent yet
  std::chrono::steady_clock::time_point metrics_next_{};
};

// Exits immediately, regardless of other threads, when the socket to the parent fails. `error` is
// its errno, or 0 at EOF. If the socket was closed within this process, that is the driver's fault
// and is reported on standard error.
[[noreturn]] void leave(int error);
// Kills this process, and the programs that the driver has started in its process group. For a helper whose
// parent is gone. Safe in a signal handler.
[[noreturn]] void end_with_children();

}  // namespace skep::host
