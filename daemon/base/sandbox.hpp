// Takes the rights of skep-dns and skep-ports away before they read from the network.
//
// The process gets a user and a group that nobody else has, and so loses its capabilities. A
// seccomp filter leaves it memory, timers and IP sockets. It can open no file and start no program.
// Other calls fail with EPERM, except in a build with a sanitizer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"

namespace skep::base {

// The user and group ids of the sandboxed processes; Debian assigns them to no account. If these
// processes ran as `nobody`, any other process of that user could kill them.
enum class SandboxUser : uint16_t { resolver = 65'053, relay = 65'062 };

// Can't be undone. Requires: the process is root, has one thread, and has made its event loop.
Status enter_sandbox(SandboxUser user);

}  // namespace skep::base
