// Opens and closes containers' host-mode ports, which are published on this node only.
//
// HostPorts records which sandbox owns each port, and the ingress network carries the traffic. A
// node outside a cluster has no ingress network, so this class creates a local one while a
// standalone container has ports. Only open() waits for the balancer. Runs on the event loop.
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

  // Publishes an attached sandbox's ports, and returns them with their final numbers. Errors: those
  // of HostPorts::claim(); conflict if a port or a range is taken; unavailable, with the reason.
  asio::awaitable<Result<HostPorts::List>> open(SandboxId id, PortRanges ranges = PortRanges());
  // Keeps the spec's fixed port numbers bound until free(), so that no other process takes them.
  // May be called before Sandboxes::reserve().
  void keep(const Sandbox& sandbox);
  void free(SandboxId id);
  // These four call the HostPorts methods of the same names, and notify the ingress network.
  void expect(SandboxId id);
  void restore(const StoredSandbox& stored);
  void close(SandboxId id);
  void remove(SandboxId id);

  // Sets `ports_in_use` and `standalone_ports`.
  void describe(model::NodeDescription& node) const;
  // Outside a cluster, creates or removes a local ingress network by faking an update from the
  // managers. Call it when lone_network() may have changed.
  void serve_alone();
  // The ingress network that this node needs outside a cluster; unset if it needs none.
  model::NetworkId lone_network() const;

 private:
  // Fails if one of the sandbox's ports is taken, unless a task can wait for another task's port.
  asio::awaitable<Status> check_ports(SandboxId id, ports::Taken taken);
  // For each of `ports` that was given as a range (`-p 8000-8010:80`), picks the first free number.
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
