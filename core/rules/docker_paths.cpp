// Redirects binds of Docker's socket and data folder to skep's equivalents. Paths are normalised
// before they are compared, but symlinks are not followed.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/docker_paths.hpp"

#include <algorithm>
#include <array>

#include "core/rules/mounts.hpp"
#include "core/rules/validate.hpp"

namespace skep::model {
namespace {

constexpr std::string_view kDockerFolder = "/var/lib/docker";

struct Counterpart {
  std::string_view dockers;
  std::string NodePaths::*ours;
};

constexpr std::array kCounterparts = {
    Counterpart{"/var/run/docker.sock", &NodePaths::api_socket},
    Counterpart{"/run/docker.sock", &NodePaths::api_socket},
    Counterpart{"/var/lib/docker/containers", &NodePaths::logs},
    Counterpart{"/var/lib/docker/volumes", &NodePaths::volumes},
};

bool is_within(std::string_view path, std::string_view folder) {
  return path.starts_with(folder) && (path.size() == folder.size() || path[folder.size()] == '/');
}

// The normalised source path of a bind. Empty for other mounts, and for a relative path.
std::string bound_path(const Mount& mount) {
  const bool is_path = mount.type == MountType::bind && mount.source.starts_with('/');
  return is_path ? clean_path(mount.source) : "";
}

const Counterpart* counterpart_of(const std::string& path) {
  for (const Counterpart& one : kCounterparts) {
    if (is_within(path, one.dockers)) return &one;
  }
  return nullptr;
}

}  // namespace

bool wants_host_paths(const ServiceSpec& spec) {
  return label_value(spec.labels, kApiLabel) == "host" &&
         std::ranges::any_of(spec.task.container.mounts, [](const Mount& mount) {
           const std::string path = bound_path(mount);
           return counterpart_of(path) || is_within(path, kDockerFolder);
         });
}

bool wants_read_api(const ServiceSpec& spec) {
  return label_value(spec.labels, kApiLabel) == "read";
}

bool binds_socket_read_only(const TaskSpec& task) {
  if (task.binds_host_paths || task.reads_api_only) return false;
  bool is_bound = false;
  for (const Mount& mount : task.container.mounts) {
    const Counterpart* one = counterpart_of(bound_path(mount));
    if (!one || one->ours != &NodePaths::api_socket) continue;
    if (!mount.read_only) return false;
    is_bound = true;
  }
  return is_bound;
}

std::vector<Mount> node_mounts(const TaskSpec& task, const NodePaths& paths) {
  std::vector<Mount> mounts;
  for (const Mount& mount : task.container.mounts) {
    const std::string path = task.binds_host_paths ? "" : bound_path(mount);
    if (path != kDockerFolder) {
      mounts.push_back(mount);
      if (const Counterpart* one = counterpart_of(path)) {
        mounts.back().source = paths.*one->ours + path.substr(one->dockers.size());
      }
      continue;
    }
    for (const Counterpart& one : kCounterparts) {
      if (!is_within(one.dockers, path)) continue;
      // A bind of /var/lib/docker becomes one mount for each subfolder that skep has an equivalent
      // of. Insert it at the front, so that a user's mount at the same target overrides it.
      Mount& part = *mounts.insert(mounts.begin(), mount);
      part.source = paths.*one.ours;
      part.target += one.dockers.substr(path.size());
    }
  }
  return mounts;
}

const Mount* bind_around_socket(const std::vector<Mount>& mounts, const NodePaths& paths) {
  for (const Mount& folder : mounts) {
    if (bound_path(folder) != "/run" && bound_path(folder) != "/var/run") continue;
    const std::string place = clean_path(folder.target + "/docker.sock");
    for (const Mount& inner : mounts) {
      if (inner.source != paths.api_socket) continue;
      const std::string target = clean_path(inner.target);
      // In most images /var/run is a link to /run.
      const bool is_linked = place == "/run/docker.sock" && target == "/var/run/docker.sock";
      if (target == place || is_linked) return &folder;
    }
  }
  return nullptr;
}

std::vector<Mount> split_bind(const Mount& folder, const std::vector<std::string>& names) {
  std::vector<Mount> parts(1);
  parts.front().type = MountType::tmpfs;
  parts.front().target = folder.target;
  parts.front().read_only = folder.read_only;
  parts.front().tmpfs = TmpfsOptions{.mode = 0755};
  for (const std::string& name : names) {
    Mount& part = parts.emplace_back(folder);
    part.source += "/" + name;
    part.target += "/" + name;
    if (part.bind) part.bind->create_mountpoint = false;
  }
  return parts;
}

std::string docker_paths_warning(const TaskSpec& task) {
  for (const Mount& mount : task.container.mounts) {
    const std::string path = task.binds_host_paths ? "" : bound_path(mount);
    if (!is_within(path, kDockerFolder) || counterpart_of(path)) continue;
    return "of Docker's data folder, skep has only containers (the logs) and volumes" +
           (path == kDockerFolder ? "" : ", so " + path + " is the machine's own path");
  }
  return {};
}

}  // namespace skep::model
