// One run of a whole cluster: one, three or five managers and a few workers.
//
// The cluster forms without faults. Then users change it while faults hit it. Then the faults stop,
// and it must come to rest. The checks run after every step.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/cluster/faults.hpp"
#include "tests/sim/cluster/users.hpp"
#include "tests/sim/runner.hpp"

namespace skep::sim::cluster {

// What the runs concentrate on.
enum class Focus : uint8_t {
  none,      // a third of the runs have cluster volumes
  volumes,   // all runs have cluster volumes
  restarts,  // the only fault is a rolling restart
};

class World {
 public:
  World(const RunOptions& options, TraceRing& ring, Focus focus);
  ~World();

  RunResult run();

 private:
  void run_until(Time end);
  // Fails the run unless `unfinished` returns nullopt within `limit`.
  void await(Time limit, const std::function<std::optional<std::string>()>& unfinished);
  std::optional<std::string> unfinished() const;

  const RunOptions options_;
  Random random_;
  Trace trace_;
  bool has_volumes_;
  size_t managers_;
  Machines machines_;
  Checks checks_;
  Nodes nodes_;
  Users users_;
  Faults faults_;
  RunResult result_;
  raft::Term term_;  // of the last leader
};

}  // namespace skep::sim::cluster
