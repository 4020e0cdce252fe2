// Keeps the recent events for `docker events`, and delivers new events to subscribed readers.
//
// The last 256 ordinary events and the last 256 audit events are kept, for requests with `since`.
// An archive may have more.
// To bound memory, a reader that falls more than kBacklogMax events behind is closed. Its client
// sees the stream end, and can reconnect with `since`. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/model/objects.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/api/handler/event.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/manager/control.hpp"

namespace skep::api {

namespace asio = boost::asio;

// Keeps events for longer than the log does, and across restarts.
class EventArchive {
 public:
  virtual ~EventArchive() = default;
  // Gets every event, and chooses.
  virtual void add(std::shared_ptr<const Event> event) = 0;
  // Merges `kept` with its own events within `span` that have one of these types; none: any.
  virtual asio::awaitable<Events> past(EventSpan span, std::vector<std::string> types,
                                       Events kept) = 0;
};

class EventLog {
 public:
  // Subscribes to `control` and `node_events`, which must outlive the log.
  EventLog(asio::io_context& loop, manager::Control& control, agent::NodeEvents& node_events,
           std::function<model::WallTime()> now);
  ~EventLog();
  EventLog(const EventLog&) = delete;
  EventLog& operator=(const EventLog&) = delete;

  // Reads events in order. Stops when the log shuts down or the reader's backlog overflows.
  class Reader {
   public:
    explicit Reader(EventLog& log);
    ~Reader();
    Reader(const Reader&) = delete;
    Reader& operator=(const Reader&) = delete;
    // The next event, or nullopt once `until` has passed (zero: never) or the reader is closed.
    asio::awaitable<std::optional<Event>> next(model::WallTime until);
    // Queues an event for this reader only.
    void add(std::shared_ptr<const Event> event);

   private:
    friend class EventLog;
    EventLog& log_;
    async::Signal wake_;
    std::deque<std::shared_ptr<const Event>> backlog_;
    bool ended_ = false;
  };

  // Publishes a local event with the current time, for handler actions that neither the agent nor a
  // manager reports.
  void record(std::string type, std::string action, std::string id, model::Labels attributes);
  void record_prune(std::string type, uint64_t reclaimed_bytes);

  // The retained events, oldest first.
  const std::deque<std::shared_ptr<const Event>>& kept() const { return kept_; }
  size_t readers() const { return readers_.size(); }
  void end_readers();

  std::unique_ptr<EventArchive> archive;  // a feature may set it

 private:
  static constexpr size_t kKept = 256;
  static constexpr size_t kBacklogMax = 4096;  // events per reader

  void add(Event event);

  asio::io_context& loop_;
  manager::Control& control_;
  agent::NodeEvents& node_events_;
  std::function<model::WallTime()> now_;
  uint64_t control_subscription_ = 0;
  uint64_t node_subscription_ = 0;
  std::deque<std::shared_ptr<const Event>> kept_;
  size_t audits_kept_ = 0;
  std::vector<Reader*> readers_;
};

}  // namespace skep::api
