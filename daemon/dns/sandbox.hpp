// Takes the rights of skep-dns away before it reads the first query.
//
// The process gets a user and a group that nobody else has, and so loses its capabilities. A seccomp
// filter leaves it memory, timers and IP sockets. It can open no file and start no program. Other
// calls fail with EPERM. What needs more is done by root_process.hpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"

namespace skep::dns {

// Can't be undone. Requires: the process is root, has one thread, and has made its event loop.
Status enter_sandbox();

}  // namespace skep::dns
