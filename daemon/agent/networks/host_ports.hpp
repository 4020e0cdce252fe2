// The host-mode ports of this node's tasks: which task has which number, and what the balancer gets.
//
// A host-mode port is a published port that only this node serves, with a backend on this node. So
// the balancer needs no call of its own for it (docs/decisions/0041). A task has its ports from just
// before its process starts until that has exited, healthy or not. It then stays a draining backend
// until its sockets have sent what it wrote, while a successor may have the port already.
//
// Apart from that, a task keeps its ports' sockets for as long as it is meant to run. That gives it
// no claim to the ports: it only shuts out the node's processes while no task has them.
//
// Does no I/O. The numbers are stored in the task's status.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/ports/reservations.hpp"

namespace skep::agent {

class HostPorts {
 public:
  using List = std::vector<model::PortConfig>;

  // The ports that claim() might give for `wanted`.
  static std::set<model::Port> candidates(const List& wanted);

  // The task will claim ports. That keeps the balancer ready while they pass from one task to the next.
  void expect(model::TaskId task) { tasks_.try_emplace(task); }
  // Gives the ports to the task at `address`, and returns them with their numbers; the same ones if
  // it has them already. Processes of the node hold `listening`, and ingress ports have `published`.
  // Errors change nothing: unavailable (another task still has a port), conflict (a process has it),
  // exhausted.
  Result<List> claim(model::TaskId task, model::Ipv4 address, List wanted,
                     const std::set<model::Port>& listening,
                     const std::set<model::Port>& published);
  // Records what claim() returned before skepd restarted.
  void restore(model::TaskId task, model::Ipv4 address, List ports);
  // Limits the clients of a known task's ports (model::TaskSpec::allowed_clients).
  void allow(model::TaskId task, std::vector<std::string> clients) {
    tasks_.at(task).allowed_clients = std::move(clients);
  }
  // The task's process has exited, so its ports are free. Returns whether that changed anything.
  bool close(model::TaskId task);
  // Forgets the task. Returns whether it was known.
  bool remove(model::TaskId task) { return tasks_.erase(task) > 0; }
  // Replaces the ports that the task keeps. Returns whether that changed anything.
  bool keep(model::TaskId task, ports::WantedPorts ports);

  bool empty() const { return tasks_.empty() && kept_.empty(); }
  bool knows(model::TaskId task) const { return tasks_.contains(task); }
  List ports_of(model::TaskId task) const { return knows(task) ? tasks_.at(task).ports : List(); }
  // None if no open task has it.
  model::TaskId holder_of(model::Port port) const;
  // All that the balancer serves here, also for closed tasks.
  std::set<model::Port> ports() const;
  // The same, with what their sockets need. An open task's settings come first.
  ports::WantedPorts to_reserve() const;
  // The ports that any task keeps.
  ports::WantedPorts kept() const;
  // One service for each port that isn't `in_use` by a process. `node` is this node's address.
  std::vector<drivers::BalancedService> services(model::Ipv4 node,
                                                 const std::set<model::Port>& in_use) const;

 private:
  struct Holder {
    model::Ipv4 address;  // on the bridge
    List ports;
    bool closed = false;
    std::vector<std::string> allowed_clients = {};
  };

  std::map<model::TaskId, Holder> tasks_;
  std::map<model::TaskId, ports::WantedPorts> kept_;  // none is empty
};

}  // namespace skep::agent
