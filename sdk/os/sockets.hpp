// Makes Unix sockets, all with close-on-exec.
//
// A `type` is SOCK_STREAM or SOCK_SEQPACKET, perhaps with SOCK_NONBLOCK. A path of more than 107
// bytes is the error ENAMETOOLONG. Any thread may call these functions.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/socket.h>

#include <chrono>

#include "sdk/os/descriptor.hpp"
#include "sdk/os/error.hpp"

namespace skep::os {

// A new socket of any family. On failure it is empty, and errno is set.
Descriptor open_socket(int family, int type);

// Listens on a new socket file at `path`, which must not exist. Only the same user can connect.
Result<Descriptor> listen_unix(const std::string& path, int type);
// Connects to a Unix socket. A non-zero `timeout` applies to connecting, and to each later send and
// receive.
Result<Descriptor> connect_unix(const std::string& path, int type,
                                std::chrono::seconds timeout = {});
// Sets a timeout for each send and receive. Returns false, with errno, if that fails.
bool set_timeout(int socket, std::chrono::seconds timeout);

// Two sockets that are connected to each other, usually for us and a child process.
struct SocketPair {
  Descriptor ours;
  Descriptor theirs;
};
Result<SocketPair> socket_pair(int type);

}  // namespace skep::os
