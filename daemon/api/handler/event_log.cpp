// Implements EventLog, which keeps recent events for `docker events`. Each reader has its own queue
// of events, and its coroutine sleeps until an event is added to that queue.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/event_log.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>

namespace skep::api {
namespace {

std::string_view action_name(manager::Control::ClusterEvent::Action action) {
  using Action = manager::Control::ClusterEvent::Action;
  switch (action) {
    case Action::create:
      return "create";
    case Action::update:
      return "update";
    case Action::remove:
      return "remove";
  }
  return "update";
}

}  // namespace

EventLog::EventLog(asio::io_context& loop, manager::Control& control,
                   agent::NodeEvents& node_events, std::function<model::WallTime()> now)
    : loop_(loop), control_(control), node_events_(node_events), now_(std::move(now)) {
  control_subscription_ = control_.subscribe([this](const manager::Control::ClusterEvent& change) {
    Event event{std::string(change.type),
                std::string(action_name(change.action)),
                change.id,
                change.attributes,
                "swarm",
                change.time,
                change.owner};
    event.attributes["name"] = change.name;
    add(std::move(event));
  });
  node_subscription_ = node_events_.subscribe([this](const agent::NodeEvent& event) {
    add(Event{event.type, event.action, event.id, event.attributes, "local", event.time});
  });
}

EventLog::~EventLog() {
  control_.unsubscribe(control_subscription_);
  node_events_.unsubscribe(node_subscription_);
}

void EventLog::add(Event event) {
  const auto shared = std::make_shared<const Event>(std::move(event));
  kept_.push_back(shared);
  if (archive) archive->add(shared);
  const auto is_audit = [](const auto& one) { return one->type == kAuditEvent; };
  if (is_audit(shared) && audits_kept_ < kKept) {
    ++audits_kept_;
  } else if (is_audit(shared) || kept_.size() - audits_kept_ > kKept) {
    kept_.erase(std::ranges::find(kept_, is_audit(shared), is_audit));  // the oldest of its kind
  }
  for (Reader* reader : readers_) reader->add(shared);
}

void EventLog::record(std::string type, std::string action, std::string id,
                      model::Labels attributes) {
  add(Event{std::move(type), std::move(action), std::move(id), std::move(attributes), "local",
            now_()});
}

void EventLog::record_prune(std::string type, uint64_t reclaimed_bytes) {
  record(std::move(type), "prune", "", {{"reclaimed", std::to_string(reclaimed_bytes)}});
}

void EventLog::end_readers() {
  for (Reader* reader : readers_) {
    reader->ended_ = true;
    reader->wake_.notify();
  }
}

EventLog::Reader::Reader(EventLog& log) : log_(log), wake_(log.loop_.get_executor()) {
  log_.readers_.push_back(this);
}

EventLog::Reader::~Reader() {
  std::erase(log_.readers_, this);
}

void EventLog::Reader::add(std::shared_ptr<const Event> event) {
  if (backlog_.size() >= kBacklogMax) {
    ended_ = true;
  } else {
    backlog_.push_back(std::move(event));
  }
  wake_.notify();
}

asio::awaitable<std::optional<Event>> EventLog::Reader::next(model::WallTime until) {
  while (backlog_.empty() && !ended_) {
    if (until) {
      const model::WallTime now = log_.now_();
      if (now >= until) co_return std::nullopt;
      co_await wake_.changed_within(until - now);
    } else {
      co_await wake_.changed();
    }
    const asio::cancellation_state state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return std::nullopt;
  }
  if (backlog_.empty()) co_return std::nullopt;
  const std::shared_ptr<const Event> event = backlog_.front();
  backlog_.pop_front();
  co_return *event;
}

}  // namespace skep::api
