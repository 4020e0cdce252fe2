// The owner of one plain container: it does what users ask, and restarts it by its rule.
//
//   creating -> idle -> starting -> running -> idle | restarting -> starting ...;  any -> removing
//
// An idle container has its files and holds its volumes, but has no process and no network. Each
// start prepares it again, with the steps that tasks use. A user's request makes one attempt, and
// its error is the answer. Work that no user waits for is retried by run().
//
// Changes take turns: each holds the container's lock. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/base/async/name_locks.hpp"

namespace skep::agent {

// What the plain containers of a node share. It outlives them.
struct PlainContext {
  NodeContext& node;
  AgentDb& db;
  async::NameLocks locks;  // by container id
};

// The container as TaskNetworks sees it: a task without a service, whose id is the sandbox's.
StoredTask as_network_user(const StoredPlain& stored);

class PlainContainer final : private ContainerOwner {
 public:
  PlainContainer(PlainContext& context, StoredPlain stored);

  // Follows the process, and does what is due after its exit. Returns once the container is gone.
  asio::awaitable<void> run();

  asio::awaitable<Status> create();
  // Returns false if it was running already.
  asio::awaitable<Result<bool>> start();

  const PlainRecord& record() const { return stored_.record; }

 private:
  Intent intent() const override;
  ImageNeed image_need() const override;
  Result<std::vector<SecretFile>> secret_files() const override;
  Status save_container() override;

  // Every start, a user's or by the rule: reserves the endpoints, prepares, and calls begin_process().
  asio::awaitable<Status> launch();
  // The runtime has created the process by now, and the network is attached. Ports are opened and
  // waiting clients attached here, before the process starts.
  asio::awaitable<Status> begin_process();
  // After each exit or failed start: gives up the process's remains, the network and the ports.
  asio::awaitable<Status> release();

  PlainContext& context_;
  NodeContext& node_;
  StoredPlain stored_;
  ContainerController container_;
};

}  // namespace skep::agent
