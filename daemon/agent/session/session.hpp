// This node's session with the managers, maintained for as long as the node is in the cluster.
//
// A single connection to one manager carries a Session stream (the node's row, manager addresses,
// heartbeat interval), an Assignments stream, heartbeats and status reports. If it is lost for any
// reason, the session dials the next manager after a random delay, so that ten thousand nodes don't
// reconnect at once. The delay's upper bound doubles from 100 ms to 1 s, or less with several
// managers. A manager that doesn't answer is waited for, but the next is dialled meanwhile. So a
// leader is found within dispatcher::kSearchMax, whichever minority of the managers is gone. In a
// large cluster all these times are longer (core/dispatcher/timing.hpp), and so they are with slow
// managers (daemon/base/adaptive_timeouts.hpp).
//
// Guarantees: `on_assignments` receives only full states. Deltas are applied here, and a gap
// triggers a new request. A report is resent, across reconnects, until a manager commits it or a
// newer report for the same task replaces it. A report is sent immediately if nothing is in flight;
// otherwise it joins the next batch.
//
// The session also maintains the node's certificate. It renews it well before expiry, or
// immediately when the managers want a different role or root (see core/identity/renewal.hpp), and
// adopts the trusted roots they announce. Existing connections stay open, and new ones use the new
// credentials. Only a role change forces a reconnect, because a manager learns a connection's role
// from the handshake. If a manager denies the session, the certificate has expired, and is renewed
// first.
//
// It doesn't store anything or interpret assignments. Losing the session doesn't affect the tasks.
//
// Everything runs on the loop, including callbacks. They are never invoked from within a call to
// this class, and they may call it.
//
// A node that reaches the followers but not the leader keeps dialling them at its usual pace. A
// node that has just joined doesn't spread out its dials as in a large cluster.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/raft/forced_group.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/transport/call.hpp"
#include "daemon/transport/tunnel.hpp"

namespace skep::rpc {
class AssignmentsItem;
}

namespace skep::agent {

namespace asio = boost::asio;

struct ManagerAddress {
  model::NodeId node;   // none when only the address is known (from a join)
  std::string address;  // host:port
  bool operator==(const ManagerAddress&) const = default;
};

struct SessionOptions {
  pki::NodeCredentials credentials;
  std::vector<ManagerAddress> managers;  // at least one
  // On a manager, the address at which the agent dials its own node. It overrides the advertised
  // address, which may be outdated or behind NAT. Empty: use the advertised address.
  std::string own_address;
  model::Ipv4 source{};  // the address to dial from; none: the route's
  // The last known generation of the managers' raft group. This number grows when the group is
  // replaced by force, as with `--force-new-cluster`. The node rejects managers of an older
  // generation, because they may have come back without knowing that they were replaced.
  raft::Generation generation;
  std::chrono::milliseconds spread{};  // paces the node's dials (core/dispatcher/timing.hpp)
  model::NodeDescription description;
  uint64_t seed = 0;  // for the backoff jitter
  std::chrono::milliseconds pause_min{100};
  std::chrono::milliseconds pause_max{1'000};
  std::chrono::milliseconds connect_timeout{1'500};
  std::function<model::WallTime()> clock = base::wall_now;
  // Optional. Returns the credentials that authenticate the renewal of an expired certificate. By
  // default the expired certificate itself is used.
  std::function<pki::NodeCredentials()> renewal_credentials;
};

struct SessionEvents {
  std::function<void(const AssignmentSet&)> on_assignments;
  std::function<void(const NetworkChanges&)> on_networks;
  // If set, this is called instead of on_assignments and on_networks, with each raw message of the
  // leader's assignment stream. The session then stores nothing from those messages. Used by the
  // lightweight agents of the benchmark in tests/bench/scale.
  std::function<void(const rpc::AssignmentsItem&)> on_item;
  // When a manager wants to call this node's API, the session opens a byte stream (a tunnel) to
  // that manager and passes it to this handler. Without a handler, no tunnel is opened.
  transport::TunnelHandler on_tunnel;
  // Receives the managers' record of this node at the start of each session, and when the node's
  // role or availability changes.
  std::function<void(const model::Node&)> on_node;
  // Receives the cluster's port for metrics, or 0, and the digest of its token, or "". It is called at the
  // start of each session and after any change.
  std::function<void(uint16_t, const std::string&)> on_metrics_port;
  // Receives all orders for the cluster's installed plugins, at the start of each session and after any change.
  std::function<void(std::vector<model::PluginOrder>)> on_plugins;
  // Receives the list of managers when it changes. The callback should persist it.
  std::function<void(const std::vector<ManagerAddress>&)> on_managers;
  // Called when the managers report a higher generation number, which means that their raft group
  // was replaced by force. The callback must fail unless the number is persisted.
  std::function<Status(raft::Generation)> on_generation;
  // Called when the managers change the "spread": the interval over which a large cluster's nodes
  // stagger their reconnects. The callback should persist it, because after a power cut all nodes
  // dial before a manager can tell them.
  std::function<void(std::chrono::milliseconds)> on_spread;
  // Called when a manager rejects this node because it was removed, its description is too large,
  // or its certificate isn't accepted. Not called again until a session has been established. The
  // session keeps retrying.
  std::function<void(const Error&)> on_refused;
  // Called when the certificate or the trusted roots change. Must persist them and pass them to the
  // node's listeners. On error the old credentials stay in use and the change is retried later.
  // The session goes on meanwhile, and makes one such call at a time.
  std::function<asio::awaitable<Status>(pki::NodeCredentials)> certificate_changed;
  // Receives one-sentence warnings about problems that don't end the session.
  transport::Log warn;
  // Called when the session is established (true) or lost (with the reason).
  std::function<void(bool connected, const std::string& why)> on_connected;
  transport::Log log;
};

class AgentSession {
 public:
  AgentSession(asio::any_io_executor loop, SessionOptions options, SessionEvents events);
  ~AgentSession();  // as `stop`; no callback afterwards
  AgentSession(const AgentSession&) = delete;
  AgentSession& operator=(const AgentSession&) = delete;

  void start();
  // Closes the connection and stops. Uncommitted reports are lost when the object is destroyed.
  void stop();

  // Queues the reports without waiting. The latest report for a task wins.
  void report(std::vector<TaskReport> reports);
  // Sends this node's description to the leader if it has changed. Doesn't wait for the reply.
  void describe(model::NodeDescription description);
  // Replaces the session with a new one, in which the leader first sends this node's full state.
  void reconnect(const std::string& why);

  bool connected() const;
  // Whether any task report is still waiting for the leader to confirm that it is committed.
  bool reporting() const;

  // Makes a unary call on the session's connection. Errors: unavailable if not connected.
  asio::awaitable<Result<std::string>> call(transport::Method method, std::string payload,
                                            std::chrono::milliseconds deadline);
  // Sends the leader the full list of endpoints that this node's standalone containers have in
  // overlay networks, replacing the previous list. Returns the list as the leader stored it.
  // Errors: those of call(), and of requests::set_overlay_endpoints().
  asio::awaitable<Result<std::vector<model::OverlayEndpoint>>> set_overlay_endpoints(
      std::vector<model::OverlayEndpoint> overlay_endpoints);
  // Returns once the leader has committed the report, or found it outdated. Errors: those of
  // call().
  asio::awaitable<Status> report_volume(model::VolumeReport report);
  // Announces that the agent will be down for up to keep_ms while its tasks keep running. Call
  // `stop` afterwards.
  asio::awaitable<Status> away(uint32_t keep_ms);
  // Announces that the node is leaving the cluster, which marks it down immediately. Call `stop`
  // afterwards.
  asio::awaitable<Status> leave();

 private:
  class State;
  std::string id() const;  // of the established session; empty if there is none

  std::shared_ptr<State> state_;
};

// Tells the leader that this daemon is stopping while its tasks keep running.
//
// Daemons are often restarted together, so the leader may be restarting too. This waits a few
// seconds for a new session. If there is no leader for that long, the next leader assumes that any
// node may be restarting (docs/internals/failover.md#leases). Runs on the event
// loop. `session` must outlive the call, and may be reassigned during it; if null, nothing is
// announced. Stop the session afterwards. Errors: those of the last AgentSession::away().
asio::awaitable<Status> announce_restart(const std::unique_ptr<AgentSession>& session);

}  // namespace skep::agent
