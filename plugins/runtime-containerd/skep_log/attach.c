/* The attached clients: each gets the container's output from the moment that it connects.
 *
 * The protocol is that of skep.runtime.attach/1 (skep/runtime.h). Nothing is buffered here. While a
 * client's socket is full, the pipes aren't read, so the container waits and no output is lost.
 *
 * Once the container's process has exited, a client is "ending" and no longer delays reading: the
 * little output that remains fits into its socket. It is closed at EOF on the pipes, or after a
 * silence, because containerd's shim may keep the pipes open until the container is released.
 * SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "log.h"

/* The size of a client's send buffer. The kernel doubles it, and calls a socket writable while
 * three quarters are free. */
enum { send_buffer_bytes = 256 << 10 };

void clients_listen(struct clients* clients, const char* directory) {
  /* Bind through /proc/self/fd: the directory's path may be too long for a socket address. */
  const int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/output", folder);
  clients->listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (bind(clients->listener, (struct sockaddr*)&address, sizeof address) != 0 ||
      listen(clients->listener, clients_max) != 0) {
    close(clients->listener);
    clients->listener = -1;
  }
  close(folder);
}

static void drop(struct clients* clients, int index) {
  shutdown(clients->fd[index], SHUT_RDWR); /* a child may have inherited the socket */
  close(clients->fd[index]);
  const int last = --clients->count;
  clients->fd[index] = clients->fd[last];
  clients->ending[index] = clients->ending[last];
}

enum clients_state clients_watch(const struct clients* clients, struct pollfd* polled) {
  enum clients_state state = clients_ready;
  polled[0] = (struct pollfd){.fd = clients->listener, .events = POLLIN};
  for (int i = 0; i < clients->count; ++i) {
    struct pollfd room = {.fd = clients->fd[i], .events = POLLOUT};
    polled[1 + i] = (struct pollfd){.fd = room.fd, .events = clients->ending[i] ? 0 : POLLRDHUP};
    if (clients->ending[i]) {
      if (state == clients_ready) state = clients_ending;
    } else if (poll(&room, 1, 0) == 0) {
      polled[1 + i].events = POLLRDHUP | POLLOUT;
      state = clients_full;
    }
  }
  return state;
}

void clients_update(struct clients* clients, const struct pollfd* polled) {
  for (int i = clients->count - 1; i >= 0; --i) {
    if (polled[1 + i].revents & POLLRDHUP) clients->ending[i] = 1;
    if (polled[1 + i].revents & (POLLHUP | POLLERR)) drop(clients, i);
  }
  if (polled[0].revents == 0) return;
  const int bytes = send_buffer_bytes;
  for (int fd; (fd = accept4(clients->listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;) {
    if (clients->count == clients_max) {
      close(fd);
      continue;
    }
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
    clients->ending[clients->count] = 0;
    clients->fd[clients->count++] = fd;
  }
}

void clients_send(struct clients* clients, const char* packet, size_t length) {
  for (int i = clients->count - 1; i >= 0; --i) {
    ssize_t sent = 0;
    do {
      sent = send(clients->fd[i], packet, length, MSG_NOSIGNAL);
    } while (sent < 0 && errno == EINTR);
    if (sent < 0) drop(clients, i);
  }
}

void clients_close_ending(struct clients* clients) {
  for (int i = clients->count - 1; i >= 0; --i) {
    if (clients->ending[i]) drop(clients, i);
  }
}

void clients_end(struct clients* clients) {
  close(clients->listener);
  while (clients->count > 0) drop(clients, 0);
}
