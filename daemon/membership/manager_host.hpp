// Owns the Manager object, which runs this node's manager role, and the files of its raft log. If
// no Manager is running, records why.
//
// RoleKeeper, Lifecycle and Recovery decide when to start and close the Manager, and may do so
// while a coroutine is suspended. So check running() again after a co_await. To be sure that it is
// the same Manager, also check that the counter starts() is unchanged.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "daemon/base/async/signal.hpp"
#include "daemon/manager/manager.hpp"
#include "daemon/membership/address_book.hpp"
#include "daemon/membership/keyring.hpp"
#include "daemon/membership/log_health.hpp"
#include "daemon/membership/reconcile_loop.hpp"
#include "daemon/membership/state.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class ManagerHost {
 public:
  ManagerHost(asio::io_context& loop, std::filesystem::path data_dir, State& state,
              const AddressBook& addresses, const Keyring& keyring, ReconcileLoops& loops);

  // Call before start(). `routes` adds RPC methods to each Manager's server. `changed` is called
  // when the list of stored images may have changed, including when the log is opened or removed.
  void set_image_hooks(std::function<void(transport::RpcServer&)> routes,
                       std::function<void()> changed) {
    image_routes_ = std::move(routes);
    images_changed_ = std::move(changed);
  }

  // Subscribes to cluster events. Works before the Manager starts, and survives its restarts.
  uint64_t subscribe(manager::Manager::EventSink sink) {
    sinks_[++last_sink_] = std::move(sink);
    return last_sink_;
  }
  void unsubscribe(uint64_t subscription) { sinks_.erase(subscription); }
  // See Control::cluster_changes().
  async::Signal& cluster_changes() { return cluster_changes_; }

  bool running() const { return manager_ != nullptr; }
  // Requires: running().
  manager::Manager* operator->() const { return manager_.get(); }
  // How many Managers have been started.
  uint64_t starts() const { return starts_; }
  // Succeeds if requests for the cluster can be served. The error tells the user why not.
  Status require() const;
  // The cluster's state. Null if this node is waiting for `swarm unlock`, if it runs no Manager, or
  // if its store doesn't contain the Cluster object yet.
  const store::Store* store() const;
  // Waits until the store has everything that was committed before this call.
  asio::awaitable<Status> fresh();

  // Starts a Manager on the existing raft log. If `founding` is given, creates a new log instead,
  // with that request as its first transaction. If the log can't be read, the error is returned and
  // also recorded in log_health().
  Status start(const pki::NodeCredentials& credentials, manager::Queue::Request founding = nullptr);
  // Like start(), but publishes no events for the entries that it replays.
  Status start_without_events(const pki::NodeCredentials& credentials);
  // If this manager leads, transfers leadership and waits up to `limit` for that to finish.
  asio::awaitable<void> hand_over(std::chrono::milliseconds limit);
  // Destroys the Manager, if there is one. The log stays.
  void close();

  // Closes the Manager, because another manager ran `--force-new-cluster` and so excluded it.
  // `present` is the raft group's new generation.
  void supersede(raft::Generation present);
  // `found` is called after supersede() with the address of a manager of the new group, if one is known.
  void on_successor(std::function<void(const std::string&)> found) {
    on_successor_ = std::move(found);
  }
  bool superseded() const { return superseded_; }
  void clear_superseded() { superseded_ = false; }

  std::string log_path() const { return data_dir_ / "raft.db"; }
  std::string copy_path() const { return data_dir_ / "raft.copy"; }  // state_copy.hpp
  std::string before_upgrade_path() const { return data_dir_ / "raft.before-upgrade"; }
  bool has_log() const { return std::filesystem::exists(log_path()); }
  const LogHealth& log_health() const { return log_health_; }
  // Closes the Manager and replaces its raft log with an empty log for the raft id `member`.
  // Requires: the node is in a cluster (State::member() isn't null).
  Status replace_log(raft::RaftId member, raft::Generation generation);
  // Removes the log, its key and its snapshots; logs a failure. Requires: not running().
  void remove_log();
  // Recovers from a failure of the raft log: closes the Manager, and after a backoff starts a new
  // one, unless the log is damaged. Fails during the backoff or if the start fails; call it again
  // later. Requires: the node is a member and its log has failed.
  Status recover_log();

 private:
  manager::ManagerOptions manager_options(const pki::NodeCredentials& credentials);
  void log_failed(model::NodeId node, const Error& why);

  asio::io_context& loop_;
  std::filesystem::path data_dir_;
  State& state_;
  const AddressBook& addresses_;
  const Keyring& keyring_;
  ReconcileLoops& loops_;
  std::function<void(transport::RpcServer&)> image_routes_;
  std::function<void()> images_changed_ = [] {};
  std::function<void(const std::string&)> on_successor_ = [](const std::string&) {};
  std::map<uint64_t, manager::Manager::EventSink> sinks_;  // by subscription
  uint64_t last_sink_ = 0;
  async::Signal cluster_changes_{loop_.get_executor()};
  LogHealth log_health_;
  model::NodeId node_;  // the node id with which the Manager was started
  uint64_t starts_ = 0;
  bool superseded_ = false;
  bool events_muted_ = false;
  std::jthread freeing_;                       // frees the rows of the last Manager
  std::unique_ptr<manager::Manager> manager_;  // last: its callbacks use the members above
};

}  // namespace skep::membership
