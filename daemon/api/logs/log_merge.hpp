// Merges several logs into one stream ordered by time, in bounded memory. A node uses this to merge
// its containers' logs, and a manager to merge the nodes' streams.
//
// Each source is a coroutine that pushes lines into its own short queue, and waits while that is
// full, so a slow client slows the sources down. The merge always sends the oldest line at the head
// of any queue. It waits for an empty queue if its source is still reading *history*, the lines
// logged in the past. A source that has caught up is *live* and isn't waited for, since it may stay
// silent forever. So history is strictly ordered, and live lines only approximately.
//
// Runs on the event loop.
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

// LogMerge combines the logs of several containers or nodes into one stream. Through this
// interface, its caller supplies those logs (the sources), and formats the merged lines.
class LogFeed {
 public:
  virtual ~LogFeed() = default;
  // Adds any new log sources to `merge`. Called at the start, twice a second, and when the last
  // source has ended. Returns whether more may come; if not, the stream ends with its last source.
  virtual asio::awaitable<bool> add_sources(LogMerge& merge) = 0;
  // Formats `line` and appends it to `bytes`. Also called once where the existing log ends and live
  // output begins; `line` is then a marker of Kind::history_end, without a timestamp.
  virtual void print(TaskLine& line, std::string* bytes) = 0;
  // Returns the bytes to send after the last log line, such as an error message.
  virtual std::string ending() = 0;
};

class LogMerge {
 public:
  // The lines that one log source has produced and the merge hasn't sent yet.
  class Queue {
   public:
    explicit Queue(LogMerge& merge) : emptied_(merge.loop_), merge_(merge) {}
    // The queues of all log sources share one memory limit, so each holds less as sources are added.
    bool is_full() const;
    asio::awaitable<void> await_room();
    // Requires: the queue isn't full. Asking first spares most lines the cost of a coroutine.
    void push(TaskLine&& line);
    void go_live();

   private:
    friend class LogMerge;

    std::deque<TaskLine> lines_;
    size_t bytes_ = 0;
    bool live_ = false;
    bool ended_ = false;
    async::Signal emptied_;
    LogMerge& merge_;
  };
  using Source = std::function<asio::awaitable<Status>(Queue& queue)>;

  // Merges the logs that `feed` supplies, and sends their lines until all logs end or the client
  // disconnects. No log is still being read when this returns. Requires: begin_stream() was called,
  // and this call isn't cancelled.
  static asio::awaitable<void> send(LogFeed& feed, Exchange& exchange);

  // Starts reading the log `source`. If reading fails, the error is queued as a line of
  // Kind::problem with the ids in `origin`. If the merge is already following live output, the other
  // sources don't wait for this one, so its older lines may appear out of time order.
  void add(TaskLine origin, Source source);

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
