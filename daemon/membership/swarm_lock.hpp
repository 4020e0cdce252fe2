// The swarm's lock on this node: waiting for the unlock key, and following it when it changes.
//
// Two files of a manager are sealed: the data keys of its raft log (raft.key) and its TLS key
// (pki/node.pem). They can't change in one step, so raft.key decides and node.pem gives way:
// whatever raft.key needs, be it nothing, opens node.pem too, at every moment. For a change
// node.pem is first sealed with the old key and with the new one, then raft.key changes, then
// node.pem is sealed with the new one alone. A crash anywhere leaves a manager that one key
// unlocks.
//
// The key that counts is the cluster's row. Each manager follows it by itself and again after each
// start, so a manager that was away when the key changed opens with its old one once more.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <string>

#include "daemon/membership/lifecycle.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class SwarmLock {
 public:
  SwarmLock(State& state, Keyring& keyring, ManagerHost& manager, Lifecycle& lifecycle,
            ReconcileLoops& loops);

  // See manager::Control. If the manager can't start, the node stays locked.
  asio::awaitable<Status> unlock(std::string text);
  // Keeps the disk sealed with the cluster's key until the lock's ReconcileLoop is stopped.
  asio::awaitable<void> run();
  // Waits until the disk has followed a key change. Logs a warning if that takes too long.
  asio::awaitable<void> wait_until_in_sync();

 private:
  asio::awaitable<Status> reconcile();
  Result<LockKey> wanted_key() const;
  bool in_sync() const;
  asio::awaitable<Status> change_key(LockKey wanted);

  State& state_;
  Keyring& keyring_;
  ManagerHost& manager_;
  Lifecycle& lifecycle_;
  ReconcileLoops& loops_;
  // ManagerHost::starts() when the key was last applied; it is applied again after each start.
  uint64_t synced_start_ = 0;
};

}  // namespace skep::membership
