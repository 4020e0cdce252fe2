// Stops the containers that have a volume whose FUSE server has died.
//
// Such a mount never works again, and a running container doesn't see a remount. So the container
// is failed, and gets a fresh mount when it restarts. A server that is merely slow is tolerated.
// docs/internals/containers.md#health has the reasons.
//
// Mounts are checked through /proc/PID/root, because the node's own path may be remounted already.
//
// Each check spawns a process. So the periodic scan covers only FUSE mounts, and checks a working
// mount once, however many containers share it. A mount that looks dead is checked for each
// container, because a container can redirect its own paths.
// SPDX-License-Identifier: Apache-2.0
#include <set>

#include "core/rules/mounts.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/linux/mounts.hpp"

namespace skep::agent {
namespace {

constexpr std::chrono::seconds kMountRoundPeriod{5};
// A FUSE mount counts as dead only after it looks disconnected in this many consecutive scans,
// because a working GlusterFS mount looks like that too while it reconnects.
constexpr int kDeadRoundsMin = 3;

// The device numbers of all FUSE mounts of a process, as one text. Empty if it has none, or has
// ended.
std::string fuse_devices(const std::string& process) {
  std::string devices;
  for (const os::Mount& one : os::mounts_of(process).value_or(std::vector<os::Mount>())) {
    if (one.type.starts_with("fuse")) devices += " " + std::to_string(one.device);
  }
  return devices;
}

// Returns the name of a volume of the container whose FUSE server has died, or "". `alive` caches
// the mounts that the current scan has found to work.
asio::awaitable<std::string> dead_volume(NodeContext& node, PathProbes& paths, const Container& row,
                                         std::set<std::string>& alive) {
  const std::string process = "/proc/" + std::to_string(row.pid);
  const auto devices = std::make_shared<std::string>();
  const std::function<Status()> read = [process, devices] {
    *devices = fuse_devices(process);
    return Status();
  };
  for (const ContainerMount& mount : row.mounts) {
    if (mount.driver.empty() || mount.driver == model::kLocalVolumeDriver) continue;
    warn_on_error(co_await node.disk.run(read), row.name);
    if (devices->empty()) break;
    if (alive.contains(mount.name + *devices)) continue;
    const Result<PathKind> kind = co_await paths.kind_of(process + "/root/" + mount.target);
    if (kind && *kind == PathKind::disconnected) co_return mount.name;
    alive.insert(mount.name + *devices);
  }
  co_return "";
}

asio::awaitable<void> stop_for_dead_volume(NodeContext& node, Containers& containers,
                                           std::shared_ptr<const Container> row,
                                           std::string volume) {
  const std::shared_ptr<const Container> now = node.table.get(row->id);
  if (!now || now->pid != row->pid || !node.owned.contains(row->id)) co_return;
  const std::string reason = "the mount of volume " + volume + " has lost its FUSE server";
  base::log_warning("agent", row->name + " is stopped: " + reason);
  node.owned.at(row->id)->note_failure(reason);
  const Result<bool> stopped = co_await containers.stop(row->id, "", std::nullopt);
  if (!stopped) base::log_warning("agent", row->name + ": " + stopped.error().message);
}

}  // namespace

asio::awaitable<void> watch_for_dead_mounts(NodeContext& node, Containers& containers) {
  // Use a separate path checker instead of node.paths, which checks bind mounts. Otherwise a hung
  // FUSE server could delay those checks.
  PathProbes paths(node.loop);
  std::map<int64_t, int> dead_rounds;  // in a row, by the container's PID
  while (true) {
    co_await async::sleep_for(kMountRoundPeriod);
    std::map<int64_t, int> before = std::exchange(dead_rounds, {});
    std::set<std::string> alive;
    const std::vector<std::shared_ptr<const Container>> rows = node.table.list();
    for (const std::shared_ptr<const Container>& row : rows) {
      if (row->state != ContainerState::running) continue;
      const std::string volume = co_await dead_volume(node, paths, *row, alive);
      if (volume.empty()) continue;
      if (const int rounds = before[row->pid] + 1; rounds < kDeadRoundsMin) {
        dead_rounds[row->pid] = rounds;
      } else {
        node.background.start(stop_for_dead_volume(node, containers, row, volume));
      }
    }
  }
}

}  // namespace skep::agent
