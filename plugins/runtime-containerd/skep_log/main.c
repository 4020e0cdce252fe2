/* skep-log: the program containerd's shim starts for a container whose output goes to binary://. It
 * reads the container's stdout on fd 3 and stderr on fd 4, closes fd 5 to say that it is ready, and
 * writes JSON lines (line.c) into a rotated file (sink.c) until both streams have ended. Arguments
 * are pairs in any order: dir DIR, max_bytes N, max_files N, compress 1, discard 1, buffer_bytes N
 * (for the relay) and forwarder PROGRAM. Attributes are read from DIR/attrs: they may hold values
 * from the container's environment, and every user can see arguments.
 *
 * It lives as long as the container and doesn't exit on SIGTERM: the shim sends that when it
 * closes the pipes, and EOF follows immediately. Its exit status is never read (the shim treats
 * any close of fd 5 as readiness), so the driver checks the directory before starting it.
 * SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "log.h"

/* A line without its newline is written after this much silence. EOF comes too late for that: the
 * shim keeps the pipes open until the container is removed. */
enum { silence_ms = 100 };

struct extras {
  int discard;
  int64_t buffer_bytes;  /* 0: no relay */
  const char* forwarder; /* NULL: none */
};

static int read_arguments(int count, char** arguments, struct sink* sink, struct extras* extras) {
  for (int i = 1; i + 1 < count; i += 2) {
    const char* value = arguments[i + 1];
    if (strcmp(arguments[i], "dir") == 0) {
      if (strlen(value) >= sizeof sink->directory) return -1;
      strcpy(sink->directory, value);
    } else if (strcmp(arguments[i], "max_bytes") == 0) {
      sink->max_bytes = strtoll(value, NULL, 10);
    } else if (strcmp(arguments[i], "max_files") == 0) {
      const long files = strtol(value, NULL, 10);
      sink->max_files = files < 1 ? 1 : files > 1000 ? 1000 : (int)files;
    } else if (strcmp(arguments[i], "compress") == 0) {
      sink->compress = 1;
    } else if (strcmp(arguments[i], "discard") == 0) {
      extras->discard = 1;
    } else if (strcmp(arguments[i], "buffer_bytes") == 0) {
      extras->buffer_bytes = strtoll(value, NULL, 10);
    } else if (strcmp(arguments[i], "forwarder") == 0) {
      extras->forwarder = value;
    }
  }
  return sink->directory[0] == '/' ? 0 : -1;
}

/* Returns 0, or -1 with errno. */
static int read_attrs(struct sink* sink) {
  static char attrs[ATTRS_MAX_BYTES];
  sink->attrs = attrs;
  const int file = sink_open_beside(sink, "attrs", O_RDONLY);
  if (file < 0) return errno == ENOENT ? 0 : -1;
  const ssize_t got = read(file, attrs, sizeof attrs - 1);
  close(file);
  return got < 0 ? -1 : 0;
}

int main(int count, char** arguments) {
  static struct sink sink = {.max_files = 1, .fd = -1};
  static struct line lines[2] = {{.stream = "stdout"}, {.stream = "stderr"}};
  static char chunk[64 << 10];
  static const int ignored[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGPIPE, SIGUSR1, SIGUSR2};
  for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; ++i) signal(ignored[i], SIG_IGN);

  struct extras extras = {0};
  if (read_arguments(count, arguments, &sink, &extras) != 0) {
    fputs("usage: skep-log dir DIR [max_bytes N] [max_files N], with dir absolute\n", stderr);
    return 2;
  }
  if ((extras.buffer_bytes > 0 && relay_start(extras.buffer_bytes) != 0) ||
      (!extras.discard && (sink_open(&sink) != 0 || read_attrs(&sink) != 0))) {
    fprintf(stderr, "skep-log: %s: %s\n", sink.directory, strerror(errno));
    return 1;
  }
  close(fd_ready);
  struct forwarder forwarder = {0};
  if (extras.forwarder) forwarder_start(&forwarder, extras.forwarder, &sink);

  struct pollfd polled[3] = {
      {.fd = fd_stdout, .events = POLLIN}, {.fd = fd_stderr, .events = POLLIN}, {.fd = -1}};
  int ready = 0;
  while (polled[0].fd >= 0 || polled[1].fd >= 0) {
    const int begun = lines[0].length > 0 || lines[1].length > 0;
    polled[2].fd = forwarder.pid > 0 ? forwarder.wake : -1;
    ready = poll(polled, 3, begun && ready != 0 ? silence_ms : -1);
    if (ready < 0) {
      if (errno == EINTR) continue;
      return 1;
    }
    for (int i = 0; i < 2; ++i) {
      if (ready == 0) line_split(&lines[i], &sink);
      if (polled[i].fd < 0 || polled[i].revents == 0) continue;
      const ssize_t got = read(polled[i].fd, chunk, sizeof chunk);
      if (got > 0) {
        if (!extras.discard) line_feed(&lines[i], &sink, chunk, (size_t)got);
      } else if (got == 0 || errno != EINTR) {
        line_end(&lines[i], &sink);
        polled[i].fd = -1; /* poll ignores negative fds */
      }
    }
    forwarder_wake(&forwarder, &sink);
  }
  forwarder_end(&forwarder);
  sink_settle(&sink);
  return 0;
}
