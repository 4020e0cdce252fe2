// Records which sandbox owns which host-mode port, and describes those ports to the balancer.
//
// A host-mode port is published only on the node of its container. The balancer treats it as an
// ordinary service with a local backend (docs/internals/networks.md#sandboxes). A sandbox owns its
// ports from just before its process starts until it exits, healthy or not. It then stays a
// draining backend until its sockets have sent their remaining data, even if a successor owns the
// port by then.
//
// Separately, keep() lists the ports that stay bound for as long as a container is meant to run.
// That isn't ownership: it only stops other processes from taking a port between two owners.
//
// Does no I/O. The port numbers are stored with the task or standalone container.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/ports/reservations.hpp"

namespace skep::agent {

class HostPorts {
 public:
  using List = std::vector<model::PortConfig>;

  // Returns every host port that claim() might allocate for the port configurations in `wanted`.
  static std::set<model::Port> candidates(const List& wanted);

  // Registers a container that is about to call claim() for host-mode ports, so that empty() is
  // false meanwhile. Otherwise the load balancer might be torn down as unused just after one
  // container has released a port, and before the next one gets it.
  void expect(SandboxId sandbox) { sandboxes_.try_emplace(sandbox); }
  // Assigns the host-mode ports `wanted` to the container `sandbox`, whose IP address is `address`.
  // Returns the ports, with a number chosen for each that had none. Idempotent. `listening` are the
  // ports that other processes use, and `published` the ingress ports. Errors, which change
  // nothing: unavailable (another container still owns a port), conflict (a process uses it),
  // exhausted.
  Result<List> claim(SandboxId sandbox, model::Ipv4 address, List wanted,
                     const std::set<model::Port>& listening,
                     const std::set<model::Port>& published);
  // After a restart of skepd, records again the host-mode ports that claim() had assigned to a
  // container.
  void restore(SandboxId sandbox, model::Ipv4 address, List ports);
  // Sets which clients may reach a container's host-mode ports, from its spec. Requires: `sandbox`,
  // which identifies the container, was added by claim() or restore().
  void allow(SandboxId sandbox, const model::TaskSpec& spec) {
    sandboxes_.at(sandbox).allowed_clients = spec.allowed_clients;
    sandboxes_.at(sandbox).heeds_firewall = spec.confined;
  }
  // Call when a container's process has exited. Makes its host-mode ports available to other
  // containers. Returns whether that changed anything.
  bool close(SandboxId sandbox);
  // Forgets a container and the host-mode ports assigned to it. Returns whether the container was
  // known.
  bool remove(SandboxId sandbox) { return sandboxes_.erase(sandbox) > 0; }
  // Sets the host ports that stay bound for a container even while it isn't running, so that no
  // other process takes them. Returns true if they have changed.
  bool keep(SandboxId sandbox, ports::WantedPorts ports);

  bool empty() const { return sandboxes_.empty() && kept_.empty(); }
  bool knows(SandboxId sandbox) const { return sandboxes_.contains(sandbox); }
  List ports_of(SandboxId sandbox) const {
    return knows(sandbox) ? sandboxes_.at(sandbox).ports : List();
  }
  // Returns the SandboxId of the container to which this host-mode port is assigned, ignoring
  // containers that have exited. Unset if there is none.
  SandboxId owner_of(model::Port port) const;
  // All host-mode ports that the balancer serves here, including those of exited containers.
  std::set<model::Port> ports() const;
  // All host-mode ports of this node, each with the address and allowed clients for the socket that
  // reserves it. If a running and an exited container share a port, the running one's settings win.
  ports::WantedPorts to_reserve() const;
  // Returns the host ports of all containers that must stay bound even while their container isn't
  // running. keep() sets them.
  ports::WantedPorts kept() const;
  // Returns a load balancer entry for each host-mode port, which forwards the port to its
  // container. Leaves out the ports in `in_use`, which another process on the node has taken.
  // `node` is this node's IP address.
  std::vector<drivers::LbService> services(model::Ipv4 node,
                                           const std::set<model::Port>& in_use) const;

 private:
  struct Owner {
    model::Ipv4 address;  // on the bridge
    List ports;
    bool closed = false;
    std::vector<std::string> allowed_clients = {};
    bool heeds_firewall = false;
  };

  std::map<SandboxId, Owner> sandboxes_;
  std::map<SandboxId, ports::WantedPorts> kept_;  // none is empty
};

}  // namespace skep::agent
