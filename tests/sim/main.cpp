// skep_sim, the simulator of a group of managers. See runner.hpp for its arguments.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/world.hpp"

int main(int count, char** words) {
  using namespace skep::sim;
  const auto run = [](const RunOptions& options, TraceRing& ring) {
    return World(options, ring).run();
  };
  return run_seeds({"./dev sim", /*takes_sqlite=*/true, What::send, What::phase, run}, count,
                   words);
}
