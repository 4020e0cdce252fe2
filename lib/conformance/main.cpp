// skep-plugin-test: the conformance test suite for drivers, which `skep plugin test` starts. It
// ships both in skep's package and in the SDK.
// SPDX-License-Identifier: Apache-2.0
#include <iostream>

#include "lib/conformance/kit.hpp"

int main(int argc, char** argv) {
  return skep::conformance::kit_main({argv + 1, argv + argc}, std::cout, std::cerr);
}
