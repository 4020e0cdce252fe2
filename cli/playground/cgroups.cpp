// Removing cgroups: rmdir from the leaves up, in each hierarchy.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/cgroups.hpp"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <vector>

#include "cli/playground/process.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;

// A process that was killed holds its cgroup until the kernel has torn it down.
constexpr milliseconds kEmptyLimit{5'000};

std::vector<fs::path> hierarchies() {
  const fs::path root = "/sys/fs/cgroup";
  std::vector<fs::path> all = {root};  // v2 only
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(root, error)) {
    if (entry.is_directory(error) && !entry.is_symlink(error)) all.push_back(entry.path());
  }
  return all;
}

// Returns true if the directory is gone. The kernel owns a cgroup's files, so only rmdir works.
bool remove_tree(const fs::path& path) {
  std::error_code error;
  std::vector<fs::path> below;
  // A range-for would throw if the directory vanished during iteration, as when a dying shim
  // removes it.
  for (fs::directory_iterator at(path, error), end; !error && at != end; at.increment(error)) {
    std::error_code ignored;
    if (at->is_directory(ignored)) below.push_back(at->path());
  }
  for (const fs::path& child : below) remove_tree(child);
  return rmdir(path.c_str()) == 0 || errno == ENOENT;
}

}  // namespace

Status remove_node_cgroups(const std::string& node_name) {
  thaw_node_cgroups(node_name);  // a killed process ends only once it is thawed
  for (const fs::path& hierarchy : hierarchies()) {
    const fs::path path = hierarchy / "skep" / node_name;
    if (!wait_until(kEmptyLimit, [&] { return remove_tree(path); })) {
      return fail(ErrorKind::deadline,
                  "the cgroup " + path.string() + " still has processes in it");
    }
    // The parent cgroup stays if another node or the host's own skepd is using it.
    rmdir((hierarchy / "skep").c_str());
  }
  return {};
}

void thaw_node_cgroups(const std::string& node_name) {
  std::error_code ignored;  // a vanished cgroup has nothing to thaw
  const fs::path top = "/sys/fs/cgroup/freezer/skep/" + node_name;
  for (fs::recursive_directory_iterator at(top, ignored), end; at != end; at.increment(ignored)) {
    if (at->path().filename() == "freezer.state") (void)os::write_file(at->path(), "THAWED");
  }
}

}  // namespace skep::cli::playground
