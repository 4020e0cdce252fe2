// What goes wrong with the machines, and which nodes that excuses for being declared down.
//
// Each run has about half of the kinds of faults, at its own pace. Faults overlap, and prefer the
// leader. Many last about as long as a lease, where the outcome is closest.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/cluster/node.hpp"

namespace skep::sim::cluster {

class Faults {
 public:
  // The references outlive this object.
  Faults(Machines& machines, Nodes& nodes, Checks& checks, size_t managers);

  // Before begin(): rolling restarts are the only fault, so no node is ever excused.
  void only_restart();
  // Causes faults from now on. All are over at `end`, but for a skepd that is still stopping.
  void begin(Time end);
  // After begin(): also stalls or cuts off nodes that have cluster volumes, often beyond their
  // grace.
  void silence_holders();

 private:
  // A fault lasts until the given time.
  using Cause = void (Faults::*)(size_t host, Time until);
  struct Kind {
    const char* name;
    Cause cause;
    bool needs_process;  // a host that no other such fault has hit
  };

  void plan_next();
  void cut_off(size_t host, Time until);
  void switch_off(size_t host, Time until);
  // A node that could not announce its restart is excused only if a fault other than a restart also
  // hits a manager (docs/internals/failover.md#leases). These functions record both
  // events.
  void stop_unannounced(size_t host, Time until);
  void hit_managers(size_t host, Time until);

  void lose_power(size_t host, Time until);
  void reboot(size_t host, Time until);
  void crash(size_t host, Time until);
  void restart(size_t host, Time until);
  void restart_all(size_t host, Time until);
  void switch_all_off(size_t host, Time until);
  void lose_database(size_t host, Time until);
  void stall(size_t host, Time until);
  void isolate(size_t host, Time until);
  void flap(size_t host, Time until);
  void cut_one_link(size_t host, Time until);
  void slow_link(size_t host, Time until);
  void stick_disk(size_t host, Time until);
  void fill_disk(size_t host, Time until);
  void set_clock(size_t host, Time until);
  void hand_over(size_t host, Time until);
  void kill_containers(size_t host, Time until);
  void lose_registry(size_t host, Time until);

  void at(Time time, Action action) { machines_.after(time - machines_.now(), std::move(action)); }
  void start_at(size_t host, Time time);

  Machines& machines_;
  Random& random_;
  Nodes& nodes_;
  Checks& checks_;
  size_t managers_;
  std::vector<Kind> kinds_;  // of this run
  Time pause_max_;
  Time end_{};
  std::vector<bool> hit_;                // by host: its process is stalled, stopping or gone
  Time isolated_until_{};                // the end of host 0's latest cut
  std::vector<Time> unannounced_until_;  // by host
  Time managers_hit_until_{};
};

}  // namespace skep::sim::cluster
