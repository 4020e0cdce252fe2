// skep-notify: reads a job (send.hpp) from standard input, and sends it. If that fails, it prints why,
// and exits with 1. It is a program of its own, so that skepd can kill a name lookup that hangs.
// SPDX-License-Identifier: Apache-2.0
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cstdio>

#include "features/notify/job/send.hpp"
#include "sdk/os/files.hpp"

int main(int argc, char**) {
  if (argc > 1 || isatty(STDIN_FILENO)) {
    std::fputs("skep-notify is started by skepd, not by hand; see `skep notify --help`\n", stderr);
    return 2;
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  const skep::Status sent = skep::notify::send(skep::os::read_or_empty("/proc/self/fd/0"));
  if (!sent) std::fputs(sent.error().message.c_str(), stdout);
  return sent ? 0 : 1;
}
