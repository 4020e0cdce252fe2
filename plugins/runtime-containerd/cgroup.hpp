// Reads a container's usage and OOM kills directly from its cgroup, and removes the empty cgroup
// that a killed shim leaves behind. Supports v1, hybrid and v2. Setting limits is left to runc. The
// cgroup may be missing: an exited container has no usage.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace skep::containerd {

struct CgroupUsage {
  uint64_t memory_bytes = 0;
  uint64_t cpu_ns = 0;
  uint64_t pids = 0;
};

// Reads a cgroup's usage. `path` is relative to the cgroup mounts: "/skep/NODE/ID". [any-thread]
std::optional<CgroupUsage> read_usage(const std::string& path);
// True if the kernel OOM-killed a process in the cgroup. False if that can't be determined.
bool was_oom_killed(const std::string& path);
// Kills what is left in the container's cgroup and removes it with its children, in every
// hierarchy. Blocks. Throws Failure(SKEP_E_BUSY) if it still has processes after 5 s.
void remove_cgroup(const std::string& path);
// Freezes or thaws the cgroup without containerd's knowledge, and doesn't wait for the result.
// Returns false if that can't be requested, as when the cgroup is gone.
bool set_frozen(const std::string& path, bool frozen);
// Whether the kernel counts swap for each cgroup. If not, runc refuses a limit on swap.
bool can_limit_swap();
// True on a machine whose controllers are all in cgroup v2.
bool is_unified();

}  // namespace skep::containerd
