// Merges logs by time, in bounded memory. A node merges its containers, and a manager its nodes.
//
// Each source is a coroutine that pushes lines into a short queue, and waits while that is full. So
// a slow client slows the sources down. The next line is the oldest at the head of any queue. While
// a source is still reading its history, no line is sent until that source's next line is known.
// Once the source has caught up it is *live* and is no longer waited for, because it may be silent
// for ever. So history is in order of time, and live lines are in order as far as they arrive
// together.
//
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <deque>
#include <functional>
#include <list>
#include <optional>
#include <string>

#include "daemon/api/http/http.hpp"
#include "daemon/api/logs/task_line.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::api {

class LogMerge;

// Supplies the sources of a merged log, and formats its lines.
class LogFeed {
 public:
  virtual ~LogFeed() = default;
  // Adds the sources that are due. Called at the start, twice a second, and when the last source
  // has ended. The stream ends when there is no source and this returns false.
  virtual asio::awaitable<bool> add_sources(LogMerge& merge) = 0;
  // Appends a line to the stream. It is called once with the kind `history_end` and no time, after
  // the last old line.
  virtual void print(TaskLine line, std::string* bytes) = 0;
  // The last bytes of the stream.
  virtual std::string ending() = 0;
};

class LogMerge {
 public:
  // One source's queue.
  class Queue {
   public:
    explicit Queue(LogMerge& merge) : emptied_(merge.loop_), merge_(merge) {}
    // Waits while the queue is full. The more sources there are, the shorter it is.
    asio::awaitable<void> push(TaskLine line);
    void go_live();

   private:
    friend class LogMerge;
    bool is_full() const;
    void append(TaskLine line);

    std::deque<TaskLine> lines_;
    size_t bytes_ = 0;
    bool live_ = false;
    bool ended_ = false;
    async::Signal emptied_;
    LogMerge& merge_;
  };
  using Source = std::function<asio::awaitable<Status>(Queue& queue)>;

  // Writes the feed to a stream that has begun, until it ends or the client leaves. No source runs
  // once this has returned. Requires: it isn't cancelled.
  static asio::awaitable<void> send(LogFeed& feed, Exchange& exchange);

  // Starts `source`. If that fails, its error becomes a problem of `task` on `node`. A source that
  // is added after the history has been sent is live from the start.
  void add(model::TaskId task, model::NodeId node, Source source);

 private:
  explicit LogMerge(const asio::any_io_executor& loop)
      : loop_(loop), sources_(loop), filled_(loop) {}
  asio::awaitable<void> run_source(Queue& queue, TaskLine problem, Source source);
  asio::awaitable<void> pump(LogFeed& feed, Exchange& exchange);
  // The next line, or nullopt if the merge must wait for a source.
  std::optional<TaskLine> take();

  asio::any_io_executor loop_;
  async::CoroutineGroup sources_;
  async::Signal filled_;
  std::list<Queue> queues_;
  bool history_ended_ = false;
};

}  // namespace skep::api
