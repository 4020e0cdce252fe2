// Implements the agent's session: finds the leader, connects to it, and reconnects after a failure.
//
// While disconnected, run() dials one manager after another, without waiting for attempts that
// hang. The first attempt that a manager accepts cancels the others.
//
// A Link holds one connection, shared by several coroutines such as heartbeats and status reports.
// The first to hit an error closes the Link with the reason, and the others then fail and exit.
//
// In a large cluster the managers send a "spread", the interval over which nodes stagger their
// reconnects (core/dispatcher/timing.hpp). Pauses and timeouts grow with it. The node then also
// retries the leader before it asks a follower: a busy leader refuses TLS handshakes, and each
// redirect by a follower costs another handshake.
//
// Handshakes with slow managers would take the time that they need for an election. So the node
// dials them one after the other, stays connected to those that don't lead, and asks them again.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/session/session.hpp"

#include <fmt/core.h>
#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <map>
#include <random>
#include <utility>

#include "core/dispatcher/leases.hpp"
#include "core/dispatcher/timing.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/agent/session/assignment_state.hpp"
#include "daemon/agent/session/renewal_plan.hpp"
#include "daemon/agent/session/status_queue.hpp"
#include "daemon/agent/session/tunnel_dialer.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/transport/join.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/rpc_client.hpp"

namespace skep::agent {
namespace {

using std::chrono::milliseconds;
using transport::Method;
using transport::RpcClient;

constexpr milliseconds kFirstItem{5'000};     // until the manager has accepted the session
constexpr milliseconds kCallDeadline{5'000};  // a renewal; a dial for that or for a tunnel
constexpr milliseconds kStatusDeadline{10'000};
// A status report's timeout is extended by this multiple of `spread`, the period over which a large
// cluster's nodes reconnect, because the report may queue behind those of all other nodes.
// Heartbeats still detect a dead leader in the meantime.
constexpr int kSpreadsPerStatus = 12;
constexpr int kSpreadsPerFirstItem = 3;
constexpr int kLeaderRetries = 2;              // dials of a busy leader, in a large cluster
constexpr milliseconds kReopenPause{100};      // before asking for the full state again
constexpr milliseconds kStableSession{2'000};  // a session this long was healthy
constexpr uint32_t kBeatMinMs = 50;
constexpr uint32_t kBeatMaxMs = 60'000;
constexpr std::chrono::seconds kClockCheckPeriod{30};  // the wall clock may be adjusted
constexpr size_t kBatchMax = 2'000;  // reports; a few hundred bytes each, far below 4 MiB

}  // namespace

class AgentSession::State : public std::enable_shared_from_this<State> {
 public:
  // One connection to a manager, with the state of the session that runs over it.
  struct Link {
    Link(const asio::any_io_executor& loop, std::unique_ptr<RpcClient> dialled, std::string to)
        : client(std::move(dialled)),
          address(std::move(to)),
          first(loop),
          beat_wake(loop),
          status_wake(loop),
          reopen(loop),
          renewal_wake(loop) {}

    std::unique_ptr<RpcClient> client;
    std::string address;
    std::string session;  // empty until the manager has accepted it
    milliseconds beat{1'000};
    transport::Timeouts::Try opening;  // the wait for the manager to accept the session
    asio::steady_timer first;
    async::Signal beat_wake;
    async::Signal status_wake;
    async::Signal reopen;
    async::Signal renewal_wake;
    base::MonoTime began = base::mono_time();
    base::MonoTime renewed = began;    // when the last answered heartbeat was sent
    model::NodeTrust told;             // the trust last reported to this manager
    model::NodeDescription described;  // the last one that this manager was sent
    std::string roots_pem;             // announced by this manager, and not yet adopted
    std::optional<Error> reason;       // why this side closed it
    bool ask_again = false;  // the manager doesn't lead, but is too slow for another handshake
    bool redial = false;     // it was closed to open a new session at the same manager

    bool open() const { return client->open(); }
    void close(const Error& why) {
      if (!reason) reason = why;
      client->close(why.message);
      first.cancel();
      beat_wake.notify();
      status_wake.notify();
      reopen.notify();
      renewal_wake.notify();
    }
  };
  using LinkPtr = std::shared_ptr<Link>;

  State(asio::any_io_executor on, SessionOptions with, SessionEvents to)
      : loop(std::move(on)),
        options(std::move(with)),
        events(std::move(to)),
        random(options.seed),
        pause(options.pause_min),
        pause_wake(loop),
        tunnels(std::make_shared<TunnelDialer>(loop, events.on_tunnel, events.warn)) {}

  asio::awaitable<void> run();
  void begin_attempt();
  asio::awaitable<void> attempt(std::string address);
  void end_attempt(const std::string& address, const LinkPtr& link);
  void announce_failure(const std::string& address, const LinkPtr& link, Error reason);
  milliseconds longest_pause() const;
  // A random time between `least` and `most` from now.
  base::MonoTime draw_time(milliseconds least, milliseconds most) {
    std::uniform_int_distribution<int64_t> draw(std::min(least, most).count(), most.count());
    return base::mono_time() + milliseconds(draw(random));
  }
  void dial_first(const std::string& address) { dial_order[address] = -++last_rank; }
  void dial_leader(const std::string& address) {
    dial_first(address);
    presumed_leader = address;
    leader_retries = spread.count() > 0 ? kLeaderRetries : 0;
  }
  void take_timing(Link& link, uint32_t beat_ms, uint32_t spread_ms) {
    if (beat_ms > 0) link.beat = milliseconds(std::clamp(beat_ms, kBeatMinMs, kBeatMaxMs));
    const milliseconds told(std::min(spread_ms, kBeatMaxMs));
    if (std::exchange(spread, told) != told && events.on_spread && !stopped) events.on_spread(told);
  }
  milliseconds status_deadline() const { return kStatusDeadline + spread * kSpreadsPerStatus; }
  milliseconds slack(const std::string& address) const {
    return timeouts.of(address).slack(base::mono_time());
  }
  asio::awaitable<Error> serve(LinkPtr link);
  void expect_first_item(const LinkPtr& link);
  asio::awaitable<void> session_stream(LinkPtr link);
  asio::awaitable<void> assignments(LinkPtr link);
  asio::awaitable<void> beats(LinkPtr link);
  asio::awaitable<void> statuses(LinkPtr link);
  asio::awaitable<void> send_description(LinkPtr link);
  asio::awaitable<void> renewals(LinkPtr link);
  asio::awaitable<Status> renew(RpcClient& client, std::string session);
  asio::awaitable<Status> renew_expired(std::string address);
  transport::ClientOptions client_options() const;
  void open_tunnel(const rpc::TunnelOrder& order);
  asio::awaitable<Status> adopt(pki::NodeCredentials fresh);
  asio::awaitable<void> adopt_roots(std::string roots_pem);
  void take_trust(const LinkPtr& link, const rpc::SessionItem& item);
  model::NodeTrust trust() const {
    return {options.credentials.root_pem, options.credentials.issuer,
            options.credentials.identity.key_digest};
  }
  Status take_session_item(const LinkPtr& link, const std::string& payload);
  Status check_generation(const LinkPtr& link, raft::Generation generation);
  Status follow_redirect(const LinkPtr& link, const rpc::SessionItem& item);
  Status take_managers(const rpc::SessionItem& item);
  void mark_established(const LinkPtr& link);
  void spawn(asio::awaitable<void> body) {
    async::spawn(loop, std::move(body), shared_from_this());
  }
  void reconnect(const std::string& why);
  void stop();
  void log(const std::string& sentence) const {
    if (events.log && !stopped) events.log(sentence);
  }
  void warn(const std::string& sentence) const {
    if (events.warn && !stopped) events.warn(sentence);
  }
  bool connected() const { return current && !current->session.empty() && current->open(); }

  asio::any_io_executor loop;
  SessionOptions options;
  SessionEvents events;
  std::mt19937_64 random;
  RenewalPlan plan{options};
  milliseconds pause;
  async::Signal pause_wake;
  std::shared_ptr<TunnelDialer> tunnels;
  std::shared_ptr<transport::TlsCache> tls = std::make_shared<transport::TlsCache>();
  transport::SharedTimeouts timeouts;
  StatusQueue queue;
  CachedTopics known_topics;
  LinkPtr current;                            // the link of the established session
  std::map<std::string, LinkPtr> attempts;    // by address; null until it is connected
  std::map<std::string, int64_t> dial_order;  // the lowest is dialled next; an absent address has 0
  int64_t last_rank = 0;
  milliseconds spread = options.spread;  // paces the dials; set by the managers
  std::string presumed_leader;           // the address of the manager believed to lead
  int spreads_per_pause = 1;             // grows while managers refuse this node as busy
  int leader_retries = 0;                // how often the leader is still dialled if it refuses
  base::MonoTime next_dial;
  bool started = false;
  bool renewing = false;  // an expired certificate is being renewed
  bool saving = false;    // new credentials are being saved
  bool stopped = false;
  bool hurry = false;       // dial next without a delay
  bool redirected = false;  // the last dial followed a redirect without a delay
  bool refused = false;     // on_refused was called; no session since then
};

asio::awaitable<void> AgentSession::State::run() {
  while (!stopped) {
    const base::MonoTime now = base::mono_time();
    if (current) {
      co_await pause_wake.changed();
    } else if (!hurry && now < next_dial) {
      co_await pause_wake.changed_within(next_dial - now);
    } else {
      redirected = std::exchange(hurry, false);
      const milliseconds longest = longest_pause() + spread * spreads_per_pause;
      next_dial = draw_time(longest / 2, longest);
      begin_attempt();
    }
  }
}

// Returns the upper limit for the pause between connection attempts. The agent must find the leader
// within kSearchMax, and may need N/2 + 1 attempts to do so: a majority of the N managers knows the
// leader, so one of any N/2 + 1 does.
milliseconds AgentSession::State::longest_pause() const {
  const auto dials = static_cast<int64_t>(options.managers.size() / 2 + 1);
  return std::min(options.pause_max, dispatcher::kSearchMax / dials);
}

// Dials the manager that failed longest ago, of those that aren't being tried.
void AgentSession::State::begin_attempt() {
  std::vector<std::string> idle;
  for (const ManagerAddress& manager : options.managers) {
    if (!attempts.contains(manager.address)) idle.push_back(manager.address);
  }
  if (idle.empty()) return;
  std::ranges::shuffle(idle, random);
  const std::string address =
      std::ranges::min(idle, {}, [this](const std::string& one) { return dial_order[one]; });
  attempts[address] = nullptr;
  next_dial += slack(address);
  spawn(attempt(address));
}

transport::ClientOptions AgentSession::State::client_options() const {
  auto dial = transport::dial_as(options.credentials, kCallDeadline, timeouts);
  dial.source = options.source;
  dial.tls = tls;
  return dial;
}

asio::awaitable<void> AgentSession::State::attempt(std::string address) {
  transport::ClientOptions dial = client_options();
  dial.connect_timeout = options.connect_timeout + spread;
  // In a large cluster a busy leader serves the newest handshakes first, so waiting doesn't help.
  if (spread.count() == 0) dial.handshake_timeout_min = transport::kPatientHandshake;
  dial.on_turned_away = [this] {
    if (spread.count() == 0 || current) return;
    spreads_per_pause = std::min(spreads_per_pause + 1, dispatcher::kSpreadsPerPauseMax);
    next_dial =
        base::mono_time() + spread * spreads_per_pause;  // end_attempt() draws an earlier time
  };
  const model::NodeRole role = options.credentials.identity.role;
  const std::string key = options.credentials.identity.key_digest;
  Result<std::unique_ptr<RpcClient>> client =
      co_await async::catching(RpcClient::connect(loop, address, std::move(dial)));
  // If another manager was quicker, this one may only have been paused. Don't count it as slow.
  if (current) timeouts.of(address) = {};
  LinkPtr link;
  if (!client) {
    announce_failure(address, link, client.error());
  } else if (!stopped && !current && role == options.credentials.identity.role) {
    link = attempts[address] = std::make_shared<Link>(loop, std::move(*client), address);
    Error reason = co_await serve(link);
    if (reason.kind == ErrorKind::denied && !stopped && !current && !saving &&
        key == options.credentials.identity.key_digest && !std::exchange(renewing, true)) {
      const Status renewed = co_await async::catching(renew_expired(address));
      renewing = false;
      if (!renewed) reason = renewed.error();
      if (reason.kind == ErrorKind::exhausted)
        reason = {ErrorKind::unauthenticated,
                  "free some disk space, so that the expired certificate can be renewed: " +
                      reason.message};
      if (renewed) pause = options.pause_min;
    }
    announce_failure(address, link, std::move(reason));
  }
  end_attempt(address, link);
}

// Logs a failed or lost session and runs the callbacks. `link` is null if the dial itself failed.
void AgentSession::State::announce_failure(const std::string& address, const LinkPtr& link,
                                           Error reason) {
  if (stopped || (current && current != link)) return;
  log("no session with the manager at " + address + ": " + reason.message);
  if (current && events.on_connected) events.on_connected(false, reason.message);
  const bool lasting =
      reason.kind == ErrorKind::unauthenticated || reason.kind == ErrorKind::too_large;
  if (lasting && !refused && !stopped) {
    refused = true;
    if (events.on_refused) events.on_refused(reason);
  }
}

// Cleans up after an attempt to connect to a manager, and schedules the next attempt. If this
// attempt failed while another is still pending, the time of the next attempt stays as it is. The
// pending attempt may be to a busy leader that answers slowly, and retrying sooner would only cause
// extra connections to its followers.
void AgentSession::State::end_attempt(const std::string& address, const LinkPtr& link) {
  attempts.erase(address);
  dial_order[address] = ++last_rank;
  const bool stood = link && link == current;
  if (stood) {
    current.reset();
    leader_retries = 0;
    spreads_per_pause = 1;
    next_dial = base::MonoTime::max();
    if (base::mono_time() - link->began > kStableSession) pause = options.pause_min;
  }
  if (!link && address == presumed_leader && leader_retries > 0) {
    --leader_retries;
    dial_first(address);
  }
  if (link && link->redial) {
    dial_leader(address);
    next_dial = base::mono_time();
  } else if (stood && spread.count() > 0) {
    // An established session was lost. In a large cluster, nodes stagger their reconnects over the
    // period `spread`, so dial again that long after our last heartbeat. Each node sends its
    // heartbeats at different times, so even if all nodes lost their sessions, they don't dial at
    // once. If only this node lost its session, it is still back before the leader declares it
    // down.
    dial_first(address);
    next_dial = link->renewed + spread;
  } else if (stood || (attempts.empty() && !hurry)) {
    next_dial =
        std::min(next_dial, draw_time(options.pause_min / 2, pause + spread * spreads_per_pause));
    pause = std::min(pause * 2, longest_pause());
  }
  pause_wake.notify();
}

void AgentSession::State::expect_first_item(const LinkPtr& link) {
  const milliseconds usual = kFirstItem + spread * kSpreadsPerFirstItem;
  link->opening = timeouts.of(link->address).begin(Method::session, usual, base::mono_time());
  link->first.expires_after(link->opening.limit);
  link->first.async_wait([link, timeouts = timeouts](const boost::system::error_code& code) {
    if (code || !link->session.empty()) return;
    timeouts.of(link->address).expired(link->opening);
    link->close(Error{ErrorKind::deadline, "the manager did not answer in time"});
  });
}

asio::awaitable<Error> AgentSession::State::serve(LinkPtr link) {
  spawn(session_stream(link));
  Error reason = co_await link->client->closed();
  if (link->reason) reason = *link->reason;
  link->close(reason);  // wakes the timers of the link
  co_return reason;
}

asio::awaitable<void> AgentSession::State::session_stream(LinkPtr link) {
  rpc::SessionRequest request;
  link->described = options.description;
  codec::encode(link->described, request.mutable_description());
  link->told = trust();
  codec::encode(link->told, request.mutable_trust());
  std::string payload = request.SerializeAsString();
  RpcClient::OnItem on_item = [this, link](const std::string& item) {
    return take_session_item(link, item);
  };
  expect_first_item(link);
  const Status end =
      co_await link->client->open_stream(Method::session, std::move(payload), std::move(on_item));
  if (std::exchange(link->ask_again, false) && link->open()) {
    link->first.cancel();
    co_await link->reopen.changed_within(options.pause_max + spread);
    if (link->open()) spawn(session_stream(link));
    co_return;
  }
  link->close(end ? Error{ErrorKind::unavailable, "the manager ended the session"} : end.error());
}

Status AgentSession::State::take_session_item(const LinkPtr& link, const std::string& payload) {
  rpc::SessionItem item;
  if (!item.ParseFromString(payload)) return fail(ErrorKind::invalid, "a bad session message");
  SKEP_TRY(check_generation(link, {item.generation()}));
  take_timing(*link, item.heartbeat_ms(), item.spread_ms());
  if (item.elsewhere()) return follow_redirect(link, item);
  if (link->session.empty() && item.session().empty()) {
    return fail(ErrorKind::invalid, "the session's first message has no session");
  }
  SKEP_TRY(take_managers(item));
  std::optional<model::Node> node;
  if (item.has_node()) {
    SKEP_TRY_ASSIGN(node, codec::decode(item.node()));
  }
  if (link->session.empty()) {
    link->session = item.session();
    mark_established(link);
  }
  plan.take_time({item.time_ns()});
  if (node) plan.wanted_role = node->role;
  take_trust(link, item);
  for (const rpc::TunnelOrder& order : item.tunnels()) open_tunnel(order);
  if (events.on_metrics_port)
    events.on_metrics_port(static_cast<uint16_t>(item.metrics_port()), item.metrics_digest());
  if (item.has_plugins() && events.on_plugins) {
    std::vector<model::PluginOrder> orders;
    for (const proto::PluginOrder& order : item.plugins().orders()) {
      SKEP_TRY_ASSIGN(orders.emplace_back(), codec::decode(order));
    }
    events.on_plugins(std::move(orders));
  }
  if (node && events.on_node && !stopped) events.on_node(*node);
  return {};
}

Status AgentSession::State::check_generation(const LinkPtr& link, raft::Generation generation) {
  if (raft::ordinal(generation) < raft::ordinal(options.generation)) {
    return fail(ErrorKind::unavailable, "the manager at " + link->address +
                                            " belongs to an abandoned manager group: generation " +
                                            raft::text(generation) + ", not " +
                                            raft::text(options.generation));
  }
  if (raft::ordinal(generation) == raft::ordinal(options.generation)) return {};
  if (events.on_generation) SKEP_TRY(events.on_generation(generation));
  options.generation = generation;
  return {};
}

void AgentSession::State::take_trust(const LinkPtr& link, const rpc::SessionItem& item) {
  if (item.has_wanted_issuer()) plan.wanted_issuer = codec::decode(item.wanted_issuer()).value();
  if (!item.roots_pem().empty()) link->roots_pem = item.roots_pem();
  std::uniform_int_distribution<uint32_t> draw(0, item.renew_within_ms());
  plan.compare_with_wanted(milliseconds(draw(random)));
  link->renewal_wake.notify();
}

asio::awaitable<void> AgentSession::State::adopt_roots(std::string roots_pem) {
  const pki::NodeCredentials& mine = options.credentials;
  auto fresh = pki::check_credentials(roots_pem, mine.certificate_pem, mine.key_pem);
  Status taken = fresh ? Status() : fail(fresh.error());
  if (fresh) taken = co_await adopt(std::move(*fresh));
  if (taken) co_return;
  warn("can't adopt the cluster's current root certificates: " + taken.error().message);
  plan.renewal.want("the cluster's root certificates have changed", plan.now());  // fetches them
}

asio::awaitable<void> AgentSession::State::renewals(LinkPtr link) {
  while (link->open()) {
    if (saving) {  // begun on an earlier link
      co_await link->renewal_wake.changed();
      continue;
    }
    const std::string roots = std::exchange(link->roots_pem, "");
    if (!roots.empty() && roots != options.credentials.root_pem) {
      co_await adopt_roots(roots);
      continue;
    }
    const model::Nanoseconds left = plan.renewal.due() - plan.now();
    if (left.count() > 0) {
      co_await link->renewal_wake.changed_within(
          std::min<model::Nanoseconds>(left, kClockCheckPeriod));
      continue;
    }
    const std::string why = plan.renewal.why();
    const Status renewed = co_await renew(*link->client, link->session);
    if (stopped) co_return;
    if (renewed) {
      log("this node has a new certificate: " + why);
      continue;
    }
    if (!link->open()) co_return;  // the next connection tries at once
    const model::WallTime now = plan.now();
    plan.renewal.failed(now);
    const auto seconds_left = std::chrono::ceil<std::chrono::seconds>(plan.renewal.due() - now);
    warn(fmt::format("can't renew this node's certificate ({}): {}; next try in {} s", why,
                     renewed.error().message, seconds_left.count()));
  }
}

asio::awaitable<Status> AgentSession::State::renew_expired(std::string address) {
  transport::ClientOptions dial = client_options();
  if (options.renewal_credentials) dial.credentials = options.renewal_credentials();
  dial.tls = nullptr;
  SKEP_CO_TRY_ASSIGN(const auto client,
                     co_await RpcClient::connect(loop, address, std::move(dial)));
  co_return co_await renew(*client, "");
}

asio::awaitable<Status> AgentSession::State::renew(RpcClient& client, std::string session) {
  Result<pki::NodeCredentials> fresh =
      co_await transport::renew_certificate(client, kCallDeadline, session);
  if (!fresh) co_return fail(fresh.error());
  if (stopped) co_return fail(ErrorKind::cancelled, "this agent is stopping");
  if (fresh->identity.node != options.credentials.identity.node ||
      fresh->identity.cluster != options.credentials.identity.cluster) {
    co_return fail(ErrorKind::invalid, "the manager signed a certificate of another node");
  }
  co_return co_await adopt(std::move(*fresh));
}

asio::awaitable<Status> AgentSession::State::adopt(pki::NodeCredentials fresh) {
  if (std::exchange(saving, true)) co_return fail(ErrorKind::busy, "the disk is busy");
  Status saved;
  if (events.certificate_changed && !stopped) saved = co_await events.certificate_changed(fresh);
  saving = false;
  if (current) current->renewal_wake.notify();
  SKEP_CO_TRY(saved);
  const pki::NodeCredentials before = std::exchange(options.credentials, std::move(fresh));
  tls = std::make_shared<transport::TlsCache>();
  if (stopped) co_return Status();
  const pki::NodeCredentials& mine = options.credentials;
  if (mine.certificate_pem != before.certificate_pem) plan.start_over();
  if (mine.identity.role != before.identity.role) {
    reconnect("this node's role has changed");
  } else if (current) {
    current->beat_wake.notify();  // notifies the manager
  }
  co_return Status();
}

// Handles a manager's reply that it isn't the leader. The reply lists the leader first, so dial
// that one at once. An empty list means that there is no leader yet, so back off as usual.
Status AgentSession::State::follow_redirect(const LinkPtr& link, const rpc::SessionItem& item) {
  SKEP_TRY(take_managers(item));
  const Error why{ErrorKind::unavailable, "the manager at " + link->address + " is not the leader"};
  if (!item.managers().empty()) {
    const std::string& leader = options.managers.front().address;
    dial_leader(leader);
    // Back off if two managers keep redirecting to each other.
    hurry = !redirected && !attempts.contains(leader);
  }
  link->ask_again = link->session.empty() && slack(link->address).count() > 0;
  if (link->ask_again) {
    pause_wake.notify();
  } else {
    link->close(why);
  }
  return {};
}

Status AgentSession::State::take_managers(const rpc::SessionItem& item) {
  if (!item.has_managers() || item.managers().empty()) return {};
  std::vector<ManagerAddress> managers;
  for (const rpc::Manager& from : item.managers()) {
    ManagerAddress manager;
    SKEP_TRY_ASSIGN(manager.node, codec::decode_id<model::NodeId>(from.node(), "manager: node"));
    const bool own = manager.node == options.credentials.identity.node;
    manager.address = own && !options.own_address.empty() ? options.own_address : from.address();
    managers.push_back(std::move(manager));
  }
  if (managers == options.managers) return {};
  options.managers = std::move(managers);
  std::erase_if(dial_order, [this](const auto& entry) {
    return std::ranges::count(options.managers, entry.first, &ManagerAddress::address) == 0;
  });
  if (events.on_managers && !stopped) events.on_managers(options.managers);
  return {};
}

void AgentSession::State::mark_established(const LinkPtr& link) {
  link->first.cancel();
  timeouts.of(link->address).answered(link->opening, base::mono_time());
  refused = false;
  current = link;
  for (const auto& [address, other] : attempts) {
    if (other && other != link) other->close({ErrorKind::cancelled, "another manager leads"});
  }
  log("session with the manager at " + link->address + " stands");
  spawn(assignments(link));
  spawn(beats(link));
  spawn(statuses(link));
  spawn(renewals(link));
  if (events.on_connected && !stopped) events.on_connected(true, "");
}

asio::awaitable<void> AgentSession::State::assignments(LinkPtr link) {
  rpc::AssignmentsRequest request;
  request.set_session(link->session);
  while (link->open()) {
    known_topics.offer(request);
    const auto state = std::make_shared<AssignmentState>(known_topics);
    const auto again = std::make_shared<bool>(false);
    RpcClient::OnItem on_item = [this, state, again](const std::string& payload) -> Status {
      rpc::AssignmentsItem item;
      Status applied = fail(ErrorKind::invalid, "a bad assignments message");
      const bool parsed = item.ParseFromString(payload);
      if (parsed) known_topics.note(item);
      if (parsed && events.on_item) {
        if (!stopped) events.on_item(item);
        return {};
      }
      if (parsed) applied = state->apply(item);
      *again = !applied;
      if (!applied) known_topics = {};
      if (!applied || !state->complete()) return applied;
      const auto changes = state->take_network_changes(options.credentials.identity.node);
      if (changes && events.on_networks && !stopped) events.on_networks(*changes);
      if (state->take_tasks_changed() && events.on_assignments && !stopped) {
        AssignmentSet set = state->set();
        set.self = options.credentials.identity.node;
        events.on_assignments(set);
      }
      return applied;
    };
    std::string payload = request.SerializeAsString();
    const Status end = co_await link->client->open_stream(Method::assignments, std::move(payload),
                                                          std::move(on_item));
    if (!end && !*again) {
      link->close(end.error());
      co_return;
    }
    if (!end) log("asking for all assignments again: " + end.error().message);
    if (link->open()) co_await link->reopen.changed_within(kReopenPause);
  }
}

asio::awaitable<void> AgentSession::State::beats(LinkPtr link) {
  while (link->open()) {
    rpc::HeartbeatRequest request;
    request.set_session(link->session);
    const model::NodeTrust now_trusted = trust();
    if (now_trusted != link->told) codec::encode(now_trusted, request.mutable_trust());
    const base::MonoTime sent = base::mono_time();
    std::string payload = request.SerializeAsString();
    const milliseconds deadline = std::max(link->beat, dispatcher::kBeatDeadlineMin);
    const Result<std::string> answer =
        co_await link->client->call(Method::heartbeat, std::move(payload), deadline);
    if (!answer) {
      link->close(answer.error());
      co_return;
    }
    link->told = now_trusted;
    rpc::HeartbeatReply reply;
    if (!reply.ParseFromString(*answer)) {
      link->close(Error{ErrorKind::invalid, "a bad reply to a heartbeat"});
      co_return;
    }
    link->renewed = sent;
    if (plan.take_time({reply.time_ns()})) link->renewal_wake.notify();
    take_timing(*link, reply.heartbeat_ms(), reply.spread_ms());
    const base::MonoTime next = sent + link->beat;
    const base::MonoTime now = base::mono_time();
    if (link->open() && next > now && trust() == link->told)
      co_await link->beat_wake.changed_within(next - now);
  }
}

asio::awaitable<void> AgentSession::State::statuses(LinkPtr link) {
  while (link->open()) {
    if (link->described != options.description) {
      co_await send_description(link);
      continue;
    }
    if (!queue.ready()) {
      co_await link->status_wake.changed_within(std::chrono::hours(1));
      continue;
    }
    rpc::StatusRequest request;
    request.set_session(link->session);
    for (const TaskReport& report : queue.take(kBatchMax)) {
      rpc::TaskStatusUpdate* update = request.add_updates();
      update->set_task(codec::encode_id(report.id));
      codec::encode(report.status, update->mutable_status());
    }
    std::string payload = request.SerializeAsString();
    const Result<std::string> answer =
        co_await link->client->call(Method::status, std::move(payload), status_deadline());
    if (answer) {
      queue.committed();
      continue;
    }
    const ErrorKind kind = answer.error().kind;
    if (kind == ErrorKind::invalid || kind == ErrorKind::too_large) {
      // Drop the refused reports: resending them would fail again, and block all later reports.
      log(fmt::format("a manager refused {} status reports: {}", request.updates_size(),
                      answer.error().message));
      queue.committed();
      continue;
    }
    queue.failed();
    link->close(answer.error());
    if (current) current->status_wake.notify();  // a newer link may have waited for this one
  }
}

// Sends the node's changed description to the leader over the current session. Opening a new
// session for this would make the managers' requests to this node fail in the meantime. If the call
// fails, closes the connection. A leader that refused the description gives its reason when the
// node reconnects.
asio::awaitable<void> AgentSession::State::send_description(LinkPtr link) {
  rpc::StatusRequest request;
  request.set_session(link->session);
  link->described = options.description;
  codec::encode(link->described, request.mutable_description());
  std::string payload = request.SerializeAsString();
  const Result<std::string> answer =
      co_await link->client->call(Method::status, std::move(payload), status_deadline());
  if (!answer) link->close(answer.error());
}

// Connects to a manager that has asked for a tunnel: a byte stream through which the manager calls
// this node's API. Dials only addresses from the known list of managers.
void AgentSession::State::open_tunnel(const rpc::TunnelOrder& order) {
  if (stopped || !events.on_tunnel) return;
  const auto manager = std::ranges::find_if(options.managers, [&](const ManagerAddress& known) {
    return codec::encode_id(known.node) == order.manager();
  });
  const std::optional<model::Role> role = model::parse_role(order.role());
  if (manager == options.managers.end() || !role) {
    return warn("can't open a tunnel: its manager or its role is unknown to this node");
  }
  tunnels->open({order.ticket(), manager->node, manager->address, client_options(),
                 model::Principal{order.principal(), *role}});
}

void AgentSession::State::reconnect(const std::string& why) {
  if (attempts.empty()) next_dial = base::mono_time();
  pause_wake.notify();
  for (const auto& [address, link] : attempts) {
    if (!link) continue;
    link->redial = true;
    link->close(Error{ErrorKind::cancelled, why});
  }
}

void AgentSession::State::stop() {
  if (stopped) return;
  stopped = true;
  tunnels->stop();
  pause_wake.notify();
  for (const auto& [address, link] : attempts) {
    if (link) link->close(Error{ErrorKind::cancelled, "this agent is stopping"});
  }
}

AgentSession::AgentSession(asio::any_io_executor loop, SessionOptions options, SessionEvents events)
    : state_(std::make_shared<State>(std::move(loop), std::move(options), std::move(events))) {}

AgentSession::~AgentSession() {
  state_->stop();
}

void AgentSession::start() {
  SKEP_ASSERT(!state_->started, "a session is started once");
  SKEP_ASSERT(!state_->options.managers.empty(), "a session knows a manager");
  state_->started = true;
  state_->spawn(state_->run());
}

void AgentSession::stop() {
  state_->stop();
}

void AgentSession::report(std::vector<TaskReport> reports) {
  state_->queue.add(std::move(reports));
  if (state_->current) state_->current->status_wake.notify();
}

void AgentSession::describe(model::NodeDescription description) {
  if (description == state_->options.description) return;
  state_->options.description = std::move(description);
  if (state_->current) state_->current->status_wake.notify();
}

void AgentSession::reconnect(const std::string& why) {
  state_->known_topics = {};  // the caller may suspect the node's copies
  state_->reconnect(why);
}

bool AgentSession::connected() const {
  return state_->connected();
}

bool AgentSession::reporting() const {
  return !state_->queue.empty();
}

asio::awaitable<Result<std::string>> AgentSession::call(Method method, std::string payload,
                                                        milliseconds deadline) {
  const State::LinkPtr link = state_->connected() ? state_->current : nullptr;
  if (!link) co_return fail(ErrorKind::unavailable, "this node has no session with a manager");
  co_return co_await link->client->call(method, std::move(payload), deadline);
}

std::string AgentSession::id() const {
  return state_->connected() ? state_->current->session : std::string();
}

}  // namespace skep::agent
