// Keeps one container's secrets and configs in memory, as files in a tmpfs.
//
// The files are numbered, so nothing that a user names becomes a path on the node. Blocks; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/model/result.hpp"
#include "daemon/agent/options.hpp"

namespace skep::agent {

// A secret or a config, as the container sees it.
struct SecretFile {
  std::string target;  // absolute, in the container
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t mode = 0;
  std::shared_ptr<const std::string> data;  // never null
};

// The folder that has a tmpfs for each container, named by its id.
std::string secrets_folder(const AgentOptions& options);
// Where write_secret_files() puts the file with this index.
std::string secret_file_path(const std::string& folder, size_t index);

// Mounts a new tmpfs at `folder`, in place of any earlier one, and fills it. Owners and modes are as
// given, whatever the umask. Errors: internal.
Status write_secret_files(const std::string& folder, const std::vector<SecretFile>& files);
// Removes the files, the tmpfs and the folder, as far as they exist. Errors: internal.
Status remove_secret_files(const std::string& folder);

}  // namespace skep::agent
