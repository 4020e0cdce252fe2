// Opens and closes the host-mode ports of this node's sandboxes.
//
// host_ports.hpp records who has which port, and the ingress network serves them. A node outside a
// cluster has no such network, so this class makes one up while a standalone container has ports.
// Only open() waits for the balancer. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/networks/cluster/cluster_networks.hpp"
#include "daemon/agent/networks/container/sandbox.hpp"

namespace skep::agent {

class SandboxPorts {
 public:
  // The references must outlive this object. `locks` has the lock of each sandbox.
  SandboxPorts(ClusterNetworks& cluster, const std::map<SandboxId, SandboxState>& sandboxes,
               async::NameLocks& locks)
      : cluster_(cluster), sandboxes_(sandboxes), locks_(locks) {}

  // Makes the ports lead to an attached sandbox, and returns them with their numbers. Errors: those
  // of HostPorts::claim(); conflict if a port or a range is taken; unavailable, with the reason.
  asio::awaitable<Result<HostPorts::List>> open(SandboxId id, PortRanges ranges = PortRanges());
  // Has sockets reserve the ports whose numbers the spec gives, until free(). The sandbox need not
  // be reserved.
  void keep(const Sandbox& sandbox);
  void free(SandboxId id);
  // These four call the HostPorts methods of the same names, and notify the ingress network.
  void expect(SandboxId id);
  void restore(const StoredSandbox& stored);
  void close(SandboxId id);
  void remove(SandboxId id);

  // Sets `ports_in_use` and `standalone_ports`.
  void describe(model::NodeDescription& node) const;
  // Outside a cluster: stands in for the managers' feed. Call it when lone_network() may have
  // changed.
  void serve_alone();
  // The ingress network that this node needs outside a cluster; unset if it needs none.
  model::NetworkId lone_network() const;

 private:
  // Refuses ports that are taken. Only a task waits, and only for the port of another task.
  asio::awaitable<Status> check_ports(SandboxId id, ports::Taken taken);
  // Gives each of `ports` that has a range the first number of it that is free.
  Status choose_in_ranges(const PortRanges& ranges, std::set<model::Port> listening,
                          HostPorts::List& ports);
  void changed(SandboxId id);

  ClusterNetworks& cluster_;
  HostPorts& table_ = cluster_.host_ports();
  const std::map<SandboxId, SandboxState>& sandboxes_;
  async::NameLocks& locks_;
  std::set<SandboxId> standalone_keepers_;  // the standalone containers that keep ports
};

}  // namespace skep::agent
