// Tests reading usage from copies of the kernel's files, for both versions of cgroups, and parsing
// the output of ps.
// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "daemon/api/usage/container_usage.hpp"
#include "daemon/api/usage/process_table.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::api::test {
namespace {

// The container c0ffee, whose first process is 7.
struct KernelFiles {
  KernelFiles() {
    container.id = "c0ffee";
    container.pid = 7;
  }
  void put(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(root + path).parent_path());
    std::ofstream(root + path) << text;
  }

  const testing::TemporaryFolder folder;
  const std::string root = folder.path();
  agent::Container container;
};

TEST_CASE("usage is read from cgroup v2, also if the first process has moved into a child") {
  const KernelFiles files;
  const std::string cgroup = "/sys/fs/cgroup/skep/c0ffee/";
  files.put("/sys/fs/cgroup/cgroup.controllers", "");
  files.put("/proc/7/cgroup", "0::/skep/c0ffee/init.scope\n");
  files.put(cgroup + "cpu.stat", "usage_usec 5\nuser_usec 3\nsystem_usec 2\nthrottled_usec 1\n");
  files.put(cgroup + "memory.current", "1000\n");
  files.put(cgroup + "memory.max", "max\n");
  files.put(cgroup + "memory.stat", "anon 600\ninactive_file 300\nfile 350\n");
  files.put(cgroup + "memory.events", "oom 3\noom_kill 2\n");
  files.put(cgroup + "io.stat", "8:16 rbytes=10 wbytes=20 rios=1\n");
  files.put(cgroup + "cgroup.procs", "9\n");
  files.put(cgroup + "init.scope/cgroup.procs", "7\n");
  files.put("/proc/7/net/dev",
            "Inter-| Receive\n face |bytes\n    lo: 9 9 0 0 0 0 0 0 9 9 0 0 0 0 0 0\n"
            "  eth0:100 2 0 0 0 0 0 0 300 4 0 1 0 0 0 0\n");
  ContainerUsage usage =
      read_container_usage(files.container, UsageDetail::all, files.root).value();
  CHECK(usage.cpu_ns == 5000);
  CHECK(usage.throttled_ns == 1000);
  CHECK(usage.active_memory_bytes() == 700);
  CHECK(usage.memory_bytes_max == UINT64_MAX);
  CHECK(usage.cache_bytes == 350);
  CHECK(usage.memory.at("anon") == 600);
  CHECK(usage.oom_kills == 2);
  CHECK(usage.disks.at(0).minor_number == 16);
  CHECK(usage.disks.at(0).written_bytes == 20);
  CHECK(usage.networks.size() == 1);
  CHECK(usage.networks["eth0"]["rx_bytes"] == 100);
  CHECK(usage.networks["eth0"]["tx_bytes"] == 300);
  CHECK((read_container_pids(files.container, files.root).value() == std::set<int64_t>{7, 9}));
}

TEST_CASE("usage is read from cgroup v1") {
  const KernelFiles files;
  files.put("/proc/7/cgroup", "9:name=systemd:/\n4:cpu,cpuacct:/skep/c0ffee\n0::/\n");
  const auto put = [&](const std::string& controller, const std::string& name, const char* text) {
    files.put("/sys/fs/cgroup/" + controller + "/skep/c0ffee/" + controller + "." + name, text);
  };
  put("cpuacct", "usage", "5\n");
  put("memory", "usage_in_bytes", "1000\n");
  put("memory", "limit_in_bytes", "4096\n");
  put("memory", "stat", "inactive_file 1\ntotal_inactive_file 300\n");
  put("pids", "current", "2\n");
  put("blkio", "throttle.io_service_bytes_recursive", "8:0 Read 10\n8:0 Write 20\nTotal 30\n");
  const ContainerUsage usage =
      read_container_usage(files.container, UsageDetail::all, files.root).value();
  CHECK(usage.cpu_ns == 5);
  CHECK(usage.active_memory_bytes() == 700);
  CHECK(usage.memory_bytes_max == 4096);
  CHECK(usage.pids == 2);
  REQUIRE(usage.disks.size() == 1);
  CHECK(usage.disks[0].read_bytes == 10);
  CHECK(usage.disks[0].written_bytes == 20);
}

TEST_CASE("a process id that another container has taken shows nothing") {
  const KernelFiles files;
  files.put("/proc/7/cgroup", "0::/skep/decade\n");
  CHECK_FALSE(read_container_usage(files.container, UsageDetail::all, files.root).has_value());
  CHECK_FALSE(read_container_pids(files.container, files.root).has_value());
}

TEST_CASE("top keeps the container's rows of ps, with whole commands") {
  const std::string printed = "UID    PID CMD\nroot     1 init\nweb     17 sh -c  'a b'\n";
  const ProcessTable table = select_processes(printed, {17}).value();
  CHECK((table.titles == std::vector<std::string>{"UID", "PID", "CMD"}));
  REQUIRE(table.rows.size() == 1);
  CHECK((table.rows[0] == std::vector<std::string>{"web", "17", "sh -c  'a b'"}));
  CHECK(select_processes("error: bad option\n", {17}).error().message ==
        "ps printed no column PID, but: error: bad option");
}

}  // namespace
}  // namespace skep::api::test
