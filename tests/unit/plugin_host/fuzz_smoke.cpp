// Calls a fuzz target a small, fixed number of times, so every build compiles it and catches
// shallow bugs.
//
// The command line names the seed files. Each run deterministically mutates a few bytes of one, or
// truncates it.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <random>
#include <string>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

namespace {

constexpr int kRuns = 3000;
constexpr size_t kChangesMax = 8;        // bytes
constexpr size_t kHeaderBytes = 0x1000;  // where mutations matter most

}  // namespace

int main(int argc, char** argv) {
  std::vector<std::string> seeds = {std::string(300, '\0')};
  for (int index = 1; index < argc; ++index) {
    std::ifstream in(argv[index], std::ios::binary);
    seeds.emplace_back(std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>());
    if (seeds.back().empty()) {
      std::fprintf(stderr, "%s can't be read\n", argv[index]);
      return 2;
    }
  }
  std::mt19937 chance(1);
  const auto below = [&](size_t bound) {
    return std::uniform_int_distribution<size_t>(0, bound - 1)(chance);
  };
  for (const std::string& seed : seeds) {
    LLVMFuzzerTestOneInput(reinterpret_cast<const uint8_t*>(seed.data()), seed.size());
  }
  for (int run = 0; run < kRuns; ++run) {
    std::string input = seeds[below(seeds.size())];
    const size_t changes = below(kChangesMax);
    for (size_t change = 0; change < changes; ++change) {
      const size_t bound = below(2) == 0 ? std::min(kHeaderBytes, input.size()) : input.size();
      input[below(bound)] = static_cast<char>(below(256));
    }
    if (below(4) == 0) input.resize(below(input.size()));
    LLVMFuzzerTestOneInput(reinterpret_cast<const uint8_t*>(input.data()), input.size());
  }
  std::printf("%d runs\n", kRuns);
  return 0;
}
