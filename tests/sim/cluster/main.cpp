// skep_sim_cluster, the simulator of whole clusters. See tests/sim/runner.hpp for its arguments.
//
// The arguments may follow the word `volumes` or `restarts`, which names a Focus (world.hpp).
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/world.hpp"

namespace {

using skep::sim::cluster::Focus;

template <Focus Chosen>
skep::sim::RunResult run_world(const skep::sim::RunOptions& options, skep::sim::TraceRing& ring) {
  return skep::sim::cluster::World(options, ring, Chosen).run();
}

}  // namespace

int main(int count, char** words) {
  using namespace skep::sim;
  const std::string word = count > 1 ? words[1] : "";
  auto* run = &run_world<Focus::none>;
  if (word == "volumes") run = &run_world<Focus::volumes>;
  if (word == "restarts") run = &run_world<Focus::restarts>;
  const bool has_focus = run != &run_world<Focus::none>;
  const std::string command = "./dev sim cluster" + (has_focus ? " " + word : "");
  return run_seeds({command.c_str(), /*takes_sqlite=*/false, What::fault, What::task, run},
                   count - has_focus, words + has_focus);
}
