// Runs a plain process as a container, with a given network namespace, cgroups and the requested
// bind mounts. There is no image or other isolation. An exec process runs as a sibling.
//
// The process's parent is a keeper: a detached process that waits for the exit and persists it, so
// that a restarted driver can report it. All state is in the container's folder. A lock there is
// held from the decision to start until `started` is written.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace wrong_driver {

struct Launch {
  std::string folder;                // the container's or the exec's; must exist
  std::vector<std::string> cgroups;  // its cgroup folders; created
  std::string program;               // absolute
  std::vector<std::string> argv;
  std::vector<std::string> env;
  std::string netns;
  std::string working_dir;
  std::vector<std::pair<std::string, std::string>> binds;  // source, target
  // The standard streams; empty: none. Opening a FIFO blocks.
  std::string input, output, errors;
  // A process whose namespaces and files it shares, in place of `netns` and `binds`; 0: none.
  pid_t beside = 0;
};

struct Moment {
  long seconds = 0;
  long nanoseconds = 0;
};
struct Started {
  pid_t pid = 0;
  pid_t keeper = 0;
  Moment at;
};
struct Exit {
  int code = 0;
  Moment at;
};

// Starts the process once; returns true if this call did. Waits for a start in progress. Throws
// std::system_error.
bool launch(const Launch& launch);
// Waits until no start is in progress.
void settle(const std::string& folder);
// Read from the state files; nullopt: not yet.
std::optional<Started> started_of(const std::string& folder);
std::optional<Exit> exit_of(const std::string& folder);

// The process and memory cgroup folders for a request's cgroup path. They are identical on a
// unified hierarchy.
std::string process_group(const std::string& path);
std::string memory_group(const std::string& path);
// Creates the memory cgroup and sets its limit. Throws std::system_error.
void limit_memory(const std::string& path, int64_t bytes);
// Whether the cgroup had an OOM kill; false if it doesn't exist.
bool ran_out_of_memory(const std::string& path);

std::vector<pid_t> processes_in(const std::string& cgroup);
// Kills the cgroup's processes and removes it. Returns false if it remains after 5 s.
bool end_group(const std::string& cgroup);

}  // namespace wrong_driver
