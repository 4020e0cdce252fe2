// In v1 each controller has a tree of its own below /sys/fs/cgroup. In v2 that is the only tree.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/container_usage.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <system_error>

namespace skep::api {
namespace {

constexpr size_t kChildCgroupsMax = 4096;  // a privileged container can make any number

struct ContainerCgroup {
  std::string mounts;
  std::string path;  // "/skep/NODE/ID"
  bool is_v2 = false;

  std::string folder(const std::string& controller) const {
    return mounts + (is_v2 ? "" : "/" + controller) + path;
  }
  // `name` begins with its controller: "memory.stat".
  std::ifstream file(const std::string& name) const {
    return std::ifstream(folder(name.substr(0, name.find('.'))) + "/" + name);
  }
  uint64_t number(const std::string& name, uint64_t otherwise = 0) const {
    uint64_t value = 0;
    std::ifstream in = file(name);
    return in >> value ? value : otherwise;
  }
  ContainerUsage::Counters counters(const std::string& name) const {
    ContainerUsage::Counters all;
    std::ifstream in = file(name);
    uint64_t value = 0;
    for (std::string key; in >> key >> value;) all[key] = value;
    return all;
  }
};

std::string proc_folder(const agent::Container& container, const std::string& root) {
  return root + "/proc/" + std::to_string(container.pid);
}

// An init system moves itself into a child cgroup, so the path is cut after the container's id.
std::optional<ContainerCgroup> find_cgroup(const agent::Container& container,
                                           const std::string& root) {
  std::ifstream lines(proc_folder(container, root) + "/cgroup");
  for (std::string line; std::getline(lines, line);) {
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

// Lines are "8:0 rbytes=1 wbytes=2 ..." in v2, and "8:0 Read 1" in v1.
std::vector<ContainerUsage::Disk> read_disk_usage(std::ifstream lines) {
  std::vector<ContainerUsage::Disk> disks;
  for (std::string line; std::getline(lines, line);) {
    std::ranges::replace_if(
        line, [](char c) { return c == ':' || c == '='; }, ' ');
    std::istringstream words(line);
    ContainerUsage::Disk disk;
    if (!(words >> disk.major_number >> disk.minor_number)) continue;
    if (disks.empty() || disks.back().major_number != disk.major_number ||
        disks.back().minor_number != disk.minor_number) {
      disks.push_back(disk);
    }
    uint64_t value = 0;
    for (std::string key; words >> key >> value;) {
      if (key == "rbytes" || key == "Read") disks.back().read_bytes = value;
      if (key == "wbytes" || key == "Write") disks.back().written_bytes = value;
    }
  }
  return disks;
}

// Lines are "eth0:" and sixteen numbers.
std::map<std::string, ContainerUsage::Counters> read_interface_usage(const std::string& path) {
  constexpr std::string_view kColumns[] = {"rx_bytes", "rx_packets", "rx_errors", "rx_dropped",
                                           "",         "",           "",          "",
                                           "tx_bytes", "tx_packets", "tx_errors", "tx_dropped"};
  std::map<std::string, ContainerUsage::Counters> interfaces;
  std::ifstream lines(path);
  for (std::string line; std::getline(lines, line);) {
    const size_t colon = line.find(':');
    if (colon == std::string::npos) continue;
    line[colon] = ' ';
    std::istringstream words(line);
    std::string name;
    if (!(words >> name) || name == "lo") continue;
    for (const std::string_view column : kColumns) {
      uint64_t value = 0;
      words >> value;
      if (!column.empty()) interfaces[name][std::string(column)] = value;
    }
  }
  return interfaces;
}

}  // namespace

uint64_t ContainerUsage::active_memory_bytes() const {
  auto cache = memory.find("total_inactive_file");
  if (cache == memory.end()) cache = memory.find("inactive_file");
  return memory_bytes - (cache == memory.end() ? 0 : std::min(cache->second, memory_bytes));
}

std::optional<ContainerUsage> read_container_usage(const agent::Container& container,
                                                   const std::string& root) {
  const std::optional<ContainerCgroup> cgroup = find_cgroup(container, root);
  if (!cgroup) return std::nullopt;
  ContainerUsage usage;
  ContainerUsage::Counters cpu = cgroup->counters("cpu.stat");
  usage.periods = cpu["nr_periods"];
  usage.throttled_periods = cpu["nr_throttled"];
  usage.memory = cgroup->counters("memory.stat");
  usage.pids = cgroup->number("pids.current");
  if (cgroup->is_v2) {
    usage.cpu_ns = cpu["usage_usec"] * 1000;
    usage.cpu_user_ns = cpu["user_usec"] * 1000;
    usage.cpu_kernel_ns = cpu["system_usec"] * 1000;
    usage.throttled_ns = cpu["throttled_usec"] * 1000;
    usage.memory_bytes = cgroup->number("memory.current");
    usage.memory_bytes_max = cgroup->number("memory.max", UINT64_MAX);
    usage.disks = read_disk_usage(cgroup->file("io.stat"));
  } else {
    usage.cpu_ns = cgroup->number("cpuacct.usage");
    usage.cpu_user_ns = cgroup->number("cpuacct.usage_user");
    usage.cpu_kernel_ns = cgroup->number("cpuacct.usage_sys");
    usage.throttled_ns = cpu["throttled_time"];
    usage.memory_bytes = cgroup->number("memory.usage_in_bytes");
    usage.memory_bytes_max = cgroup->number("memory.limit_in_bytes", UINT64_MAX);
    usage.disks = read_disk_usage(cgroup->file("blkio.throttle.io_service_bytes_recursive"));
  }
  const std::string process = proc_folder(container, root);
  std::error_code gone;  // then there are no interfaces to read either
  if (!std::filesystem::equivalent(process + "/ns/net", root + "/proc/self/ns/net", gone)) {
    usage.networks = read_interface_usage(process + "/net/dev");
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
