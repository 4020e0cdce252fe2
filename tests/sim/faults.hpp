// The fault injector. The seed determines the times and kinds of faults.
//
// Each kind recurs at random intervals around its mean. Faults expire after a while, except for
// corrupted or wiped disks. heal() ends all of them at once.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/event.hpp"

namespace skep::sim {

class World;

class Faults {
 public:
  explicit Faults(World& world) : world_(world) {}

  void begin();
  void due(FaultKind kind);
  void over(const FaultOver& trouble);
  // Stops injecting faults, repairs everything and restarts the hosts that are down.
  void heal();

 private:
  uint64_t mean_us(FaultKind kind) const;
  void again(FaultKind kind);
  void strike(FaultKind kind);
  void crash_one();
  void cut_power();
  void pause_one();
  void break_disk();
  void rot_one();
  void wipe_one();
  void set_clock(int host);

  World& world_;
  bool healed_ = false;
  uint64_t disk_faults_ = 0;
};

}  // namespace skep::sim
