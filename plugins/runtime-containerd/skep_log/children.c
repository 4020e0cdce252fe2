/* The optional child processes of skep-log, the program that writes a container's log file.
 *
 * The relay buffers the container's output and drops what doesn't fit, so that a stalled disk can't
 * block the container. The forwarder (../log_forward) sends the log file to a log server. It may
 * wait for that server indefinitely, because nothing waits for the forwarder.
 * SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "log.h"

enum { page_bytes = 4096, pipe_max_bytes = 1 << 30 };
/* How long the forwarder gets to send its last lines. The container's removal waits that long. */
enum { forwarder_timeout_ms = 2000 };
/* The pause before a restart doubles from 1 s to this. A longer run than this resets it. */
enum { forwarder_pause_max_s = 32 };

/* Writes a note about dropped output, and returns whether it fitted into the pipe. A write this
 * short is atomic. */
static int note_dropped(int to, long long bytes) {
  return dprintf(to, "\nskep: %lld bytes of output were dropped: max-buffer-size was reached\n",
                 bytes) > 0;
}

static void relay(const int to[2]) {
  static char chunk[64 << 10];
  long long dropped[2] = {0, 0};
  struct pollfd polled[4] = {{.fd = fd_stdout, .events = POLLIN},
                             {.fd = fd_stderr, .events = POLLIN},
                             {.fd = -1, .events = POLLOUT},
                             {.fd = -1, .events = POLLOUT}};
  while (polled[0].fd >= 0 || polled[1].fd >= 0 || dropped[0] > 0 || dropped[1] > 0) {
    if (poll(polled, 4, -1) < 0) return;
    for (int i = 0; i < 2; ++i) {
      if (polled[2 + i].revents != 0 && note_dropped(to[i], dropped[i])) dropped[i] = 0;
      if (polled[i].revents != 0) {
        const ssize_t got = read(polled[i].fd, chunk, sizeof chunk);
        const ssize_t passed = got > 0 && dropped[i] == 0 ? write(to[i], chunk, (size_t)got) : 0;
        if (got > 0) dropped[i] += got - (passed > 0 ? passed : 0);
        if (got <= 0) polled[i].fd = -1;
      }
      polled[2 + i].fd = dropped[i] > 0 ? to[i] : -1;
    }
  }
}

int relay_start(int64_t bytes) {
  int pipes[2][2];
  for (int i = 0; i < 2; ++i) {
    if (pipe(pipes[i]) != 0 || fcntl(pipes[i][1], F_SETFL, O_NONBLOCK) != 0) return -1;
    /* Without CAP_SYS_RESOURCE a pipe has a lower limit. */
    int size = bytes < pipe_max_bytes ? (int)bytes : pipe_max_bytes;
    while (fcntl(pipes[i][1], F_SETPIPE_SZ, size) < 0 && size > page_bytes) size /= 2;
  }
  const pid_t child = fork();
  if (child < 0) return -1;
  if (child == 0) {
    const int to[2] = {pipes[0][1], pipes[1][1]};
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    close(fd_ready);
    relay(to);
    _exit(0);
  }
  for (int i = 0; i < 2; ++i) {
    if (dup2(pipes[i][0], fd_stdout + i) < 0) return -1;
    close(pipes[i][0]);
    close(pipes[i][1]);
  }
  return 0;
}

static time_t monotonic_s(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec;
}

/* Starts the forwarder. The child itself waits for the pause before a restart, so this process
 * needs no timer. The container's end cuts the pause short. */
static void forwarder_fork(struct forwarder* forwarder, const struct sink* sink) {
  int ends[2] = {-1, -1};
  forwarder->forked_s = monotonic_s();
  forwarder->pid = pipe2(ends, O_CLOEXEC | O_NONBLOCK) == 0 ? fork() : -1;
  if (forwarder->pid == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    close(fd_stdout);
    close(fd_stderr);
    close(ends[1]);
    struct pollfd closed = {.fd = ends[0]};
    poll(&closed, 1, forwarder->pause_s * 1000);
    const char* again = forwarder->pause_s > 0 ? "again" : NULL;
    if (dup2(ends[0], STDIN_FILENO) >= 0) {
      execl(forwarder->program, forwarder->program, sink->directory, again, (char*)NULL);
    }
    _exit(1);
  }
  close(ends[0]);
  forwarder->wake = ends[1];
  if (forwarder->pid < 0) close(ends[1]);
}

void forwarder_start(struct forwarder* forwarder, const char* program, const struct sink* sink) {
  forwarder->program = program;
  forwarder_fork(forwarder, sink);
}

void forwarder_wake(struct forwarder* forwarder, const struct sink* sink) {
  if (forwarder->pid == 0) return;
  /* A full pipe means that the forwarder already has wake-ups to read. */
  if (forwarder->pid > 0 && (write(forwarder->wake, "", 1) == 1 || errno == EAGAIN)) return;
  const time_t lived_s = monotonic_s() - forwarder->forked_s - forwarder->pause_s;
  if (forwarder->pid > 0) {
    close(forwarder->wake);
    kill(forwarder->pid, SIGKILL); /* so that the wait is short, whatever broke the pipe */
    waitpid(forwarder->pid, NULL, 0);
  } else if (lived_s < 0) {
    return; /* the fork failed, and its pause isn't over */
  }
  const int problem = sink_open_beside(sink, "problem", O_WRONLY | O_CREAT | O_TRUNC);
  if (problem >= 0) {
    dprintf(problem, "skep-log-forward has ended");
    close(problem);
  }
  if (forwarder->pause_s == 0 || lived_s > forwarder_pause_max_s) {
    forwarder->pause_s = 1;
  } else if (forwarder->pause_s < forwarder_pause_max_s) {
    forwarder->pause_s *= 2;
  }
  forwarder_fork(forwarder, sink);
}

void forwarder_end(struct forwarder* forwarder) {
  if (forwarder->pid <= 0) return;
  close(forwarder->wake);
  for (int waited_ms = 0; waited_ms < forwarder_timeout_ms; waited_ms += 2) {
    if (waitpid(forwarder->pid, NULL, WNOHANG) != 0) return;
    usleep(2000);
  }
}
