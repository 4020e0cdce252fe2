// Detects systemd. An environment variable or a folder alone proves nothing, because a playground
// or a shell may have inherited it. Any thread may call these functions.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <unistd.h>

#include <cstdlib>
#include <string>

#include "sdk/os/files.hpp"

namespace skep::os {

// Whether systemd is the machine's init, and manages a cgroup v2 hierarchy.
inline bool systemd_owns_cgroups() {
  return read_or_empty("/proc/1/comm") == "systemd\n" && access("/run/systemd/system", F_OK) == 0 &&
         access("/sys/fs/cgroup/cgroup.controllers", F_OK) == 0;
}

// Whether systemd has started this very process, as a command of a unit.
inline bool is_systemd_service() {
  const char* pid = std::getenv("SYSTEMD_EXEC_PID");
  return pid != nullptr && pid == std::to_string(getpid());
}

}  // namespace skep::os
