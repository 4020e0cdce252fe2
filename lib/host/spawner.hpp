// The single thread that starts all helper processes, the child processes in which drivers run.
//
// A helper asks the kernel to kill it when its parent dies (PR_SET_PDEATHSIG). For the kernel, the
// parent is the *thread* that created the process: a helper spawned by a pool thread dies when that
// thread exits, though the daemon still runs. So one thread spawns them all; it starts on first use
// and never exits. tests/unit/plugin_host shows both behaviours.
//
// The thread also reaps killed processes that don't exit immediately (on a hung disk, for example),
// so that no caller has to wait.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <string>

#include "core/base/result.hpp"

namespace skep::host {

struct ChildPlan {
  std::string program;  // path
  std::string name;     // argv[1], shown in process listings
  // The caller keeps these descriptors; the child gets copies.
  int socket = -1;  // becomes 3
  int file = -1;    // becomes 4
  int output = -1;  // becomes 1 and 2
};

struct Child {
  pid_t pid = -1;
  int pidfd = -1;  // the caller closes it
};

// Starts a helper process. That is done on a thread that never exits, because a helper is killed
// when the thread that started it ends. Returns after the exec, or with the reason it failed. The
// child has only descriptors 0 to 4, default signal handling, and its own session, so that Ctrl-C
// in a terminal reaches only the daemon. Blocks for about a millisecond. [any-thread]
Result<Child> spawn_child(const ChildPlan& plan);

// For tests only. Like spawn_child(), but forks on the calling thread, so the child is killed when
// that thread exits.
Result<Child> spawn_child_here(const ChildPlan& plan);

// Reaps a killed process, now or later. Takes ownership of `pidfd`. Never blocks. [any-thread]
void reap_later(int pidfd);

}  // namespace skep::host
