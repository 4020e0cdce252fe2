// Resolves a process's user ("uid[:gid]" or names) from the container's own /etc/passwd and
// /etc/group. The root file system is a list of directories, top first: the layers of an unmounted
// snapshot, or a running process's root. Files are opened so that no symbolic link can escape it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace skep::containerd {

struct User {
  uint32_t uid = 0;
  uint32_t gid = 0;
  std::vector<uint32_t> groups;  // supplementary; the first is `gid`
};

using RootLayers = std::vector<std::filesystem::path>;

// Resolves `text`, "USER[:GROUP]" or empty for root. `groups` are additional groups, by name or id.
// Throws Failure(SKEP_E_INVALID) "unable to find user NAME: ...".
User resolve_user(const std::string& text, const std::vector<std::string>& groups,
                  const RootLayers& layers);

}  // namespace skep::containerd
