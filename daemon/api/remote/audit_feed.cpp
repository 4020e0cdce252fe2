// After a break, a feed asks for what came after its last event, so none arrives twice.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/remote/audit_feed.hpp"

#include <nlohmann/json.hpp>

#include "core/model/time_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kAuditRetryPeriod{2};
constexpr size_t kAuditLineBytesMax = 64 * 1024;  // far above the longest event

Result<Event> parse_audit_event(std::string_view line) {
  Event event{.type = kAuditEvent, .scope = "local"};
  try {
    const nlohmann::json json = parse_json(line);
    json.at("Action").get_to(event.action);
    json.at("Actor").at("ID").get_to(event.id);
    json.at("Actor").at("Attributes").get_to(event.attributes);
    json.at("timeNano").get_to(event.time.unix_ns);
  } catch (const nlohmann::json::exception& wrong) {
    return fail(ErrorKind::invalid, wrong.what());
  }
  if (event.time.unix_ns < 0 || event.time.unix_ns == INT64_MAX)
    return fail(ErrorKind::invalid, "an event has an impossible time");
  return event;
}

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
        SKEP_CO_TRY_ASSIGN(Event event, parse_audit_event(text.substr(0, end)));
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

}  // namespace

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

}  // namespace skep::api
