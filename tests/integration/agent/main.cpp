// The entry point. Enters private namespaces first, while still single-threaded.
// SPDX-License-Identifier: Apache-2.0
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>

#include "tests/unit/runner.hpp"

int main(int count, char** arguments) {
  if (geteuid() != 0) {
    std::puts("SKIP: needs root, for containers and namespaces");
    return 77;  // ctest's skip code
  }
  if (access("/usr/bin/containerd", X_OK) != 0) {
    std::puts("SKIP: needs containerd, which is not installed");
    return 77;  // ctest's skip code
  }
  if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
      mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    std::perror("can't move into namespaces of our own");
    return 1;
  }
  if (std::system("ip link set lo up") != 0) return 1;
  return skep::test::run_tests(count, arguments);
}
