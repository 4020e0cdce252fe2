// Plays what daemon/api/skep/volume_runner.cpp and volume_orders.cpp do, on the disks of Machines: the leader
// that carries out operations, and the nodes that obey it. The decisions are those of core/data/.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <list>

#include "core/data/operations.hpp"
#include "tests/sim/data/machines.hpp"

namespace skep::sim {

class Operations {
 public:
  explicit Operations(Machines& machines) : machines_(machines) {}

  // As `skep volume move`, `convert` or `rm`, whose client dies at once.
  Result<model::OperationId> begin(const model::Operation& wish);
  Status call_off(model::OperationId id);
  // Carries out one action of each operation. Returns false if none has work or waits for its tasks.
  bool step();
  // Begins the operation, and carries it out to its end.
  Status run(const model::Operation& wish);
  // The leader is replaced. The next one repeats each step, and the old one's actions stall until resume().
  void abandon();
  // The actions that were delayed arrive.
  void resume();

  // Called when an operation has taken effect.
  std::function<void(const model::Operation&)> on_commit = [](const model::Operation&) {};
  // A machine that has joined again has shown the data of its former node.
  std::function<void(const Place&, model::NodeId)> on_found = [](const Place&, model::NodeId) {};

 private:
  // One step of one operation.
  struct Run {
    model::Operation operation;
    std::vector<data::Action> actions;
    size_t done = 0;
    Status status{};
  };
  // An action on its way to a node. That of a copy has the files that its sender has read.
  struct Request {
    data::Action action;
    Tokens files{};
    bool can_send = false;
    model::Labels labels{};
  };

  Result<model::OperationId> write(const model::OperationChange& change);
  bool is_current(const Run& run) const;
  // Returns whether the step has ended.
  bool advance(Run& run);
  void finish(Run& run);
  Result<Request> request_for(const data::Action& action);
  Status attempt(const data::Action& action);
  Status obey(const Request& request, Fault fault);
  Status receive(const Request& request, Fault fault);

  Machines& machines_;
  std::list<Run> running_;
  std::vector<Request> late_;
};

}  // namespace skep::sim
