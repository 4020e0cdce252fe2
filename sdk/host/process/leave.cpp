// Prints a final message, if needed, and exits.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/host/process/leave.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstdio>

namespace skep::host {
namespace {

constexpr int kExitHostGone = 0;
constexpr int kExitCutOff = 3;

}  // namespace

void leave(int error) {
  if (error != EBADF && error != ENOTSOCK) _exit(kExitHostGone);
  std::fputs("skep-plugin-host: the driver has closed descriptor 3, which is not its own\n",
             stderr);
  _exit(kExitCutOff);
}

}  // namespace skep::host
