// Routes what arrives on the node's session with the managers to the rest of the daemon.
//
// Assignments go to the agent, and the node's own row to the State class. Manager addresses, the
// raft group's generation and renewed certificates are saved to disk. The session is open exactly
// while State::member() is set, so its callbacks can rely on that. AgentSession does reconnecting.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>
#include <vector>

#include "core/data/elsewhere.hpp"
#include "core/data/prunes.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/membership/manager_host.hpp"
#include "daemon/membership/task_host.hpp"

namespace skep::membership {

namespace asio = boost::asio;

// Docker's message for a join that has not finished in time.
inline constexpr char kJoinTimeoutMessage[] =
    "Timeout was reached before node joined. The attempt to join the swarm will "
    "continue in the background. Use the \"docker info\" command to see the current "
    "swarm status of your node.";

class NodeSession {
 public:
  NodeSession(asio::any_io_executor loop, State& state, AddressBook& addresses, Keyring& keyring,
              TaskHost& host, ManagerHost& manager, ReconcileLoops& loops);

  // Marks the node as joined, and starts connecting to `managers`, or to the known managers if that
  // is empty. Replaces an open session.
  void start(pki::NodeCredentials credentials, std::vector<agent::ManagerAddress> managers = {});
  // Waits for the first connection. Errors: denied (the cluster rejects the node), deadline.
  asio::awaitable<Status> wait_until_connected(std::chrono::seconds limit);
  // Runs until stop(). When one of the node's interfaces gets another address, as with DHCP,
  // restarts the Manager and the session so that they announce it. Tasks keep running. A worker
  // that was given no address needs none of this: its session breaks, and the leader sees the next
  // session come from the new address.
  asio::awaitable<void> follow_addresses();
  // While this manager is locked, and so has no session, keeps telling `manager` which tasks still
  // run here. If that one leads, it renews this node's lease (docs/internals/access.md#autolock).
  asio::awaitable<void> announce_lock(agent::ManagerAddress manager);
  bool is_open() const { return session_ != nullptr; }
  bool connected() const { return session_ && session_->connected(); }
  // Fails with conflict if the managers refused the address at which this node asked to receive
  // overlay traffic (its data path address), because another node has it.
  Status data_path_granted() const;

  // These methods do nothing without an open session.
  void report(std::vector<agent::TaskReport> reports);
  void update_description();
  void reconnect(const std::string& why);

  // Makes a unary RPC on the session's connection. Errors: unavailable if not connected.
  asio::awaitable<Result<std::string>> call(transport::Method method, std::string payload,
                                            std::chrono::milliseconds deadline);
  // Asks the leader which of these images are used by services. Errors: unavailable if offline.
  asio::awaitable<Result<std::set<std::string>>> wanted_images(std::vector<std::string> keys);
  // Asks the leader which of these volumes a prune must leave. Errors: unavailable if offline.
  asio::awaitable<Result<data::Needs>> needed_volumes(data::Marks volumes);
  asio::awaitable<Result<data::Elsewhere>> find_volume(std::string name);
  // Reports a cluster volume operation's result, and waits until the leader has processed it.
  asio::awaitable<Status> report_volume(model::VolumeReport report);
  // Sends the leader the full list of overlay network endpoints of this node's `docker run`
  // containers, replacing the previous list. Returns the list as the leader has stored it, with the
  // endpoints' addresses.
  asio::awaitable<Result<std::vector<model::OverlayEndpoint>>> set_overlay_endpoints(
      std::vector<model::OverlayEndpoint> overlay_endpoints);

  // Sets the handler for API tunnels, which carry API requests from a manager to this node.
  void serve_tunnels(transport::TunnelHandler handler) { tunnel_handler_ = std::move(handler); }
  // Opens an in-process connection to this node's own Engine API, for the user `principal`. It
  // works without a connection to the leader.
  transport::OwnedTunnel open_own_tunnel(model::Principal principal);

  // Tells the managers that the node leaves the cluster. Best effort.
  asio::awaitable<void> announce_leave();
  // Tells the managers that the machine shuts down, and waits while they move its tasks: at most a
  // minute, and only seconds without a leader.
  asio::awaitable<void> announce_shutdown();
  // Tells the managers that the daemon will be back (best effort), and disconnects. If
  // announce_shutdown() was called, sends the remaining task status reports instead, and lets the
  // node's heartbeat lease expire.
  asio::awaitable<void> stop();
  // Destroys the session at once. None of its callbacks runs afterwards.
  void close() { session_.reset(); }

 private:
  void restart_if_moved();
  model::NodeDescription description() const;
  agent::SessionEvents session_events();
  void managers_changed(std::vector<agent::ManagerAddress> managers);
  void spread_changed(std::chrono::milliseconds spread);
  Status generation_changed(raft::Generation generation);
  asio::awaitable<Status> certificate_changed(pki::NodeCredentials fresh);

  asio::any_io_executor loop_;
  State& state_;
  AddressBook& addresses_;
  Keyring& keyring_;
  TaskHost& host_;
  ManagerHost& manager_;
  ReconcileLoops& loops_;
  async::Signal answered_;  // a manager accepted or rejected the node
  transport::TunnelHandler tunnel_handler_;
  uint64_t starts_ = 0;  // counts the calls of start()
  bool stopped_ = false;
  bool shutting_down_ = false;
  std::unique_ptr<agent::AgentSession> session_;
};

}  // namespace skep::membership
