// skep_sim_data: runs one day (day.hpp) for each seed.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/day.hpp"

int main(int argc, char** argv) {
  return skep::sim::run_each_seed("skep_sim_data", &skep::sim::run_day, argc, argv);
}
