// GET /events (`docker events`): streams the past events that this node has kept, then new ones.
//
// With `prefer=timeline`, a manager sends only the timeline, and any other node its usual events.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/base/time_text.hpp"
#include "core/rules/files.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

// --- fetching the other managers' audit events, for a client that follows events here
//
// How long to wait before requesting a manager's event stream again. The new request starts after
// the last event received, so no event arrives twice.

constexpr std::chrono::seconds kAuditRetryPeriod{2};
constexpr size_t kAuditLineBytesMax = 64 * 1024;  // far above the longest event

struct AuditFeed {
  asio::awaitable<Status> read_to_end() {
    NodeRequest asked;
    asked.target =
        "/events?filters=%7B%22type%22:%5B%22audit%22%5D%7D&since=" + model::time_text(span.since);
    if (span.until) asked.target += "&until=" + model::time_text(span.until);
    SKEP_CO_TRY_ASSIGN(const auto reply, co_await ask_node(context, request, node, asked));
    SKEP_CO_TRY(co_await reply->check());
    for (std::string text; text.size() <= kAuditLineBytesMax;) {
      SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await reply->read());
      if (!piece) co_return Status();
      text += *piece;
      for (size_t end = 0; (end = text.find('\n')) != std::string::npos; text.erase(0, end + 1)) {
        SKEP_CO_TRY_ASSIGN(Event event, parse_event(text.substr(0, end)));
        event.type = kAuditEvent;
        span.since = event.time + model::Nanoseconds(1);
        reader.add(std::make_shared<const Event>(std::move(event)));
      }
    }
    co_return fail(ErrorKind::too_large, "an event is too long");
  }

  Context& context;
  const Request& request;
  model::NodeId node;
  EventSpan span;
  EventLog::Reader& reader;
};

asio::awaitable<void> run_audit_feed(AuditFeed feed) {
  for (bool warned = false;;) {
    const Status read = co_await feed.read_to_end();
    if (!read && !std::exchange(warned, true))
      base::log_warning("api", "audit events are missing: " + read.error().message);
    if (feed.span.until && feed.span.until <= feed.context.options.now()) co_return;
    co_await async::sleep_for(kAuditRetryPeriod);
  }
}

// Starts a coroutine in `group` for each other manager. It adds that manager's events within `span`
// to `reader`, and ends once the span has passed. All references must outlive the coroutines.
void follow_other_managers(Context& context, const Request& request, EventSpan span,
                           EventLog::Reader& reader, async::CoroutineGroup& group) {
  const store::Store* store = context.control.store();
  if (!store) return;
  if (!span.since) span.since = context.options.now();
  const model::NodeId self = context.control.membership().node;
  store->each_manager([&](const store::Row<model::Node>& node) {
    if (node->id == self) return;
    group.start(run_audit_feed({context, request, node->id, span, reader}));
  });
}

// --- the stream

// How long a request whose `until` is in the past waits for the other managers' audit events.
constexpr std::chrono::seconds kPastAuditsWait{5};
constexpr size_t kPastBytesAtOnce = 32 << 10;

// The values of an event's Type. Each is also the name of a filter, as in `--filter service=web`.
#define SKEP_FILE_OBJECT_TYPE(Type, noun) noun,
#define SKEP_EVENT_TYPES                 \
  SKEP_FILE_KINDS(SKEP_FILE_OBJECT_TYPE) \
  "container", "daemon", "image", "network", "node", "plugin", "service", "volume"

bool named(const Filters& filters, std::string_view type, const Event& event) {
  if (!filters.has(type)) return true;
  if (event.type != type) return false;
  const auto name = event.attributes.find("name");
  return filters.allows(type, [&](const std::string& wanted) {
    return event.id.starts_with(wanted) ||
           (name != event.attributes.end() && name->second == wanted);
  });
}

// The events that a client has asked for, and may see.
struct EventChoice {
  bool has(const Event& event) const;

  const Request& request;
  const Filters& filters;
  bool only_timeline = false;
};

bool EventChoice::has(const Event& event) const {
  if (request.principal.scope && !model::covers(*request.principal.scope, event.owner))
    return false;
  if (only_timeline) return event.type == kTimelineEvent;
  if ((event.type == kAuditEvent || event.type == kTimelineEvent) && !filters.has("type"))
    return false;
  // Strip the details after the colon, so that event=exec_start matches "exec_start: sh".
  const std::string_view action = std::string_view(event.action).substr(0, event.action.find(':'));
  if (!filters.allows("event",
                      [&](const std::string& w) { return w == action || w == event.action; })) {
    return false;
  }
  for (const std::string_view type : {SKEP_EVENT_TYPES}) {
    if (!named(filters, type, event)) return false;
  }
  return filters.allows_equal("type", event.type) && filters.allows_equal("scope", event.scope) &&
         filters.allows_label("label", event.attributes);
}

asio::awaitable<void> follow(EventLog::Reader& reader, const EventChoice& choice,
                             const EventSpan& span, Exchange& exchange) {
  while (std::optional<Event> event = co_await reader.next(span.until)) {
    if (!choice.has(*event) || (span.until && event->time > span.until)) continue;
    if (!co_await exchange.write(event_line(*event))) co_return;
  }
}

asio::awaitable<Events> past_events(EventLog& log, const EventChoice& choice, EventSpan span) {
  Events kept;
  if (!span.since) co_return kept;
  std::ranges::copy_if(log.kept(), std::back_inserter(kept), [&](const auto& event) {
    return event->time >= span.since && (!span.until || event->time <= span.until);
  });
  if (!log.archive) co_return kept;
  std::vector<std::string> types = choice.filters.values("type");
  if (choice.only_timeline) types = {kTimelineEvent};
  co_return co_await log.archive->past(span, std::move(types), std::move(kept));
}

Answer events(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"event", "label", "scope",
                                                                     "type", SKEP_EVENT_TYPES}));
  const model::WallTime now = context.options.now();
  EventSpan span;
  SKEP_CO_TRY_ASSIGN(span.since, time_query(request, "since", now));
  SKEP_CO_TRY_ASSIGN(span.until, time_query(request, "until", now));
  const EventChoice choice{request, filters,
                           request.query_value("prefer") == kTimelineEvent && context.control.store()};
  // Subscribe before copying the retained events, so that none is missed.
  EventLog::Reader reader(context.events);
  const Events past = co_await past_events(context.events, choice, span);
  if (!co_await exchange.begin_stream(200, "application/json")) co_return Response::sent();
  std::string lines;
  for (const auto& event : past) {
    if (choice.has(*event)) lines += event_line(*event);
    if (lines.empty() || (lines.size() < kPastBytesAtOnce && &event != &past.back())) continue;
    if (!co_await exchange.write(std::exchange(lines, {}))) co_return Response::sent();
  }
  async::CoroutineGroup feeds(context.loop.get_executor());
  if (filters.has("type") && filters.allows_equal("type", kAuditEvent) && !request.forwarded &&
      !context.scope) {
    follow_other_managers(context, request, span, reader, feeds);
  }
  if (span.until && span.until <= now) co_await feeds.done_by(base::mono_time() + kPastAuditsWait);
  co_await exchange.until_gone(follow(reader, choice, span, exchange));
  feeds.cancel();
  co_await feeds.done();
  co_return Response::sent();
}

}  // namespace

const Routes kEventRoutes = {{"GET", "/events", &events, kStackRead}};

}  // namespace skep::api
