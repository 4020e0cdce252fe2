// skep-archive: the program that copies trees of files. skepd runs it to back up, restore and move
// a volume. The runtime driver runs it for `docker cp`, and to populate a volume from an image.
//
// Every job opens its trees, enters the sandbox (sandbox.hpp), and connects a reader to a writer
// (copy.hpp). It is a process of its own for the sandbox's sake, and because storage can hang.
// SPDX-License-Identifier: Apache-2.0
#include <csignal>
#include <cstdio>

#include "sdk/archive/copy.hpp"

int main(int count, char** arguments) {
  using namespace skep::archiver;
  if (count != 2 && count != 4) {
    std::fputs("skep-archive is started by skepd and its drivers, not by hand\n", stderr);
    return 2;
  }
  std::signal(SIGPIPE, SIG_IGN);
  umask(0);
  const skep::Status answered = count == 2 ? serve_runtime(arguments[1])
                                           : serve_daemon(arguments[1], arguments[2], arguments[3]);
  _exit(answered ? 0 : 1);  // a sanitizer's exit handler would need /proc
}
