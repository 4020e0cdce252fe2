// Recovery from a permanent loss of quorum, and snapshots to guard against losing all managers.
//
// `--force-new-cluster` stops the manager, makes it the only member in one raft log transaction
// (daemon/manager/consensus/recovery.hpp) and restarts it. All of this happens in one loop
// iteration, so no intermediate state is visible. The agent and its containers are unaffected, and
// the session simply redials. If the daemon dies at any point, the log determines whether the
// change happened. A corrupt log is first rebuilt from the backup file raft.copy (state_copy.hpp).
//
// Restoring a snapshot creates a raft log from the snapshot's archive file. As in `swarm init`, the
// node's certificate is saved last, as the commit point. Archives are read and written off the
// loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <optional>
#include <string>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/membership/lifecycle.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class Recovery {
 public:
  Recovery(std::string data_dir, State& state, AddressBook& addresses, Keyring& keyring,
           ManagerHost& manager, NodeSession& session, Lifecycle& lifecycle);

  // Makes this manager the only voter. Of the request, only the node's own addresses are used.
  asio::awaitable<Result<model::NodeId>> force_new_cluster(manager::InitRequest request);
  // Save the cluster's state to an archive, and create a cluster from one; see manager::Control.
  asio::awaitable<Result<storage::NamelessFile>> save_snapshot(
      std::optional<std::string> passphrase);
  asio::awaitable<Result<model::NodeId>> restore_snapshot(manager::RestoreRequest request);

 private:
  Status force_group_of_one(const MembershipFile& addresses);
  Status restore_log_from_copy();
  asio::awaitable<Status> wait_for_own_session(std::chrono::seconds limit);
  asio::awaitable<Result<model::NodeId>> restore(manager::RestoreRequest request,
                                                 MembershipFile addresses);

  std::string data_dir_;
  State& state_;
  AddressBook& addresses_;
  Keyring& keyring_;
  ManagerHost& manager_;
  NodeSession& session_;
  Lifecycle& lifecycle_;
  async::BlockingWork archive_work_;  // saving and restoring snapshots
};

}  // namespace skep::membership
