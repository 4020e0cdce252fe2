// Fills the gaps in a manager's timeline from those of the others.
//
// A manager derives entries only from the part of the raft log that it applies. It lacks those from
// before it joined, and those that a snapshot has skipped. So it asks the others when it starts, and
// after anything that may have left a gap. Reading then needs no other manager.
//
//   GET /skep/v1/timeline/node?since=TIME    this node's entries, as lines of /events
// SPDX-License-Identifier: Apache-2.0
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/history/daemon/recorder.hpp"
#include "features/history/daemon/routes.hpp"

namespace skep::history {
namespace {

constexpr size_t kTimelineBytesMax = 2 * Database::Limits().timeline_bytes;
constexpr std::chrono::minutes kAskedAtMostEvery{1};
constexpr std::chrono::hours kOverlap{1};  // for clocks that differ

// What this manager knows of another's timeline.
struct Peer {
  // Its own term and snapshot, and the version of the peer's row, which changes when that returns.
  using Circumstances = std::tuple<uint64_t, uint64_t, uint64_t>;

  Circumstances copied_in{};
  model::WallTime copied_at{};
  base::MonoTime next_try{};
  bool has_failed = false;
};

asio::awaitable<Status> copy_timeline(api::Context& context, model::NodeId node,
                                      model::WallTime since) {
  SKEP_CO_TRY_ASSIGN(Recorder * recorder, Recorder::of(context));
  const api::Request asker = api::Request::routine();
  const std::string target = "/skep/v1/timeline/node?since=" + model::time_text(since);
  SKEP_CO_TRY_ASSIGN(
      const std::string lines,
      co_await api::fetch_from_node(context, asker, node, "GET", target, kTimelineBytesMax));
  api::Events entries;
  const auto parse = [&](Database&) -> Status {
    for (const std::string& line : model::split(lines, '\n')) {
      if (line.empty()) continue;
      SKEP_TRY_ASSIGN(api::Event entry, api::parse_event(line));
      entry.type = api::kTimelineEvent;
      entry.owner = model::label_value(entry.attributes, "stack");
      entries.push_back(std::make_shared<const api::Event>(std::move(entry)));
    }
    return {};
  };
  SKEP_CO_TRY(co_await recorder->with_database(parse));
  co_return co_await recorder->add_copies(std::move(entries));
}

asio::awaitable<void> catch_up(api::Context& context, model::NodeId node, Peer& peer,
                               Peer::Circumstances circumstances) {
  if (peer.copied_in == circumstances || base::mono_time() < peer.next_try) co_return;
  const model::WallTime now = context.options.now();
  const model::WallTime since =
      peer.copied_at ? std::min(peer.copied_at, now) + -kOverlap : now + -kKeptFor;
  const Status copied = co_await copy_timeline(context, node, since);
  peer.next_try = base::mono_time() + kAskedAtMostEvery;
  if (!std::exchange(peer.has_failed, !copied) && !copied)
    base::log_info("history",
                   "another manager's timeline isn't copied yet: " + copied.error().message);
  if (!copied) co_return;
  peer.copied_in = circumstances;
  peer.copied_at = now;
}

}  // namespace

api::Answer own_timeline(api::Context& context, const api::Request& request, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(Recorder * recorder, Recorder::of(context));
  SKEP_CO_TRY_ASSIGN(const model::WallTime since,
                     api::time_query(request, "since", context.options.now()));
  std::string lines;
  const auto read = [&](Database& database) -> Status {
    SKEP_TRY_ASSIGN(const api::Events entries, database.events({since, {}}, {api::kTimelineEvent}));
    for (const auto& entry : entries) lines += api::event_line(*entry);
    return {};
  };
  SKEP_CO_TRY(co_await recorder->with_database(read));
  co_return api::Response::text(std::move(lines));
}

asio::awaitable<void> copy_from_peers(api::Context& context) {
  std::map<model::NodeId, Peer> peers;
  while (true) {
    co_await async::sleep_for(base::until_next(kStep));
    const store::Store* state = context.control.store();
    const std::optional<manager::ManagerMetrics> raft = context.control.metrics().manager;
    if (!state || !raft || !raft->has_leader) continue;
    std::vector<store::Row<model::Node>> others;
    state->each_manager([&](const store::Row<model::Node>& node) {
      if (node->is_ready() && node->id != context.control.membership().node) others.push_back(node);
    });
    for (const store::Row<model::Node>& node : others) {
      const Peer::Circumstances now(raft->term, raft->snapshot_index, node->meta.version);
      co_await catch_up(context, node->id, peers[node->id], now);
    }
  }
}

}  // namespace skep::history
