// Reads cgroupfs. In v1 each controller has its own tree under /sys/fs/cgroup, and hybrid machines
// also have "unified". In v2 the only tree is /sys/fs/cgroup itself.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/cgroup.hpp"

#include <signal.h>
#include <sys/klog.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <thread>
#include <vector>

#include "sdk/os/files.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace fs = std::filesystem;

namespace {

const fs::path kMountPoint = "/sys/fs/cgroup";
constexpr std::chrono::seconds kRemovalLimit{5};
constexpr std::chrono::milliseconds kRemovalInterval{10};

std::optional<uint64_t> read_number(const fs::path& file) {
  std::ifstream in(file);
  uint64_t number = 0;
  return in >> number ? std::optional(number) : std::nullopt;
}

// The value of `key` in a file of "key value" lines.
std::optional<uint64_t> read_keyed(const fs::path& file, const std::string& key) {
  std::ifstream in(file);
  std::string name;
  uint64_t value = 0;
  while (in >> name >> value) {
    if (name == key) return value;
  }
  return std::nullopt;
}

fs::path below(const fs::path& root, const std::string& path) {
  return root.string() + path;
}

std::vector<fs::path> hierarchies() {
  if (is_unified()) return {kMountPoint};
  std::vector<fs::path> found;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(kMountPoint, error)) {
    if (entry.is_directory(error) && !entry.is_symlink(error)) found.push_back(entry.path());
  }
  return found;
}

// Removes a cgroup and its children. If processes prevent that, kills them and returns false.
bool remove_or_kill(const fs::path& folder) {
  if (rmdir(folder.c_str()) == 0 || errno != EBUSY) return true;
  std::error_code error;
  for (fs::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
    if (it->is_directory(error)) remove_or_kill(it->path());
  }
  std::ifstream processes(folder / "cgroup.procs");
  for (pid_t pid = 0; processes >> pid;) {
    if (pid > 0) kill(pid, SIGKILL);  // 0 is a process of another PID namespace
  }
  // runc freezes a container while it sets up its cgroups. If runc is killed then, it leaves a
  // frozen process, which in cgroup v1 survives even SIGKILL until it is thawed. Errors are
  // ignored: only cgroups of the freezer controller have this file, and the caller retries anyway.
  (void)os::write_file(folder / "freezer.state", "THAWED", /*flags=*/0);
  return false;
}

// Whether the kernel's log tells of an OOM kill in the cgroup or below it.
bool kernel_logged_oom(const std::string& path) {
  constexpr int kReadAll = 3;  // SYSLOG_ACTION_READ_ALL: the newest lines that fit
  std::string log(256 << 10, '\0');
  return klogctl(kReadAll, log.data(), static_cast<int>(log.size())) > 0 &&
         log.find(",task_memcg=" + path) != std::string::npos;
}

}  // namespace

bool is_unified() {
  std::error_code error;
  return fs::exists(kMountPoint / "cgroup.controllers", error);
}

bool set_frozen(const std::string& path, bool frozen) {
  const bool v2 = is_unified();
  const fs::path file = v2 ? below(kMountPoint, path) / "cgroup.freeze"
                           : below(kMountPoint / "freezer", path) / "freezer.state";
  const char* state = frozen ? (v2 ? "1" : "FROZEN") : (v2 ? "0" : "THAWED");
  return os::write_file(file, state, /*flags=*/0).has_value();
}

bool can_limit_swap() {
  std::error_code error;
  if (!is_unified()) return fs::exists(kMountPoint / "memory/memory.memsw.limit_in_bytes", error);
  // In cgroup v2 the root cgroup never has files for limits, so look for them in a child cgroup.
  for (const fs::directory_entry& entry : fs::directory_iterator(kMountPoint, error)) {
    if (fs::exists(entry.path() / "memory.max", error))
      return fs::exists(entry.path() / "memory.swap.max", error);
  }
  // No cgroup has the memory controller yet, as happens without systemd before the first container.
  // Assume that swap can be limited if the kernel supports swap at all.
  return fs::exists("/proc/swaps", error);
}

std::optional<CgroupUsage> read_usage(const std::string& path) {
  if (is_unified()) {
    const fs::path folder = below(kMountPoint, path);
    const auto memory = read_number(folder / "memory.current");
    const auto pids = read_number(folder / "pids.current");
    const auto cpu = read_keyed(folder / "cpu.stat", "usage_usec");
    if (!memory && !pids && !cpu) return std::nullopt;
    return CgroupUsage{memory.value_or(0), cpu.value_or(0) * 1000, pids.value_or(0)};
  }
  const auto memory = read_number(below(kMountPoint / "memory", path) / "memory.usage_in_bytes");
  const auto pids = read_number(below(kMountPoint / "pids", path) / "pids.current");
  const auto cpu = read_number(below(kMountPoint / "cpuacct", path) / "cpuacct.usage");
  if (!memory && !pids && !cpu) return std::nullopt;
  return CgroupUsage{memory.value_or(0), cpu.value_or(0), pids.value_or(0)};
}

bool was_oom_killed(const std::string& path) {
  const auto kills =
      is_unified()
          ? read_keyed(below(kMountPoint, path) / "memory.events", "oom_kill")
          : read_keyed(below(kMountPoint / "memory", path) / "memory.oom_control", "oom_kill");
  // Without an OOM counter, search the kernel's log: systemd removes a scope unit's cgroup, with
  // its counters, as soon as the last process has ended.
  return kills ? *kills > 0 : path.ends_with(".scope") && kernel_logged_oom(path);
}

void remove_cgroup(const std::string& path) {
  const auto deadline = std::chrono::steady_clock::now() + kRemovalLimit;
  while (true) {
    bool busy = false;
    for (const fs::path& root : hierarchies()) busy |= !remove_or_kill(below(root, path));
    if (!busy) return;
    if (std::chrono::steady_clock::now() > deadline) {
      throw sdk::Failure(SKEP_E_BUSY, "cgroup " + path + " still has processes");
    }
    std::this_thread::sleep_for(kRemovalInterval);
  }
}

}  // namespace skep::containerd
