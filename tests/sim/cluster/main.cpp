// skep_sim_cluster, the simulator of whole clusters. See tests/sim/runner.hpp for its arguments.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/world.hpp"

int main(int count, char** words) {
  using namespace skep::sim;
  const auto run = [](const RunOptions& options, TraceRing& ring) {
    return cluster::World(options, ring).run();
  };
  return run_seeds({"./dev sim cluster", /*takes_sqlite=*/false, What::fault, What::task, run},
                   count, words);
}
