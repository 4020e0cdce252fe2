/* skep-log: the program containerd's shim starts for a container whose output goes to binary://. It
 * reads the container's stdout on fd 3 and stderr on fd 4, closes fd 5 to say that it is ready, and
 * writes JSON lines (line.c) into a rotated file (sink.c) until both streams have ended. Arguments
 * are pairs in any order: dir DIR, max_bytes N, max_files N, compress 1, discard 1, buffer_bytes N
 * (for the relay), forwarder PROGRAM, streams DIR (for the socket of attach.c), and detach 1 (when
 * the driver starts it). Attributes are read from DIR/attrs: they may hold values from the
 * container's environment, and every user can see arguments.
 *
 * The program lives as long as the container and doesn't exit on SIGTERM: the shim sends that when
 * it closes the pipes, and EOF follows immediately. Its exit status is never read (the shim treats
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
 * shim keeps the pipes open until the container is released. */
enum { silence_ms = 100 };
/* After a process's exit, this much silence means that the shim has delivered all its output. */
enum { last_silence_ms = 500 };

struct extras {
  int discard;
  int64_t buffer_bytes;  /* for non-blocking logging; 0: no buffer */
  const char* forwarder; /* NULL: none */
  const char* streams;   /* the folder of the attach socket; NULL: nobody can attach */
  int detach;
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
    } else if (strcmp(arguments[i], "streams") == 0) {
      extras->streams = value;
    } else if (strcmp(arguments[i], "detach") == 0) {
      extras->detach = 1;
    }
  }
  return sink->directory[0] == '/' ? 0 : -1;
}

/* Reads the optional file "attrs" into sink->attrs. Returns 0, or -1 with errno. */
static int read_attrs(struct sink* sink) {
  static char attrs[ATTRS_MAX_BYTES];
  sink->attrs = attrs;
  const int file = sink_open_beside(sink, "attrs", O_RDONLY);
  if (file < 0) return errno == ENOENT ? 0 : -1;
  const ssize_t got = read(file, attrs, sizeof attrs - 1);
  close(file);
  return got < 0 ? -1 : 0;
}

/* Copies stdout and stderr to the log and the clients until EOF. Returns 0, or -1 with errno. */
static int copy_output(struct sink* sink, int discard, struct forwarder* forwarder,
                       struct clients* clients) {
  static struct line lines[2] = {{.stream = "stdout"}, {.stream = "stderr"}};
  static char packet[1 + (64 << 10)]; /* the stream's number, then its bytes */
  struct pollfd polled[4 + clients_max] = {{.events = POLLIN}, {.events = POLLIN}};
  int pipes[2] = {fd_stdout, fd_stderr}; /* -1 once it has ended: poll ignores that */
  int ready = 0;
  while (pipes[0] >= 0 || pipes[1] >= 0) {
    const enum clients_state state = clients_watch(clients, polled + 3);
    for (int i = 0; i < 2; ++i) polled[i].fd = state == clients_full ? -1 : pipes[i];
    polled[2].fd = forwarder->pid > 0 ? forwarder->wake : -1;
    int timeout_ms = state == clients_ending ? last_silence_ms : -1;
    if ((lines[0].length > 0 || lines[1].length > 0) && ready != 0) timeout_ms = silence_ms;
    ready = poll(polled, 4 + (nfds_t)clients->count, timeout_ms);
    if (ready < 0 && errno == EINTR) continue;
    if (ready < 0) return -1;
    /* Accept before reading, so that a client that attached before the start misses no output. */
    clients_update(clients, polled + 3);
    if (ready == 0 && timeout_ms == last_silence_ms) clients_close_ending(clients);
    sink_check(sink);
    for (int i = 0; i < 2; ++i) {
      if (ready == 0) line_split(&lines[i], sink);
      if (polled[i].revents == 0) continue;
      const ssize_t got = read(pipes[i], packet + 1, sizeof packet - 1);
      if (got > 0) {
        if (!discard) line_feed(&lines[i], sink, packet + 1, (size_t)got);
        packet[0] = (char)(1 + i);
        clients_send(clients, packet, 1 + (size_t)got);
      } else if (got == 0 || errno != EINTR) {
        line_end(&lines[i], sink);
        pipes[i] = -1;
      }
    }
    forwarder_wake(forwarder, sink);
  }
  return 0;
}

int main(int count, char** arguments) {
  static struct sink sink = {.max_files = 1, .fd = -1};
  static struct clients clients = {.listener = -1};
  static const int ignored[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGPIPE, SIGUSR1, SIGUSR2};
  for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; ++i) signal(ignored[i], SIG_IGN);

  struct extras extras = {0};
  if (read_arguments(count, arguments, &sink, &extras) != 0) {
    fputs("usage: skep-log dir DIR [max_bytes N] [max_files N], with dir absolute\n", stderr);
    return 2;
  }
  if ((extras.detach && daemon(0, 0) != 0) ||
      (extras.buffer_bytes > 0 && relay_start(extras.buffer_bytes) != 0) ||
      (!extras.discard && (sink_open(&sink) != 0 || read_attrs(&sink) != 0))) {
    fprintf(stderr, "skep-log: %s: %s\n", sink.directory, strerror(errno));
    return 1;
  }
  if (extras.streams) clients_listen(&clients, extras.streams);
  close(fd_ready);
  struct forwarder forwarder = {0};
  if (extras.forwarder) forwarder_start(&forwarder, extras.forwarder, &sink);
  if (copy_output(&sink, extras.discard, &forwarder, &clients) != 0) return 1;
  clients_end(&clients);
  forwarder_end(&forwarder);
  sink_settle(&sink);
  return 0;
}
