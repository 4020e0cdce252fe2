// What skepd and skep-ports say to each other. A skep-ports may be older than its skepd, which asks
// it for its sockets and then replaces it. So `list` and its answer may never change.
//
// The messages are those of base/link.hpp. A socket's id is its inode number.
//
//   hold ID [TARGET CIDR...]   Keep the attached socket. Clients of an IPv6 socket that are in these
//                              ranges are relayed to the same port at the IPv4 address TARGET.
//   drop ID                    Close it.
//   sync                       The answer is "done PROGRAM", with the inode number of the program.
//   list                       The same, after one message "socket" for each socket.
//
// skep-ports is started with the link's listening socket as its standard input, and with that
// socket's path as its argument.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/resource.h>
#include <sys/stat.h>

#include <string>

namespace skep::ports {

// The inode number of the file at `path`, as text; empty if there is none. [any thread]
inline std::string program_identity(const std::string& path) {
  struct stat found {};
  return ::stat(path.c_str(), &found) == 0 ? std::to_string(found.st_ino) : "";
}

// Raises this process's limit on open files as far as it may. Each port takes two. [any thread]
inline void allow_many_sockets() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  files.rlim_cur = files.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &files);
}

}  // namespace skep::ports
