// Plays what features/standby/daemon does, on the disks of Machines: the managers that run jobs, and the
// nodes that obey them. The decisions are those of the real rules.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <list>

#include "features/standby/rules/jobs.hpp"
#include "tests/sim/data/machines.hpp"

namespace skep::sim {

class Standbys {
 public:
  explicit Standbys(Machines& machines) : machines_(machines) {}

  // Begins the jobs that are due, and carries out one action of each running job. Returns false if there
  // was nothing to do.
  bool step();
  // The leader is replaced. Its jobs stall until resume().
  void abandon() { stalled_.splice(stalled_.end(), running_); }
  // The stalled jobs go on, and the orders that were delayed arrive.
  void resume();

  // As `skep standby switch`, which doesn't wait here.
  Status wish(const standby::Set& set, model::NodeId to);
  // Begins a promotion, which step() carries out.
  Status promote(const standby::Set& set);

  // Chooses after how many of its steps an order crashes.
  std::function<size_t(size_t steps)> steps_before_crash = [](size_t steps) { return steps / 2; };
  bool refuses_clones = false;  // as a driver that can't make a volume of a snapshot
  std::function<void(const std::string&)> trace = [](const std::string&) {};
  // Called when a switch or a promotion has taken effect. `before` is the set on its old node.
  std::function<void(const standby::Set& before, const model::StandbyChange& job)> on_hand_over;

 private:
  struct Run {
    standby::Job job;
    std::string name;  // of its set
    size_t done = 0;
    bool is_stale = false;  // the present leader doesn't know of it
  };

  Status write(const model::StandbyChange& change);
  Status begin(const standby::Set& set, standby::Job job);
  // Returns whether the job has ended.
  bool advance(Run& run);
  void end(const Run& run, model::StandbyFailure failure);
  model::StandbyFailure attempt(const standby::Action& action, model::NodeId other);
  model::StandbyFailure obey(const standby::Action& action, Fault fault);
  model::StandbyFailure transfer(const standby::Action& action, model::NodeId to);
  void take_step(const standby::Action& action, const standby::Step& step);

  Machines& machines_;
  std::list<Run> running_, stalled_;
  std::vector<std::pair<standby::Action, model::NodeId>> late_;
};

}  // namespace skep::sim
