// skep_sim_cluster, the simulator of whole clusters. See tests/sim/runner.hpp for its arguments.
//
// A third of the seeds have cluster volumes. After the word `volumes`, all have.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/world.hpp"

namespace {

template <uint64_t Volumes>
skep::sim::RunResult run_world(const skep::sim::RunOptions& options, skep::sim::TraceRing& ring) {
  return skep::sim::cluster::World(options, ring, Volumes).run();
}

}  // namespace

int main(int count, char** words) {
  using namespace skep::sim;
  const bool all = count > 1 && words[1] == std::string_view("volumes");
  return run_seeds({all ? "./dev sim cluster volumes" : "./dev sim cluster", /*takes_sqlite=*/false,
                    What::fault, What::task, all ? &run_world<1000> : &run_world<333>},
                   count - all, words + all);
}
