/* skep-stdin PROGRAM [ARGUMENT...]: runs a container's program with an input that never ends.
 *
 * containerd's shim gives a container no input if its output goes to a logger. So this program is
 * mounted into the container, and runs first. It opens a pipe for both reading and writing. The
 * program is then a writer of its own input, and no process on the node has to keep that open.
 * SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

int main(int argc, char** argv) {
  int ends[2];
  if (argc < 2) {
    fputs("usage: skep-stdin PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  if (pipe2(ends, O_CLOEXEC) != 0 || dup2(ends[0], STDIN_FILENO) < 0 ||
      dup2(open("/proc/self/fd/0", O_RDWR | O_CLOEXEC), STDIN_FILENO) < 0) {
    perror("skep-stdin: can't open an input");
    return 126;
  }
  execvp(argv[1], argv + 1);
  const int code = errno == ENOENT ? 127 : 126; /* as a shell's */
  perror(argv[1]);
  return code;
}
