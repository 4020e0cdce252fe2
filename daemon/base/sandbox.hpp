// Drops the privileges of the skep-dns and skep-ports processes before they read from the network.
//
// The process switches to a dedicated user and group, and so loses its capabilities. A seccomp
// filter then allows only system calls for memory, timers and IP sockets, so it can't open files or
// start programs. Other system calls fail with EPERM, except in a build with a sanitizer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"

namespace skep::base {

// The user and group ids of the sandboxed processes; Debian assigns them to no account. If these
// processes ran as `nobody`, any other process of that user could kill them.
enum class SandboxUser : uint16_t { resolver = 65'053, relay = 65'062, acme = 65'080 };

// Switches to `user` and installs the seccomp filter, irreversibly. Requires: the process is root,
// has one thread, and has already created its event loop.
Status enter_sandbox(SandboxUser user);

}  // namespace skep::base
