// Merges the lines of several logs by time. Each log has a queue; the merge scans the heads of all
// queues for the oldest line, and writes the lines to the client in batches.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/log_merge.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <chrono>
#include <utility>

#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"

namespace skep::api {
namespace {

constexpr size_t kLogQueueBytesMax = 32 << 10;    // plus one line
constexpr size_t kLogQueuesBytesMax = 256 << 10;  // of all queues, plus one line each
// The most bytes per write to the client. Lines are sent in timestamp order, so a busy node whose
// clock is behind always goes first. A write holds twice as much as one node's queue, so there is
// still room for the other nodes' lines.
constexpr size_t kLogBatchBytesMax = 64 << 10;
constexpr std::chrono::milliseconds kLogSourcesPeriod{500};

size_t queued_bytes(const TaskLine& line) {
  return sizeof line + line.text.size() + line.details.size();
}

}  // namespace

bool LogMerge::Queue::is_full() const {
  return bytes_ > std::min(kLogQueueBytesMax, kLogQueuesBytesMax / merge_.queues_.size());
}

asio::awaitable<void> LogMerge::Queue::await_room() {
  while (is_full()) co_await emptied_.changed();
}

void LogMerge::Queue::push(TaskLine&& line) {
  if (lines_.empty()) merge_.filled_.notify();
  bytes_ += queued_bytes(line);
  lines_.push_back(std::move(line));
}

void LogMerge::Queue::go_live() {
  if (!std::exchange(live_, true)) merge_.filled_.notify();
}

void LogMerge::add(TaskLine origin, Source source) {
  Queue& queue = queues_.emplace_back(*this);
  queue.live_ = history_ended_;
  origin.kind = TaskLine::Kind::problem;
  sources_.start(run_source(queue, std::move(origin), std::move(source)));
}

asio::awaitable<void> LogMerge::run_source(Queue& queue, TaskLine problem, Source source) {
  const Status outcome = co_await async::catching(source(queue));
  if (!outcome) {
    problem.text = outcome.error().message;
    queue.push(std::move(problem));
  }
  queue.ended_ = true;
  filled_.notify();
}

std::optional<TaskLine> LogMerge::take() {
  queues_.remove_if([](const Queue& queue) { return queue.ended_ && queue.lines_.empty(); });
  Queue* oldest = nullptr;
  for (Queue& queue : queues_) {
    if (queue.lines_.empty()) {
      if (!queue.live_) return std::nullopt;
    } else if (!oldest || queue.lines_.front().time < oldest->lines_.front().time) {
      oldest = &queue;
    }
  }
  if (!oldest) {
    if (std::exchange(history_ended_, true)) return std::nullopt;
    return TaskLine{.kind = TaskLine::Kind::history_end};
  }
  TaskLine line = std::move(oldest->lines_.front());
  oldest->lines_.pop_front();
  const bool was_full = oldest->is_full();
  oldest->bytes_ -= queued_bytes(line);
  if (was_full || oldest->lines_.empty()) oldest->emptied_.notify();
  return line;
}

asio::awaitable<void> LogMerge::pump(LogFeed& feed, Exchange& exchange) {
  while (true) {
    const bool may_grow = co_await feed.add_sources(*this);
    const bool had_sources = !queues_.empty();
    if (!may_grow && !had_sources && history_ended_) break;
    const base::MonoTime next_look = base::mono_time() + kLogSourcesPeriod;
    do {
      std::string bytes;
      std::optional<TaskLine> line;
      for (size_t taken = 0; taken < kLogBatchBytesMax && (line = take()).has_value();) {
        taken += queued_bytes(*line);
        feed.print(*line, &bytes);
      }
      if (!bytes.empty()) {
        const bool is_there = co_await exchange.write(std::move(bytes));
        if (!is_there) co_return;
      } else if (queues_.empty() && (had_sources || !may_grow)) {
        break;
      } else if (!line) {
        co_await filled_.changed_within(next_look - base::mono_time());
      }
    } while (base::mono_time() < next_look);
  }
  co_await exchange.write(feed.ending());
}

asio::awaitable<void> LogMerge::send(LogFeed& feed, Exchange& exchange) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  LogMerge merge(loop);
  co_await exchange.until_gone(merge.pump(feed, exchange));
  merge.sources_.cancel();
  co_await merge.sources_.done();
}

}  // namespace skep::api
