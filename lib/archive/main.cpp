// skep-archive: the program that copies trees of files. skepd runs it to back up, restore and move
// a volume. The runtime driver runs it for `docker cp`, and to populate a volume from an image.
//
// Each run opens its directories, chroots so that it can reach nothing else (sandbox.hpp), and
// copies (copy.hpp). It is a separate process because of the chroot, and because storage can hang.
// SPDX-License-Identifier: Apache-2.0
#include <csignal>
#include <cstdio>

#include "lib/archive/copy.hpp"

int main(int count, char** arguments) {
  using namespace skep::archiver;
  if (count != 2 && count != 4 && count != 5) {
    std::fputs("skep-archive is started by skepd and its drivers, not by hand\n", stderr);
    return 2;
  }
  std::signal(SIGPIPE, SIG_IGN);
  umask(0);
  const skep::Status answered = count == 2 ? serve_runtime(arguments[1])
                                           : serve_daemon(arguments[1], arguments[2], arguments[3],
                                                          count == 5 ? arguments[4] : "");
  _exit(answered ? 0 : 1);  // a sanitizer's exit handler would need /proc
}
