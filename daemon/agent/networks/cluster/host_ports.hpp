// The host-mode ports of this node's sandboxes: which sandbox has which number, and what the
// balancer gets.
//
// A host-mode port is a published port that only this node serves, with a backend on this node. So
// the balancer needs no call of its own for it (docs/decisions/0041). A sandbox has its ports from
// just before its process starts until that has exited, healthy or not. It then stays a draining
// backend until its sockets have sent what it wrote, while a successor may have the port already.
//
// Apart from that, a sandbox keeps its ports' sockets for as long as it is meant to run. That gives
// it no claim to the ports: it only shuts out the node's processes while no sandbox has them.
//
// Does no I/O. The numbers are stored by the sandbox's owner.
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

  // The ports that claim() might give for `wanted`.
  static std::set<model::Port> candidates(const List& wanted);

  // The sandbox will claim ports. That keeps the balancer ready while they pass from one sandbox to
  // the next.
  void expect(SandboxId sandbox) { sandboxes_.try_emplace(sandbox); }
  // Gives the ports to the sandbox at `address`, and returns them with their numbers; the same ones
  // if it has them already. `listening` are the ports of the node's processes, and `published` the
  // ingress ports. Errors change nothing: unavailable (another sandbox still has a port), conflict
  // (a process has it), exhausted.
  Result<List> claim(SandboxId sandbox, model::Ipv4 address, List wanted,
                     const std::set<model::Port>& listening,
                     const std::set<model::Port>& published);
  // Records what claim() returned before skepd restarted.
  void restore(SandboxId sandbox, model::Ipv4 address, List ports);
  // Limits the clients of a known sandbox's ports (model::TaskSpec::allowed_clients).
  void allow(SandboxId sandbox, std::vector<std::string> clients) {
    sandboxes_.at(sandbox).allowed_clients = std::move(clients);
  }
  // The sandbox's process has exited, so its ports are free. Returns whether that changed anything.
  bool close(SandboxId sandbox);
  // Forgets the sandbox. Returns whether it was known.
  bool remove(SandboxId sandbox) { return sandboxes_.erase(sandbox) > 0; }
  // Replaces the ports that the sandbox keeps. Returns whether that changed anything.
  bool keep(SandboxId sandbox, ports::WantedPorts ports);

  bool empty() const { return sandboxes_.empty() && kept_.empty(); }
  bool knows(SandboxId sandbox) const { return sandboxes_.contains(sandbox); }
  List ports_of(SandboxId sandbox) const {
    return knows(sandbox) ? sandboxes_.at(sandbox).ports : List();
  }
  // The sandbox that has this port and isn't closed; unset if there is none.
  SandboxId owner_of(model::Port port) const;
  // All host-mode ports that the balancer serves here, also for closed sandboxes.
  std::set<model::Port> ports() const;
  // Like ports(), with the address and the allowed clients for each port's socket. If an open and a
  // closed sandbox share a port, the open sandbox's settings win.
  ports::WantedPorts to_reserve() const;
  // The ports that any sandbox keeps.
  ports::WantedPorts kept() const;
  // One service for each port that isn't `in_use` by a process. `node` is this node's address.
  std::vector<drivers::LbService> services(model::Ipv4 node,
                                           const std::set<model::Port>& in_use) const;

 private:
  struct Owner {
    model::Ipv4 address;  // on the bridge
    List ports;
    bool closed = false;
    std::vector<std::string> allowed_clients = {};
  };

  std::map<SandboxId, Owner> sandboxes_;
  std::map<SandboxId, ports::WantedPorts> kept_;  // none is empty
};

}  // namespace skep::agent
