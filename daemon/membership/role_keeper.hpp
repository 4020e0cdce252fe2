// Starts and stops the Manager as the node is promoted and demoted. Tasks are not affected.
//
// reconcile() compares the node's row and certificate with what is running, and takes the next step
// until they agree. Promotion: the session obtains a manager's certificate, the leader assigns a
// raft id, an empty log is created, and the Manager starts and waits to become a voter. Demotion:
// the group removes the member, the row and then the certificate change, and the Manager stops and
// its log is deleted. The same loop restarts a Manager whose log failed (log_health.hpp),
// and writes a manager's new address into its row.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <optional>

#include "daemon/membership/manager_host.hpp"
#include "daemon/transport/rpc_client.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class RoleKeeper {
 public:
  RoleKeeper(asio::any_io_executor loop, State& state, AddressBook& addresses, Keyring& keyring,
             ManagerHost& manager, ReconcileLoop& reconciler);

  // Starts and stops the Manager to match this node's role, until `reconciler` is stopped.
  asio::awaitable<void> run();

 private:
  // The managers' reply to this node's request to join the raft group.
  struct Admission {
    raft::RaftId member;
    raft::Generation generation;
    std::optional<storage::UnlockKey> unlock_key;
  };

  asio::awaitable<Status> reconcile();
  Status choose_group_address();
  asio::awaitable<Status> announce_address();
  asio::awaitable<Status> join_group();
  Status start_on_new_log(const Admission& admission);
  asio::awaitable<Result<Admission>> ask_to_join(raft::RaftId own);

  asio::any_io_executor loop_;
  State& state_;
  AddressBook& addresses_;
  Keyring& keyring_;
  ManagerHost& manager_;
  ReconcileLoop& reconciler_;
  transport::SharedTimeouts timeouts_;
};

}  // namespace skep::membership
