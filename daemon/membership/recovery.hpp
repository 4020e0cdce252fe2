// What a node does when the managers' quorum is lost for good, and against the loss of them all.
//
// Forced: the manager is stopped, its log is changed in one transaction
// (daemon/manager/recovery.hpp), and a manager starts on it again; all of that within one turn of
// the loop, so that nobody finds it half done. The agent, its containers and its session know
// nothing of it: the session finds the port closed and dials again. Should the daemon die at any
// moment, the log says whether it was done.
//
// Restored: a log is made of the archive, and the certificate that makes this node a member is kept
// last, as in an init. Reading and writing archives is a thread's, not the loop's.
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

  // Makes this manager the only voter. Uses only the advertised address of the request.
  asio::awaitable<Result<model::NodeId>> force_new_cluster(manager::InitRequest request);
  // See manager::Control.
  asio::awaitable<Result<storage::NamelessFile>> save_snapshot(
      std::optional<std::string> passphrase);
  asio::awaitable<Result<model::NodeId>> restore_snapshot(manager::RestoreRequest request);

 private:
  Status force_group_of_one(const MembershipFile& addresses);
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
