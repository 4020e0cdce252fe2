// Creates Unix sockets: listening ones, connected ones, and pairs.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/sockets.hpp"

#include <sys/stat.h>
#include <sys/un.h>

#include "sdk/os/files.hpp"
#include "sdk/os/platform.hpp"

namespace skep::os {
namespace {

// Runs `call` (bind or connect) with the Unix socket `path`. On failure returns false, with errno.
bool call_with_path(int (*call)(int, const sockaddr*, socklen_t), int socket,
                    const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX};
  errno = ENAMETOOLONG;
  return path.copy(address.sun_path, sizeof address.sun_path - 1) == path.size() &&
         call(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

}  // namespace

Descriptor open_socket(int family, int type) {
  return close_on_exec(socket(family, type | kSocketCloseOnExec, 0));
}

Result<Descriptor> listen_unix(const std::string& path, int type) {
  Descriptor made = open_socket(AF_UNIX, type);
  // Set the mode before bind(): the socket file inherits it, so others never have access.
  const bool bound =
      made && fchmod(made.get(), 0600) == 0 && call_with_path(bind, made.get(), path);
  if (!bound || listen(made.get(), SOMAXCONN) != 0) return cant("listen on", path);
  return made;
}

Result<Descriptor> connect_unix(const std::string& path, int type, std::chrono::seconds timeout) {
  Descriptor made = open_socket(AF_UNIX, type);
  if (!made || !set_timeout(made.get(), timeout) || !call_with_path(connect, made.get(), path))
    return cant("connect to", path);
  return made;
}

bool set_timeout(int socket, std::chrono::seconds timeout) {
  const timeval limit{.tv_sec = static_cast<time_t>(timeout.count())};
  return setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0 &&
         setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0;
}

Result<SocketPair> socket_pair(int type) {
  int ends[2];
  if (socketpair(AF_UNIX, type | kSocketCloseOnExec, 0, ends) != 0)
    return cant("make", "a socket pair");
  return SocketPair{close_on_exec(ends[0]), close_on_exec(ends[1])};
}

}  // namespace skep::os
