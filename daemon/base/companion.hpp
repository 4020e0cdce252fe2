// Starts skepd's companions: the processes skep-socket, skep-ports and skep-dns, which keep running
// while skepd is stopped.
//
// skepd makes a listening Unix socket, so it can connect before the companion is ready. The
// companion gets that socket, and its path as the only argument. The next skepd finds it again by
// connecting there. The process that skepd starts, the launcher, forks and exits at once. So a
// companion isn't skepd's child, and can't become its zombie. It decides by itself when to exit.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "sdk/os/process.hpp"

namespace skep::base {

// The descriptor numbers under which a companion inherits its sockets.
inline constexpr int kCompanionListener = 3;
inline constexpr int kCompanionLink = 4;

struct CompanionOptions {
  std::string program;
  std::string path;            // of the listening socket
  int link = os::kNullDevice;  // a connection to skepd, if the companion doesn't accept one
  int errors = STDERR_FILENO;
};

// Returns the launcher, without waiting for it. All descriptors stay the caller's. Errors:
// internal.
Result<os::Child> start_companion(const CompanionOptions& options, int listener);

struct LinkedCompanion {
  Descriptor link;  // non-blocking
  os::Child launcher;
};
// Replaces the socket at the path with a new one of `type`, starts a companion on it, and connects.
Result<LinkedCompanion> replace_companion(const CompanionOptions& options, int type);

// Blocks until the launcher of `program` has exited. Errors: internal, with the launcher's reason.
Status await_companion(os::Child& launcher, const std::string& program);

// For a companion's main(): the absolute path of its socket. Exits if skepd hasn't started the
// process.
std::string companion_path(int argc, char** argv);
// Ends the launcher, with errno as its status if the fork fails. Returns in the companion, which
// has its own session, ignores SIGPIPE, and may open as many files as the hard limit allows.
void become_companion();

}  // namespace skep::base
