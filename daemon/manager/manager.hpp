// One manager: the queue behind it, the port in front of it.
//
// Every manager applies what the group commits, answers reads from it once they are fresh, signs
// certificates, and passes writes on to the leader. The leader alone holds the nodes' sessions and
// leases and decides who is of the group (Members); any other manager sends a node there.
//
// This class owns and connects the components that do the work; none of them refers back to it:
//   Queue, Peers, Members  the replicated store, and the raft group under it
//   Roster                 which nodes are managers, and which one leads
//   LeaderClient           writes and fresh reads, across elections
//   CertificateAuthority   certificates for joining and renewing nodes
//   Dispatcher             the nodes' sessions; its FailureDetector declares nodes down
//   NodeLimits             how often each node may call those two
//   NetworkChecker         `skep net check`
//   GroupHandlers          calls from other managers
//
// All on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/manager/node_limits.hpp"
#include "daemon/manager/queue.hpp"
#include "daemon/manager/writes.hpp"
#include "daemon/transport/rpc_server.hpp"

namespace skep::manager {

class CertificateAuthority;
class Dispatcher;
class GroupHandlers;
class LeaderClient;
class Members;
class NetworkChecker;
class Peers;
class Roster;

struct ManagerOptions {
  std::string log_path;  // raft.db
  transport::NodeCredentials credentials;
  std::string listen_address;     // host:port
  std::string advertise_address;  // host:port, as other nodes reach it
  std::string own_address;        // host:port, as this node's own agent reaches it
  // Whichever fits opens a locked log; the last one seals a new one. None there: it is not sealed.
  std::vector<std::optional<storage::UnlockKey>> unlock_keys = {std::nullopt};
  // Called on the loop when the cluster's unlock key may be another one; must not end the Manager.
  std::function<void()> lock_changed;
  // The log can't be written any more: this manager has stepped down and acknowledges nothing. Is
  // to be closed, and its log to be read again, unless it is `unimplemented`: then a newer program
  // wrote it. Told once, in a turn of the loop of its own.
  std::function<void(const Error&)> log_failed;
  // The group was begun anew without this manager: it is of no use any more. At most once; called
  // from the loop, and may destroy the manager.
  std::function<void(raft::Generation)> outlived;
};

// A log that was read from the disk and found whole.
struct OpenLog {
  std::unique_ptr<storage::LogStore> store;
  storage::Loaded loaded;
};

// Tries each key on a log that is locked; one that is not is left as it is. Errors: denied, if
// there were keys and none of them fits. Without a key a locked log stays locked.
Status open_lock(storage::LogStore& log,
                 const std::vector<std::optional<storage::UnlockKey>>& keys);

class Manager {
 public:
  using EventSink = std::function<void(const Control::ClusterEvent&)>;

  // Makes the log of a new cluster. Nothing may be there yet.
  static Status found(const ManagerOptions& options);
  // Makes the empty log of a node that is taken into the group under this raft id.
  static Status prepare(const ManagerOptions& options, raft::RaftId member,
                        raft::Generation generation);

  // Reads the log and checks all of it. Errors: internal (damaged, or none there: no second try
  // mends it), unimplemented (of another format), unavailable or exhausted (the disk), conflict (it
  // is in use).
  static Result<OpenLog> open_log(const ManagerOptions& options);
  // Takes the log up, listens. `founding` is the first transaction of a new cluster, proposed as
  // soon as this manager leads and the log is empty. Errors: internal or unimplemented (the log: as
  // above), precondition or invalid (the port).
  static Result<std::unique_ptr<Manager>> start(asio::io_context& loop, ManagerOptions options,
                                                OpenLog log, Queue::Request founding,
                                                EventSink events);
  ~Manager();
  Manager(const Manager&) = delete;
  Manager& operator=(const Manager&) = delete;

  Queue& queue() { return *queue_; }
  // Resolves when this manager leads and the cluster object exists, or with why not.
  asio::awaitable<Status> ready();

  // Does it here or has it done by the leader, and keeps at it through elections. The text is what
  // perform() says. Errors: the write's own; unavailable: there was no leader in time;
  // unknown_outcome: it may have been done.
  asio::awaitable<Result<std::string>> write(Write write);
  // Resolves when the store is as fresh as the moment of asking. Errors: unavailable.
  asio::awaitable<Status> fresh();
  // A report for each of these nodes, also for those that don't answer, within 15 s. Errors:
  // unavailable when the leader can't be asked.
  asio::awaitable<Result<netcheck::Reports>> check_networks(netcheck::NodeChoice nodes);
  // The leader's node; none: nobody is known.
  model::NodeId leader() const;
  // This manager's raft id, and whether its vote counts.
  raft::RaftId member() const { return queue_->member().raft().self(); }
  bool votes() const;
  // True while the group has this manager in it, as a learner if need be.
  bool in_group() const { return queue_->member().raft().configuration().contains(member()); }
  // True while this is the group's only voter: nobody else need be asked for anything.
  bool alone() const;
  // What is the matter with the disk of the log while it does not fail: it is nearly full, or has
  // not answered for some time. Empty: nothing.
  std::string disk_complaint() const { return queue_->member().disk_complaint(); }
  raft::Generation generation() const { return queue_->member().identity().generation; }
  // Asks whoever is best fit to lead; nothing if this manager does not.
  void hand_over() { queue_->member().transfer(raft::RaftId{}); }
  // For connections from now on, at the port and in the answers; those that stand go on.
  Status set_credentials(transport::NodeCredentials credentials);
  // What the next start needs, durable when it resolves. Nothing happens if that is so already.
  asio::awaitable<Status> set_unlock_key(std::optional<storage::UnlockKey> key);
  // True when the node's session stands.
  bool has_session(model::NodeId node) const;
  // Stops listening, ends all sessions, answers all waiting.
  void stop();

 private:
  Manager(asio::io_context& loop, ManagerOptions options, EventSink events);

  void build_components(asio::io_context& loop);
  void note_members();
  void note_generation(raft::Generation seen);
  void on_following();
  void on_applied(const store::Applied& applied);
  void on_leading();

  ManagerOptions options_;
  EventSink events_;
  base::RandomIds ids_;
  NodeLimits limits_;
  // In this order: each needs the ones before it.
  std::unique_ptr<Peers> peers_;
  std::unique_ptr<Queue> queue_;
  std::unique_ptr<Roster> roster_;
  std::unique_ptr<Members> members_;
  std::unique_ptr<LeaderClient> leader_;
  std::unique_ptr<CertificateAuthority> authority_;
  std::unique_ptr<Dispatcher> dispatcher_;
  std::unique_ptr<NetworkChecker> checker_;
  std::unique_ptr<GroupHandlers> group_;
  Queue::Request founding_;
  std::unique_ptr<transport::RpcServer> server_;
  async::Signal readiness_;  // wakes ready()
  std::optional<Error> trouble_;
  // Calls outlive the server that took them by a turn of the loop: they look at this after each
  // wait, and before they begin.
  std::shared_ptr<int> alive_ = std::make_shared<int>();
};

}  // namespace skep::manager
