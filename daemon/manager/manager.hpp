// A manager: the RPC server and the write queue behind it.
//
// Every manager applies committed entries, serves reads once its store is up to date, signs
// certificates and forwards writes to the leader. Only the leader holds node sessions and leases
// and manages group membership (Members). Other managers redirect nodes to it.
//
// This class owns and connects the components that do the work; none of them refers back to it:
//   Queue, Peers, Members  the replicated store, and the raft group under it
//   Roster                 which nodes are managers, and which one leads
//   LeaderClient           writes and fresh reads, across elections
//   CertificateAuthority   certificates for joining and renewing nodes
//   Dispatcher             the nodes' sessions; its FailureDetector declares nodes down
//   NodeLimits             how often each node may call those two
//   Tunnels                connections to the nodes' Engine APIs
//   GroupHandlers          calls from other managers
//   ManagerWork            what the features run on a manager
//
// Everything runs on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/features.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/manager/dispatch/node_limits.hpp"
#include "daemon/manager/writes/queue.hpp"
#include "daemon/manager/writes/writes.hpp"
#include "daemon/transport/rpc_server.hpp"

namespace skep::manager {

class CertificateAuthority;
class Dispatcher;
class GroupHandlers;
class LeaderClient;
class Members;
class Peers;
class Roster;
class Tunnels;

struct ManagerOptions {
  std::string log_path;  // raft.db
  pki::NodeCredentials credentials;
  std::string listen_address;     // host:port
  std::string advertise_address;  // host:port, as other nodes reach it
  std::string own_address;        // host:port, as this node's own agent reaches it
  // The keys to try on a locked raft log. A new log is locked with the last key, or left unlocked
  // if that is nullopt.
  std::vector<std::optional<storage::UnlockKey>> unlock_keys = {std::nullopt};
  // Called on the loop when the cluster's unlock key may have changed. Must not destroy the
  // Manager.
  std::function<void()> lock_changed;
  // Called on the loop when the stored images may have changed. Must not destroy the Manager.
  std::function<void()> images_changed;
  // Called on the loop for Control::cluster_changes(). Must not destroy the Manager.
  std::function<void()> cluster_changed = [] {};
  // Registers additional RPC methods. Their handlers may run after the Manager is destroyed.
  std::function<void(transport::RpcServer&)> more_routes;
  // Called once, in its own loop iteration, when the raft log becomes unwritable. The manager has
  // stepped down and acknowledges nothing. Stop it and reload the log, unless the error is
  // `unimplemented`, which means that a newer version of skepd wrote the log.
  std::function<void(const Error&)> log_failed;
  // Called when the group was recreated without this manager, which is now obsolete. Runs on the
  // loop at most once, and may destroy the manager. It gets the address of a new manager.
  std::function<void(raft::Generation, const std::string&)> on_superseded;
};

// A log that was read from disk and verified.
struct OpenLog {
  std::unique_ptr<storage::LogStore> store;
  storage::Loaded loaded;
};

// Unlocks the raft log, if it is locked, with the first of `keys` that fits. Errors: denied if keys
// were given and none fits. Without keys the call succeeds, and the log stays locked.
Status open_lock(storage::LogStore& log,
                 const std::vector<std::optional<storage::UnlockKey>>& keys);

class Manager {
 public:
  using EventSink = std::function<void(const Control::ClusterEvent&)>;

  // Creates a new cluster's log, which must not exist yet.
  static Status create_group(const ManagerOptions& options);
  // Creates an empty log for a node that joins the group with this raft id.
  static Status prepare(const ManagerOptions& options, raft::RaftId member,
                        raft::Generation generation);

  // Reads and verifies the whole log. Errors: internal (corrupt or missing; retrying won't help),
  // unimplemented (different format), unavailable or exhausted (the disk), conflict (in use).
  static Result<OpenLog> open_log(const ManagerOptions& options);
  // Starts a manager from its raft log, and listens for nodes. `founding` is a new cluster's first
  // transaction, proposed as soon as this manager leads with an empty log. Errors: internal
  // (corrupt log), unimplemented (unknown log format), precondition or invalid (can't listen on the
  // port).
  static Result<std::unique_ptr<Manager>> start(asio::io_context& loop, ManagerOptions options,
                                                OpenLog log, Queue::Request founding,
                                                EventSink events);
  ~Manager();
  Manager(const Manager&) = delete;
  Manager& operator=(const Manager&) = delete;

  Queue& queue() { return *queue_; }
  const Roster& roster() const { return *roster_; }
  // Waits until this manager leads and the cluster object exists, or fails with the reason.
  asio::awaitable<Status> ready();

  // Performs the write or forwards it to the leader, retrying across elections. Returns perform()'s
  // result. Errors: the write's own; unavailable if there was no leader in time; unknown_outcome if
  // it may have been applied.
  asio::awaitable<Result<std::string>> write(Write write);
  // Waits until the store has everything committed before the call. Errors: unavailable.
  asio::awaitable<Status> fresh();
  // Opens a connection to the Engine API of `node`. Errors: as for Control::open_tunnel().
  asio::awaitable<Result<transport::OwnedTunnel>> open_tunnel(model::NodeId node,
                                                              model::Principal principal);
  // The leader's node id, or none if unknown.
  model::NodeId leader() const;
  // This manager's raft id, and whether its vote counts.
  raft::RaftId member() const { return queue_->member().raft().self(); }
  bool votes() const;
  // Whether this manager is in the group, as a voter or a learner.
  bool in_group() const { return queue_->member().raft().configuration().contains(member()); }
  // Whether this is the group's only voter, so that it needs no other manager.
  bool alone() const;
  // A warning that the log's disk, though not failed, is nearly full or unresponsive. Empty if it
  // is healthy.
  std::string disk_warning() const { return queue_->member().disk_warning(); }
  raft::Generation generation() const { return queue_->member().identity().generation; }
  // Transfers leadership to the best candidate. Does nothing on a non-leader.
  void hand_over() { queue_->member().transfer(raft::RaftId{}); }
  // Updates the manager's TLS credentials after the node's certificate or root CAs have changed.
  Status set_credentials(pki::NodeCredentials credentials);
  // The TLS credentials that this manager presents: an authority certificate, which proves that it
  // has the cluster's root key, or the ordinary node certificate until it has that key.
  const pki::NodeCredentials& credentials() const { return shown_; }
  // Sets the key that unlocks the raft log at the next start. Durable on return; idempotent.
  asio::awaitable<Status> set_unlock_key(std::optional<storage::UnlockKey> key);
  // Whether the node has an established session.
  bool has_session(model::NodeId node) const;
  ManagerMetrics metrics() const;
  // Stops listening, ends all sessions and answers all waiting callers.
  void stop();

 private:
  Manager(asio::io_context& loop, ManagerOptions options, EventSink events);

  void build_components(asio::io_context& loop);
  void note_members();
  void note_root();
  Status choose_credentials();
  void note_generation(raft::Generation seen, const std::string& address);
  void on_following();
  void on_applied(const store::Applied& applied);
  void on_leading();

  ManagerOptions options_;
  pki::NodeCredentials shown_ = options_.credentials;
  std::string signing_root_;  // the store's root when shown_ was chosen
  EventSink events_;
  base::RandomIds ids_;
  NodeLimits limits_;
  // Order matters: each depends on the ones before it.
  std::unique_ptr<Peers> peers_;
  std::unique_ptr<Queue> queue_;
  std::unique_ptr<Roster> roster_;
  std::unique_ptr<Members> members_;
  std::unique_ptr<LeaderClient> leader_;
  std::unique_ptr<Dispatcher> dispatcher_;
  std::unique_ptr<CertificateAuthority> authority_;
  std::unique_ptr<Tunnels> tunnels_;
  std::unique_ptr<GroupHandlers> group_;
  std::vector<std::unique_ptr<ManagerWork>> features_;
  Queue::Request founding_;
  std::unique_ptr<transport::RpcServer> server_;
  async::Signal readiness_;  // wakes ready()
  std::optional<Error> error_;
  // Expires when the manager stops. RPC handlers can outlive the server by one loop iteration, so
  // they check it on entry and after each wait.
  std::shared_ptr<int> alive_ = std::make_shared<int>();
};

}  // namespace skep::manager
