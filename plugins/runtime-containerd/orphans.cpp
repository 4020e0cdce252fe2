// Finds orphaned shims by scanning /proc. To be safe against PID reuse, it opens a pidfd, rereads
// the command line, and then signals through the pidfd.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/orphans.hpp"

#include <fcntl.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <optional>
#include <system_error>
#include <thread>
#include <vector>

#include "runtime-containerd/text.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/sha256.hpp"
#include "sdk/os/text.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

namespace {

constexpr auto kOrphanPollInterval = 50ms;
constexpr auto kCleaningTime = 5s;  // containerd's timeout for each cleanup step
constexpr auto kTimeout = 3 * kCleaningTime;

struct Shim {
  pid_t pid = 0;
  std::string id;
};

// The container that this shim serves. nullopt for another program or another containerd's shim.
std::optional<std::string> container_of(pid_t pid, const Config& config) {
  // Use getline: a stream iterator throws if the process exits during the read.
  std::ifstream file("/proc/" + std::to_string(pid) + "/cmdline");
  std::vector<std::string> arguments;
  for (std::string word; std::getline(file, word, '\0');) arguments.push_back(word);
  if (arguments.empty() ||
      !fs::path(arguments[0]).filename().string().starts_with("containerd-shim")) {
    return std::nullopt;
  }
  const auto value = [&](std::string_view name) -> std::string {
    for (size_t i = 1; i + 1 < arguments.size(); ++i) {
      if (arguments[i] == name) return arguments[i + 1];
    }
    return {};
  };
  std::error_code error;
  const std::string address = value("-address");
  if (address != config.address && !fs::equivalent(address, config.address, error)) {
    return std::nullopt;
  }
  if (value("-namespace") != config.space) return std::nullopt;
  return value("-id");
}

std::vector<Shim> shims_of(const std::set<std::string>& ids, const Config& config) {
  std::vector<Shim> found;
  std::error_code error;
  for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    const auto pid = os::parse_number<pid_t>(it->path().filename().native());
    const std::optional<std::string> id = pid ? container_of(*pid, config) : std::nullopt;
    if (id && ids.contains(*id)) found.push_back({*pid, *id});
  }
  return found;
}

bool serves_out_of_nothing(pid_t pid) {
  std::error_code error;
  const fs::path folder = fs::read_symlink("/proc/" + std::to_string(pid) + "/cwd", error);
  return !error && folder.string().ends_with(" (deleted)");
}

void kill_shim(const Shim& shim, const Config& config) {
  const int process = static_cast<int>(syscall(SYS_pidfd_open, shim.pid, 0));
  if (process < 0) return;  // the shim has exited
  if (container_of(shim.pid, config) == shim.id) {
    syscall(SYS_pidfd_send_signal, process, SIGKILL, nullptr, 0);
  }
  close(process);
}

// The path of the container's bundle: its shim's working directory, with the OCI spec and a log.
// Assumes that `config.state` is containerd's state directory. If that setting is wrong, we don't
// find leftover bundles, and they stay until containerd removes them at its next start.
fs::path bundle_of(const std::string& id, const Config& config) {
  return config.state / "io.containerd.runtime.v2.task" / config.space / id;
}

// Unmounts the bundle's root, which may be several mounts. The unmount is lazy, because a process
// that runc left may still use the root.
void unmount_root(const fs::path& bundle) {
  const fs::path root = bundle / "rootfs";
  // Make the mount private first, or unmounting would propagate to the sources of shared bind
  // mounts.
  while (mount(nullptr, root.c_str(), nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         umount2(root.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) {
  }
  if (errno == EINVAL || errno == ENOENT) return;  // nothing is mounted there
  const std::string reason = std::generic_category().message(errno);
  throw sdk::Failure(SKEP_E_INTERNAL, "can't unmount " + root.string() + ": " + reason);
}

// Removes a container's OCI bundle folder. It doesn't recurse into subfolders, because the
// container's root file system may still be mounted on one, and must not be emptied.
void remove_bundle(const fs::path& bundle) {
  std::error_code ignored;  // leftovers are small; containerd's next start removes them
  const fs::path work = fs::read_symlink(bundle / "work", ignored);
  std::vector<fs::path> content;
  for (fs::directory_iterator it(bundle, ignored), end; it != end; it.increment(ignored)) {
    content.push_back(it->path());
  }
  for (const fs::path& path : content) fs::remove(path, ignored);
  fs::remove(bundle, ignored);
  if (!work.empty()) fs::remove(work, ignored);
}

// The path of the socket of a container's shim. Its name is a hash of containerd's socket address,
// the containerd namespace and the container's id.
fs::path socket_of(const std::string& id, const Config& config) {
  const std::string digest = os::sha256_digest(config.address + "/" + config.space + "/" + id);
  return fs::path("/run/containerd/s") / digest.substr(digest.find(':') + 1);
}

// Finds the shims of the containers `ids` that have no containerd task, and returns whether there
// were any. Such a shim usually exits by itself, so it is killed only if its working directory has
// been deleted, or if the caller has `given_up` waiting.
bool look_once(const Config& config, const std::set<std::string>& ids,
               const std::function<bool(const std::string& id)>& has_task, bool given_up) {
  std::vector<Shim> shims = shims_of(ids, config);
  std::erase_if(shims, [&](const Shim& shim) { return has_task(shim.id); });
  for (const Shim& shim : shims) {
    if (given_up || serves_out_of_nothing(shim.pid)) kill_shim(shim, config);
  }
  return !shims.empty();
}

}  // namespace

bool has_orphans(const Config& config, const std::set<std::string>& ids,
                 const std::function<bool(const std::string& id)>& has_task) {
  return std::ranges::any_of(ids, [&](const std::string& id) {
    std::error_code ignored;
    return !has_task(id) &&
           (fs::exists(bundle_of(id, config), ignored) || !shims_of({id}, config).empty());
  });
}

void end_orphans(const Config& config, const std::set<std::string>& ids,
                 const std::function<bool(const std::string& id)>& has_task) {
  const auto deadline = std::chrono::steady_clock::now() + kTimeout;
  if (ids.empty()) return;
  Backoff backoff(2ms, kOrphanPollInterval);  // usually a shim is just exiting
  while (true) {
    const bool given_up = std::chrono::steady_clock::now() > deadline;
    if (!look_once(config, ids, has_task, given_up) || given_up) break;
    std::this_thread::sleep_for(backoff.next());
  }
  // Remove what the killed shims leave behind: each one's socket, and its bundle (working
  // directory) unless containerd removes that within kCleaningTime.
  const auto cleaned = std::chrono::steady_clock::now() + kCleaningTime;
  for (const std::string& id : ids) {
    // Remove the dead shim's socket. A failure is harmless: the container's next shim takes it
    // over.
    std::error_code ignored;
    const fs::path socket = socket_of(id, config);
    if (fs::exists(socket, ignored) && !has_task(id)) fs::remove(socket, ignored);
    const fs::path bundle = bundle_of(id, config);
    if (!fs::exists(bundle, ignored) || has_task(id)) continue;
    while (fs::exists(bundle, ignored) && std::chrono::steady_clock::now() < cleaned) {
      std::this_thread::sleep_for(kOrphanPollInterval);
    }
    if (!fs::exists(bundle, ignored) || has_task(id)) continue;
    unmount_root(bundle);
    remove_bundle(bundle);
  }
}

// Assumes that the state folder is at the shim's default path, which is the same for runc and crun.
// remove_bundle() doesn't recurse, which is enough here: the folder holds only a few files.
void remove_runc_state(const Config& config, const std::string& id) {
  remove_bundle(fs::path("/run/containerd/runc") / config.space / id);
}

}  // namespace skep::containerd
