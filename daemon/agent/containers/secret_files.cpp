// The tmpfs allows execution, because configs are often scripts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/secret_files.hpp"

#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "daemon/agent/containers/container_files.hpp"
#include "daemon/base/folders.hpp"
#include "sdk/os/fail.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

tl::unexpected<Error> secrets_failure(const std::string& what) {
  return fail(ErrorKind::internal, "can't " + what + ": " + std::generic_category().message(errno));
}

Status mount_memory(const std::string& folder) {
  // Linux has known "noswap" since 6.4.
  for (const char* options : {"mode=0700,noswap", "mode=0700"}) {
    if (mount("tmpfs", folder.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, options) == 0) return {};
  }
  return secrets_failure("mount a tmpfs at " + folder);
}

}  // namespace

std::string secrets_folder(const AgentOptions& options) {
  return options.run_dir + "/secrets";
}

std::string secret_file_path(const std::string& folder, size_t index) {
  return folder + "/" + std::to_string(index);
}

Status write_secret_files(const std::string& folder, const std::vector<SecretFile>& files) {
  SKEP_TRY(remove_secret_files(folder));
  SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  SKEP_TRY(mount_memory(folder));
  for (size_t i = 0; i < files.size(); ++i) {
    const SecretFile& file = files[i];
    const std::string path = secret_file_path(folder, i);
    if (const os::Result<> written = os::write_file(path, *file.data); !written)
      return fail_errno("can't make the file for " + file.target, written.error().number);
    if (chown(path.c_str(), file.uid, file.gid) != 0 || chmod(path.c_str(), file.mode) != 0) {
      return secrets_failure("make the file for " + file.target);
    }
  }
  return {};
}

Status remove_secret_files(const std::string& folder) {
  // The files go first: a container that binds the node's root holds a copy of the mount. That the
  // mount point itself stays is expected, and any other error comes again below.
  std::error_code still_mounted;
  std::filesystem::remove_all(folder, still_mounted);
  if (still_mounted) umount2(folder.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  return remove_folder(folder);
}

}  // namespace skep::agent
