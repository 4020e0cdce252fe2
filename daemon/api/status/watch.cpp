// GET /skep/v1/status, and GET /skep/v1/watch, which streams the cluster's changes.
//
// All watching clients of one scope share a ClusterFeed, which exists only while any is connected. When the
// store changes, the feed takes a snapshot and prints the difference once for all clients. It then
// sleeps several times as long as that work took, so a large, busy cluster delays the updates
// instead of overloading its manager. A client that falls behind is sent a full snapshot again, so
// no backlog is kept for it.
//
// Both endpoints work without a leader, since that is when they matter most.
// SPDX-License-Identifier: Apache-2.0
#include <cstdlib>
#include <deque>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/status/firewalls.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/metrics/families.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/server/read_only_socket.hpp"
#include "daemon/api/status/cluster_snapshot.hpp"
#include "daemon/api/status/facts.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/json.hpp"

namespace skep::status {
// A field that an older node doesn't send gets its default.
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(ClosedPort, port, command, partly, bypassed)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(NodeHealth, disk_percent, disk_error, drift,
                                                network_error, driver_error, bundled, port_error,
                                                socket_refusals, closed_ports, ignores_firewall,
                                                stopped_work)
}  // namespace skep::status

namespace skep::api {
namespace {

// --- node health
//
// What only a node knows about its health: its drivers, disks and networks.
//
// Node health changes too often for the store, so a manager asks the nodes, and only when a client
// wants it. All of it runs on the loop. A worker may lie, so its answer is bounded and checked.

using HealthByNode = std::map<model::NodeId, status::NodeHealth>;

constexpr size_t kNodeHealthBytesMax = 4096;

status::NodeHealth parse_node_health(const Result<std::string>& body) {
  if (!body) return {body.error().message};
  try {
    return parse_json(*body).get<status::NodeHealth>();
  } catch (const nlohmann::json::exception&) {
    return {"its answer is malformed"};
  }
}

asio::awaitable<void> ask_node_health(Context& context, const Request& asker, model::NodeId node,
                                      std::string query, status::NodeHealth& node_health) {
  const Result<std::string> body = co_await fetch_from_node(
      context, asker, node, "GET", "/skep/v1/status/node" + query, kNodeHealthBytesMax);
  node_health = parse_node_health(body);
}

// Adds the closed ports among `ports`, or among the node's published ones. They get half of the answer.
asio::awaitable<Status> add_closed_ports(Context& context, std::vector<model::Port> ports,
                                         status::NodeHealth& node_health) {
  SKEP_CO_TRY_ASSIGN(const agent::Networks::Firewall firewall,
                     co_await context.networks.firewall(std::move(ports)));
  node_health.ignores_firewall = firewall.is_ignored;
  size_t bytes = 0;
  for (const agent::Networks::ClosedPort& one : firewall.closed) {
    status::ClosedPort closed{model::port_text(one.port), one.command, one.partly, one.bypassed};
    bytes += json_text(nlohmann::json(closed)).size();
    if (bytes > kNodeHealthBytesMax / 2) break;
    node_health.closed_ports.push_back(std::move(closed));
  }
  co_return Status();
}

// The handler of GET /skep/v1/status/node. With the parameter `port`, which may be repeated, it tells
// only which of those the firewall closes.
Answer own_node_health(Context& context, const Request& request, Exchange&) {
  std::vector<model::Port> ports;
  for (const std::string& text : request.query_values("port")) {
    SKEP_CO_TRY_ASSIGN(ports.emplace_back(), model::parse_port_text(text));
  }
  if (status::NodeHealth only_ports; !ports.empty()) {
    SKEP_CO_TRY(co_await add_closed_ports(context, ports, only_ports));
    co_return Response::json(json_text(nlohmann::json(only_ports)));
  }
  const manager::Membership membership = context.control.membership();
  status::NodeHealth node_health{.network_error = membership.network_error};
  if (membership.is_manager || membership.log_lost) node_health.disk_error = membership.error;
  node_health.drift = static_cast<int64_t>(context.control.metrics().drift.open);
  node_health.driver_error = context.containers.runtime_problem();
  for (const NodeReadings::Driver& driver : read_drivers(context)) {
    if (node_health.driver_error.empty() && driver.needed && !driver.is_up())
      node_health.driver_error = driver.state.name + " isn't ready; see `skep plugin ls` there";
  }
  for (const auto& [setting, error] : context.shared.port_errors) {
    if (!error.empty()) node_health.port_error = error;
  }
  node_health.stopped_work = context.shared.stopped_work;
  node_health.socket_refusals = socket_refusals(context);
  // If skep was installed from its release archive, the installer has set SKEP_BUNDLED to the
  // archive's programs that this node uses, such as "runc 1.1.5, tini 0.19.0".
  if (const char* bundled = std::getenv("SKEP_BUNDLED")) node_health.bundled = bundled;
  const Status read = co_await add_closed_ports(context, ports, node_health);
  if (!read && node_health.driver_error.empty())
    node_health.driver_error = "the firewall's rules can't be read: " + read.error().message;
  const Disks disks = co_await measure_disks(context);
  if (disks.empty()) co_return fail(ErrorKind::internal, "its disks can't be measured");
  for (const auto& [name, disk] : disks) {
    const int64_t size = std::max<int64_t>(1, disk.used_bytes + disk.free_bytes);
    node_health.disk_percent = std::max(node_health.disk_percent, disk.used_bytes * 100 / size);
  }
  const nlohmann::json json = node_health;
  co_return Response::json(json_text(json));
}

// Asks the ready nodes for their health, for 20 s at most. In a large cluster only the managers are
// asked, and without a leader no node is. `role` is the requesting user's role. It matters because
// connections to other nodes are limited, and some are reserved for roles above `read`. Fails if
// this node isn't a manager. The caller must not cancel this call.
asio::awaitable<Result<HealthByNode>> gather_node_health(Context& context, Role role) {
  HealthByNode all;
  std::vector<model::NodeId> nodes;
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  if (!context.control.leader()) {
    // A node that is alone stops some containers, and only it can say so.
    if (const std::string& stopped = context.shared.stopped_work; !stopped.empty())
      all[context.control.membership().node].stopped_work = stopped;
    co_return all;
  }
  const auto choose_nodes = [&] {
    store->each_node([&](const store::Row<model::Node>& node) {
      if (node->status.state != model::NodeState::ready) return;
      if (!node->manager && status::asks_only_managers(*store)) return;
      nodes.push_back(node->id);
      all[node->id].error = "it didn't answer in time";
    });
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(choose_nodes));
  Request asker;
  asker.principal = {"the status", role};
  const auto ask = [&](size_t at) {
    return ask_node_health(context, asker, nodes[at], "", all.at(nodes[at]));
  };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return all;
}

}  // namespace

asio::awaitable<Result<status::Facts>> gather_facts(Context& context, Role role) {
  status::Facts facts{};
  if (context.scope) co_return facts;
  SKEP_CO_TRY_ASSIGN(facts.node_health, co_await gather_node_health(context, role));
  if (context.control.leader()) facts.lost_images = co_await context.control.lost_images();
  co_return facts;
}

asio::awaitable<Status> refuse_closed_ports(Context& context,
                                            std::vector<model::ServiceSpec> specs) {
  constexpr size_t kPortsAskedMax = 256;
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_whole_store(context));
  std::vector<status::NeededPort> needed;
  for (const model::ServiceSpec& spec : specs) {
    const store::Row<model::Service> service = store->service_by_name(spec.name);
    const store::Row<model::ServiceSpec> before = service ? store->spec_of(*service) : nullptr;
    std::ranges::move(status::newly_needed_ports(before.get(), spec), std::back_inserter(needed));
  }
  needed.resize(std::min(needed.size(), kPortsAskedMax));
  if (needed.empty() || status::asks_only_managers(*store)) co_return Status();
  // This node is asked first and alone, which settles it wherever there is no firewall.
  const store::Row<model::Node> self = store->node(context.control.membership().node);
  if (!self) co_return Status();
  std::vector<model::NodeId> others;
  store->each_node([&](const store::Row<model::Node>& node) {
    if (node->is_ready() && node->id != self->id) others.push_back(node->id);
  });
  std::vector<model::Port> ports;
  for (const status::NeededPort& one : needed) ports.push_back(one.port);
  // A node that can't tell counts as open: the status reports it, and it mustn't stop a deploy.
  std::vector<status::NodeHealth> answers(1);
  if (!co_await add_closed_ports(context, ports, answers.front())) co_return Status();
  const auto is_open = [&](const status::NeededPort& one) {
    return std::ranges::any_of(answers, [&](const auto& node) { return !closure_of(one, node); });
  };
  std::erase_if(needed, is_open);
  if (needed.empty()) co_return Status();
  std::string target;
  for (const status::NeededPort& one : needed)
    model::append_item(target, "&", "port=" + model::port_text(one.port));
  answers.resize(1 + others.size());
  const Request asker = Request::routine();
  const auto ask = [&](size_t at) {
    return ask_node_health(context, asker, others[at], "?" + target, answers[1 + at]);
  };
  co_await for_many_nodes(context, others.size(), ask);
  std::erase_if(needed, is_open);
  if (needed.empty()) co_return Status();
  const status::ClosedPort& closed = *closure_of(needed.front(), answers.front());
  co_return fail(ErrorKind::conflict,
                 status::closed_everywhere(needed.front(), closed, self->shown_name()));
}

// --- the feed of cluster changes, which all clients of GET /skep/v1/watch share

struct ClusterFeed {
  explicit ClusterFeed(asio::any_io_executor loop) : changed(std::move(loop)) {}

  async::Signal changed;
  Status state;                                     // an error has ended the feed
  std::shared_ptr<const ClusterSnapshot> snapshot;  // the newest; null before the first
  std::deque<std::string> lines;  // the last differences, which lead to `snapshot`
  uint64_t lines_made = 0;
  status::Facts facts{};  // from gather_facts()
  // The store's applied index and the leader's id when `snapshot` was taken. A new snapshot is
  // taken when either changes, or at `due_at`.
  std::pair<uint64_t, model::NodeId> snapshot_version;
  base::MonoTime due_at;
};

namespace {

constexpr long kWatchersMax = 64;  // each may buffer a whole snapshot as text
constexpr size_t kFeedLinesKept = 16;
constexpr model::Nanoseconds kFeedRestMin = std::chrono::milliseconds(100);
constexpr int kFeedRestFactor = 4;
// The cluster status for watching clients is recomputed at least this often, because a problem can
// appear without any change to the store.
constexpr std::chrono::seconds kSnapshotAgeMax{10};
constexpr std::chrono::seconds kWatchSilenceMax{5};
// The pause between two rounds of asking for node health. It grows with the cluster, because each
// node costs a TLS handshake.
constexpr std::chrono::seconds kNodeHealthRestMin{15};
constexpr std::chrono::milliseconds kNodeHealthRestPerNode{200};

// Takes a snapshot of the cluster's objects and status, and passes it to `use` on a worker thread.
asio::awaitable<Status> with_snapshot(Context& context, status::Facts facts,
                                      std::function<void(ClusterSnapshot)> use) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY(read.store());
  std::shared_ptr<const store::View> view = read.shared_store();
  facts.now = context.options.now();
  facts.is_for_stacks = context.scope != nullptr;
  facts.leader = context.control.leader();
  const model::NodeId self = context.control.membership().node;
  const auto take = [&] {
    use(take_cluster_snapshot(std::move(view), facts, self));
    return Status();
  };
  co_return co_await read.run(take);
}

// The return type of a ClusterFeed's periodic jobs: how long to sleep before the next run.
using FeedStep = asio::awaitable<Result<model::Nanoseconds>>;

FeedStep renew_snapshot(Context& context, ClusterFeed& feed) {
  SKEP_CO_TRY(need_store(context));
  const base::MonoTime begun = base::mono_time();
  const std::pair present(context.control.store()->applied_index(), context.control.leader());
  if (std::exchange(feed.snapshot_version, present) == present && begun < feed.due_at)
    co_return kFeedRestMin;
  feed.due_at = begun + kSnapshotAgeMax;
  std::shared_ptr<const ClusterSnapshot> next;
  std::string line;
  const auto compare = [&next, &line, before = feed.snapshot.get()](ClusterSnapshot snapshot) {
    if (before) line = difference_line(before, snapshot);
    next = std::make_shared<const ClusterSnapshot>(std::move(snapshot));
  };
  SKEP_CO_TRY(co_await with_snapshot(context, feed.facts, compare));
  feed.snapshot = std::move(next);
  feed.lines_made += !line.empty();
  if (!line.empty()) feed.lines.push_back(std::move(line));
  if (feed.lines.size() > kFeedLinesKept) feed.lines.pop_front();
  feed.changed.notify();
  co_return std::max(kFeedRestMin, (base::mono_time() - begun) * kFeedRestFactor);
}

FeedStep renew_node_health(Context& context, ClusterFeed& feed) {
  SKEP_CO_TRY_ASSIGN(feed.facts, co_await gather_facts(context, Role::deploy));
  feed.due_at = {};
  co_return kNodeHealthRestMin + kNodeHealthRestPerNode* std::ssize(feed.facts.node_health);
}

// It has a copy of the Context, because a scoped user's ends with the request.
asio::awaitable<void> repeat_while_watched(Context context, std::weak_ptr<ClusterFeed> watched,
                                           FeedStep (*step)(Context&, ClusterFeed&)) {
  while (std::shared_ptr<ClusterFeed> feed = watched.lock()) {
    const Result<model::Nanoseconds> rest = co_await async::catching(step(context, *feed));
    if (!rest) {
      feed->state = fail(rest.error());
      co_return feed->changed.notify();
    }
    feed.reset();
    co_await async::sleep_for(*rest);
  }
}

// Prints the newest cluster snapshot in full, as one JSON line, for a watching client that is new
// or has fallen behind. Sets `lines_seen` to the number of change lines that `feed` has produced so
// far, so that the client gets only later changes.
asio::awaitable<Result<std::string>> whole_snapshot(Context& context, ClusterFeed& feed,
                                                    std::optional<uint64_t>& lines_seen) {
  LargeRead read = co_await LargeRead::begin(context);
  lines_seen = feed.lines_made;
  std::string line;
  const auto print = [&line, snapshot = feed.snapshot] {
    line = difference_line(nullptr, *snapshot);
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(print));
  co_return line;
}

// Sends one client of GET /skep/v1/watch the cluster's full state, and then each change that `feed`
// produces. Ends when the client disconnects or `feed` fails.
asio::awaitable<Status> send_feed(Context& context, ClusterFeed& feed, Exchange& exchange) {
  while (feed.state && !feed.snapshot) co_await feed.changed.changed();
  std::optional<uint64_t> seen;
  while (feed.state) {
    if (seen == feed.lines_made) co_await feed.changed.changed_within(kWatchSilenceMax);
    std::string line = "{}\n";
    if (!seen || feed.lines_made - *seen > feed.lines.size()) {
      SKEP_CO_TRY_ASSIGN(line, co_await whole_snapshot(context, feed, seen));
    } else if (seen != feed.lines_made) {
      line = feed.lines[feed.lines.size() - (feed.lines_made - (*seen)++)];
    }
    if (!co_await exchange.write(std::move(line))) break;
  }
  co_return feed.state;
}

Answer watch_cluster(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(need_store(context));
  // Reserve some of the kWatchersMax places for more important clients. A read-only client, such as
  // a task with API access, is refused once half of the places are taken. A read-only user of the
  // web UI is refused at three quarters. So tasks can't lock out the web UI, and read-only users
  // can't lock out an administrator.
  const long quarters = request.principal.role != Role::read ? 4 : request.login.empty() ? 2 : 3;
  auto& feeds = context.shared.feeds;
  std::erase_if(feeds, [](const auto& one) { return one.second.expired(); });
  long watchers = 0;
  for (const auto& one : feeds) watchers += one.second.use_count();
  if (watchers >= kWatchersMax / 4 * (context.scope ? std::min(quarters, 3L) : quarters))
    co_return fail(
        ErrorKind::unavailable,
        "too many clients are watching this manager; close some, or use another manager");
  std::weak_ptr<ClusterFeed>& shared =
      feeds[context.scope ? model::join(context.scope->stacks, " ") + "\n" +
                                model::join(context.scope->grants, "\n")
                          : ""];
  std::shared_ptr<ClusterFeed> feed = shared.lock();
  if (!feed || !feed->state) {
    shared = feed = std::make_shared<ClusterFeed>(context.loop.get_executor());
    for (const auto step : {&renew_snapshot, &renew_node_health})
      async::spawn(context.loop.get_executor(), repeat_while_watched(context, feed, step));
  }
  if (!co_await exchange.begin_stream(200, "application/x-ndjson")) co_return Response::sent();
  SKEP_CO_TRY(co_await while_connected(exchange, send_feed(context, *feed, exchange)));
  co_return Response::sent();
}

Answer cluster_status(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(status::Facts facts, co_await gather_facts(context, request.principal.role));
  std::string text;
  const auto keep = [&text](ClusterSnapshot snapshot) { text = std::move(snapshot.status); };
  SKEP_CO_TRY(co_await with_snapshot(context, std::move(facts), keep));
  co_return Response::json(std::move(text));
}

}  // namespace

const Routes kStatusRoutes = {
    {"GET", "/skep/v1/watch", &watch_cluster, kStackRead},
    {"GET", "/skep/v1/status", &cluster_status, kStackRead, Fresh::preferred},
    {"GET", "/skep/v1/status/node", &own_node_health, Role::read},
};

}  // namespace skep::api
