// The entry point. Enters private namespaces first, while still single-threaded.
// SPDX-License-Identifier: Apache-2.0
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>

#include "tests/unit/runner.hpp"
#include "tests/unit/skip.hpp"

int main(int count, char** arguments) {
  skep::testing::need_root();
  if (access("/usr/bin/containerd", X_OK) != 0) {
    skep::testing::missing("containerd");
  }
  if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
      mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    std::perror("can't move into namespaces of our own");
    return 1;
  }
  if (std::system("ip link set lo up") != 0) return 1;
  return skep::test::run_tests(count, arguments);
}
