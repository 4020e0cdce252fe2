// The daemon's top-level object, whether or not the machine is in a cluster. Node only assembles
// this folder's classes, and starts and stops them in order. Each uses only those above it:
//
//  State          whether the node is in no cluster, waits for its unlock key, or has joined
//  AddressBook    its own and the managers' addresses (membership.json)
//  Keyring        its TLS credentials (pki/) and the unlock keys
//  TaskHost       the drivers and the agent
//  ManagerHost    the Manager and its raft log
//  NodeSession    the session with the managers
//  StoredImages   a manager's copies of stored images
//  ImagePull      pulls stored images into this node's runtime
//  RoleKeeper     promotion and demotion
//  StateCopy      raft.copy, a recent copy of the cluster's state
//  Lifecycle      init, join, leave, restart
//  SwarmLock      unlock, and changes of the unlock key
//  Recovery       force new cluster; save and restore snapshots
//  NodeControl    the interface that the API calls
//
// Everything runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <string>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/config.hpp"
#include "daemon/drivers/driver_set.hpp"
#include "daemon/membership/image_pull.hpp"
#include "daemon/membership/node_control.hpp"
#include "daemon/membership/role_keeper.hpp"
#include "daemon/membership/state_copy.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class Node {
 public:
  Node(asio::io_context& loop, base::Config config);
  // Requires: the event loop has stopped, or start() failed.
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Loads the drivers, starts the agent and resumes the membership stored on disk. Errors: anything
  // that makes the daemon unusable (no runtime driver, a corrupt database).
  asio::awaitable<Status> start();
  // For the machine's shutdown: lets the tasks move, and stops all containers. Call stop() next.
  asio::awaitable<void> shut_down();
  // Stops everything except the containers, and tells the managers that this node will be back.
  asio::awaitable<void> stop();

  // These accessors may be called only after start() has succeeded.
  agent::NodeResources resources() { return host_.agent().resources(); }
  drivers::DriverSet& driver_set() { return host_.driver_set(); }
  const std::string& hostname() const { return host_.hostname(); }
  manager::Control& control() { return control_; }

 private:
  TaskHost::Events host_events();

  base::Config config_;
  // These coroutines are never cancelled: work in progress when stop() begins may continue.
  async::CoroutineGroup background_;
  ReconcileLoops loops_;
  State state_;
  async::DiskQueue disk_;  // for membership.json, pki/ and raft.copy
  AddressBook addresses_;
  Keyring keyring_;
  TaskHost host_;
  ManagerHost manager_;
  NodeSession session_;
  StoredImages stored_images_;
  ImagePull image_pull_;
  RoleKeeper role_keeper_;
  StateCopy state_copy_;
  Lifecycle lifecycle_;
  SwarmLock lock_;
  Recovery recovery_;
  NodeControl control_;
};

}  // namespace skep::membership
