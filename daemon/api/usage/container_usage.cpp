// Reads a container's resource usage from /sys/fs/cgroup, which has one hierarchy per controller in
// cgroup v1, and a single hierarchy in v2. A metrics scrape reads a thousand small files, so for
// speed they are parsed without iostreams.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/container_usage.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <system_error>

#include "core/base/text.hpp"
#include "sdk/os/files.hpp"

namespace skep::api {
namespace {

constexpr size_t kChildCgroupsMax = 4096;  // a privileged container can make any number

// Removes the next field from `text`, and returns it. Empty at the end.
std::string_view take_field(std::string_view& text, char separator = ' ') {
  text.remove_prefix(std::min(text.find_first_not_of(separator), text.size()));
  const std::string_view field = text.substr(0, text.find(separator));
  text.remove_prefix(field.size());
  return field;
}

uint64_t leading_number(std::string_view text, uint64_t otherwise = 0) {
  return model::take_number<uint64_t>(text).value_or(otherwise);
}

// Finds `key`, such as "anon " or "rbytes=", at a word's start. Returns the number after it, or 0.
uint64_t number_after(std::string_view text, std::string_view key) {
  for (size_t at = text.find(key); at != text.npos; at = text.find(key, at + 1)) {
    if (at == 0 || text[at - 1] == '\n' || text[at - 1] == ' ')
      return leading_number(text.substr(at + key.size()));
  }
  return 0;
}

struct ContainerCgroup {
  std::string mounts;
  std::string path;  // "/skep/NODE/ID"
  bool is_v2 = false;

  std::string folder(const std::string& controller) const {
    return mounts + (is_v2 ? "" : "/" + controller) + path;
  }
  // Reads a file of the cgroup. `name` begins with its controller: "memory.stat".
  std::string text(const std::string& name) const {
    return os::read_or_empty(folder(name.substr(0, name.find('.'))) + "/" + name);
  }
  uint64_t number(const std::string& name, uint64_t otherwise = 0) const {
    return leading_number(text(name), otherwise);
  }
};

std::string proc_folder(const agent::Container& container, const std::string& root) {
  return root + "/proc/" + std::to_string(container.pid);
}

// Finds the container's cgroup in /proc/PID/cgroup. The path is cut after the container's id,
// because an init system in the container may have moved itself into a child cgroup.
std::optional<ContainerCgroup> find_cgroup(const agent::Container& container,
                                           const std::string& root) {
  if (container.pid <= 0) return std::nullopt;
  const std::string text = os::read_or_empty(proc_folder(container, root) + "/cgroup");
  for (std::string_view lines = text; !lines.empty();) {
    const std::string_view line = take_field(lines, '\n');
    const size_t id = line.find(container.id);
    const size_t begin = line.find('/');
    if (id == std::string::npos || begin > id) continue;
    ContainerCgroup cgroup;
    cgroup.mounts = root + "/sys/fs/cgroup";
    cgroup.path = line.substr(begin, line.find('/', id) - begin);
    cgroup.is_v2 = ::access((cgroup.mounts + "/cgroup.controllers").c_str(), F_OK) == 0;
    return cgroup;
  }
  return std::nullopt;
}

// Parses a cgroup's I/O counters: "8:0 rbytes=1 wbytes=2 ..." in cgroup v2, "8:0 Read 1" in v1.
std::vector<ContainerUsage::Disk> read_disk_usage(std::string_view lines) {
  std::vector<ContainerUsage::Disk> disks;
  while (!lines.empty()) {
    const std::string_view line = take_field(lines, '\n');
    const size_t colon = line.find(':');
    if (colon == line.npos) continue;
    const ContainerUsage::Disk disk{leading_number(line), leading_number(line.substr(colon + 1))};
    if (disks.empty() || disks.back().major_number != disk.major_number ||
        disks.back().minor_number != disk.minor_number) {
      disks.push_back(disk);
    }
    disks.back().read_bytes += number_after(line, "rbytes=") + number_after(line, "Read ");
    disks.back().written_bytes += number_after(line, "wbytes=") + number_after(line, "Write ");
  }
  return disks;
}

// Parses /proc/PID/net/dev, where each line has an interface ("eth0:") and sixteen counters.
std::map<std::string, ContainerUsage::Counters> read_interface_usage(std::string_view lines) {
  constexpr std::string_view kColumns[] = {"rx_bytes", "rx_packets", "rx_errors", "rx_dropped",
                                           "",         "",           "",          "",
                                           "tx_bytes", "tx_packets", "tx_errors", "tx_dropped"};
  std::map<std::string, ContainerUsage::Counters> interfaces;
  while (!lines.empty()) {
    std::string_view line = take_field(lines, '\n');
    std::string_view head = take_field(line, ':');
    const std::string name(take_field(head));
    if (line.empty() || name == "lo") continue;
    line.remove_prefix(1);
    ContainerUsage::Counters& counters = interfaces[name];
    for (const std::string_view column : kColumns) {
      const uint64_t value = leading_number(take_field(line));
      if (!column.empty()) counters[std::string(column)] = value;
    }
  }
  return interfaces;
}

}  // namespace

uint64_t ContainerUsage::active_memory_bytes() const {
  return memory_bytes - std::min(inactive_cache_bytes, memory_bytes);
}

std::optional<ContainerUsage> read_container_usage(const agent::Container& container,
                                                   UsageDetail detail, const std::string& root) {
  const std::optional<ContainerCgroup> cgroup = find_cgroup(container, root);
  if (!cgroup) return std::nullopt;
  const bool v2 = cgroup->is_v2;
  const std::string cpu = v2 || detail == UsageDetail::all ? cgroup->text("cpu.stat") : "";
  const std::string memory = cgroup->text("memory.stat");
  const auto cpu_ns = [&](const char* v2_key, const char* v1_file) {
    return v2 ? number_after(cpu, v2_key) * 1000 : cgroup->number(v1_file);
  };
  ContainerUsage usage;
  usage.cpu_ns = cpu_ns("usage_usec ", "cpuacct.usage");
  usage.memory_bytes = cgroup->number(v2 ? "memory.current" : "memory.usage_in_bytes");
  usage.anonymous_bytes = number_after(memory, v2 ? "anon " : "total_rss ");
  usage.cache_bytes = number_after(memory, v2 ? "file " : "total_cache ");
  usage.inactive_cache_bytes = number_after(memory, v2 ? "inactive_file " : "total_inactive_file ");
  if (detail == UsageDetail::load) return usage;

  usage.oom_kills =
      number_after(cgroup->text(v2 ? "memory.events" : "memory.oom_control"), "oom_kill ");
  usage.disks =
      read_disk_usage(cgroup->text(v2 ? "io.stat" : "blkio.throttle.io_service_bytes_recursive"));
  const std::string process = proc_folder(container, root);
  std::error_code gone;  // then there are no interfaces to read either
  if (!std::filesystem::equivalent(process + "/ns/net", root + "/proc/self/ns/net", gone)) {
    usage.networks = read_interface_usage(os::read_or_empty(process + "/net/dev"));
  }
  if (detail == UsageDetail::metrics) return usage;

  usage.cpu_user_ns = cpu_ns("user_usec ", "cpuacct.usage_user");
  usage.cpu_kernel_ns = cpu_ns("system_usec ", "cpuacct.usage_sys");
  usage.periods = number_after(cpu, "nr_periods ");
  usage.throttled_periods = number_after(cpu, "nr_throttled ");
  usage.throttled_ns =
      v2 ? number_after(cpu, "throttled_usec ") * 1000 : number_after(cpu, "throttled_time ");
  usage.memory_bytes_max = cgroup->number(v2 ? "memory.max" : "memory.limit_in_bytes", UINT64_MAX);
  usage.pids = cgroup->number("pids.current");
  for (std::string_view lines = memory; !lines.empty();) {
    std::string_view line = take_field(lines, '\n');
    const std::string key(take_field(line));
    if (!key.empty()) usage.memory[key] = leading_number(take_field(line));
  }
  return usage;
}

std::optional<std::set<int64_t>> read_container_pids(const agent::Container& container,
                                                     const std::string& root) {
  const std::optional<ContainerCgroup> cgroup = find_cgroup(container, root);
  if (!cgroup) return std::nullopt;
  std::set<int64_t> pids;
  std::vector<std::filesystem::path> folders = {std::filesystem::path(cgroup->folder("pids"))};
  for (size_t next = 0; next < folders.size() && next < kChildCgroupsMax; ++next) {
    std::ifstream lines(folders[next] / "cgroup.procs");
    for (int64_t pid = 0; lines >> pid;) pids.insert(pid);
    std::error_code gone;  // a cgroup that was removed has no processes
    for (std::filesystem::directory_iterator at(folders[next], gone), end; !gone && at != end;
         at.increment(gone)) {
      if (at->is_directory(gone)) folders.push_back(at->path());
    }
  }
  return pids;
}

}  // namespace skep::api
