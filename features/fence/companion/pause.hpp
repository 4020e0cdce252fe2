// Pauses a container with SIGSTOP. A gate wouldn't do for a share, whose traffic leaves from the node itself.
//
// The cgroup's freezer wouldn't either: a backup thaws it, and so does a runtime that stops the container, which could then
// write beside its replacement. A stopped process ignores all but SIGCONT and SIGKILL. Needs root.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace skep::fence {

// The processes whose cgroup is named after the container. Reads all of /proc.
std::vector<pid_t> processes_of(const std::string& container);

void pause_container(const std::string& container);
void resume_container(const std::string& container);

}  // namespace skep::fence
