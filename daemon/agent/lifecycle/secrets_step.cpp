// The container setup step that provides secrets and configs. They are files in a per-container
// tmpfs, each bind-mounted read-only at its target.
//
// Nothing is written to a disk. The tmpfs outlives skepd, so a running container keeps its files
// through a restart of the daemon. It is removed when the container has ended.
//
// A container that reloads gets one folder of the tmpfs as /run/secrets instead, in which files can
// come and go while it runs.
// SPDX-License-Identifier: Apache-2.0
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <set>
#include <system_error>

#include "core/rules/files.hpp"
#include "core/rules/project_folders.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/folders.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

// The folder in the tmpfs that a container sees if it reloads.
constexpr const char* kSharedFolder = "/shared";

// Mounts a new tmpfs at `folder`, in place of any earlier one. MS_NOEXEC is left out, because
// configs are often scripts.
Status mount_memory(const std::string& folder) {
  SKEP_TRY(remove_secret_files(folder));
  SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  // Fall back to mounting without "noswap", which needs Linux 6.4.
  for (const char* options : {"mode=0700,noswap", "mode=0700"}) {
    if (mount("tmpfs", folder.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, options) == 0) return {};
  }
  return fail_errno("can't mount a tmpfs at " + folder);
}

// The files are numbered, so nothing that a user names becomes a path on the node.
std::string secret_file_path(const std::string& folder, size_t index) {
  return folder + "/" + std::to_string(index);
}

// The file's owner and mode are as given, whatever the umask.
Status write_secret_file(const std::string& path, const SecretFile& file) {
  if (const os::Result<> written = os::write_file(path, *file.data); !written)
    return fail_errno("can't make the file for " + file.target, written.error().number);
  if (chown(path.c_str(), file.uid, file.gid) != 0 || chmod(path.c_str(), file.mode) != 0)
    return fail_errno("can't make the file for " + file.target);
  return {};
}

// Mounts a new tmpfs at `folder`, and fills it. Blocks. Errors: internal.
Status write_secret_files(const std::string& folder, const std::vector<SecretFile>& files) {
  SKEP_TRY(mount_memory(folder));
  for (size_t i = 0; i < files.size(); ++i)
    SKEP_TRY(write_secret_file(secret_file_path(folder, i), files[i]));
  return {};
}

// Leaves exactly `files` in kSharedFolder of the tmpfs at `folder`, which the first call mounts. A
// reader never sees a part of a file. Blocks. Errors: internal.
Status update_shared_folder(const std::string& folder, const std::vector<SecretFile>& files) {
  namespace fs = std::filesystem;
  const fs::path shared = folder + kSharedFolder;
  if (access(shared.c_str(), F_OK) != 0) SKEP_TRY(mount_memory(folder));
  SKEP_TRY(base::make_folder(shared, base::FolderMode::passable));
  std::set<fs::path> outdated;
  for (const fs::directory_entry& entry : fs::directory_iterator(shared))
    outdated.insert(entry.path());
  for (const SecretFile& file : files) {
    const fs::path path = shared / fs::path(file.target).filename();
    SKEP_TRY(write_secret_file(folder + "/draft", file));
    fs::rename(folder + "/draft", path);  // BlockingWork turns an exception into an error
    outdated.erase(path);
  }
  for (const fs::path& path : outdated) fs::remove(path);
  return {};
}

class SecretsStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  // Expands the templates early, so that a broken template stops an update before the old task is
  // taken away.
  asio::awaitable<Status> prefetch() override {
    if (has_files()) SKEP_CO_TRY(co_await expand_files());
    co_return Status();
  }

  asio::awaitable<Status> prepare() override {
    if (!has_files()) co_return Status();
    if (container_.config.spec.reloads()) {
      container_.mounts.push_back({.source = folder() + kSharedFolder,
                                   .target = std::string(model::kSecrets.folder),
                                   .read_only = true});
      co_return co_await reload();
    }
    SKEP_CO_TRY_ASSIGN(const std::vector<SecretFile> files, co_await expand_files());
    std::function<Status()> write = [files, in = folder()] {
      return write_secret_files(in, files);
    };
    SKEP_CO_TRY(co_await container_.node.disk.run(std::move(write)));
    for (size_t i = 0; i < files.size(); ++i) {
      container_.mounts.push_back(
          {.source = secret_file_path(folder(), i), .target = files[i].target, .read_only = true});
    }
    co_return Status();
  }

  asio::awaitable<Status> reload() override {
    SKEP_CO_TRY_ASSIGN(const std::vector<SecretFile> files, co_await expand_files());
    std::function<Status()> write = [files, in = folder()] {
      return update_shared_folder(in, files);
    };
    co_return co_await container_.node.disk.run(std::move(write));
  }

  asio::awaitable<Status> undo(Undo extent) override {
    if (extent < Undo::disconnect || !has_files()) co_return Status();
    std::function<Status()> remove = [in = folder()] { return remove_secret_files(in); };
    co_return co_await container_.node.disk.run(std::move(remove));
  }

 private:
  // Expands the templates in the secrets and configs. That can be slow even for a spec that is
  // within all limits. So after a slow expansion, this node pauses for an equally long time before
  // it starts another, which leaves the event loop time for other work.
  asio::awaitable<Result<std::vector<SecretFile>>> expand_files() {
    constexpr std::chrono::milliseconds kCostly{1};
    base::MonoTime& next = container_.node.next_expansion;
    while (base::mono_time() < next) co_await async::sleep_for(next - base::mono_time());
    const base::MonoTime start = base::mono_time();
    Result<std::vector<SecretFile>> files = container_.owner.secret_files();
    const auto took = base::mono_time() - start;
    const auto is_for_node = [](const SecretFile& file) {
      return file.target.starts_with(model::kUploadSecretsFolder);
    };
    if (files) std::erase_if(*files, is_for_node);
    if (took > kCostly) next = start + 2 * took;
    co_return files;
  }

  bool has_files() const {
    const model::ContainerSpec& spec = container_.config.spec.container;
    return std::ranges::any_of(model::kFileKinds, [&](const model::FileKind* kind) {
      return !(spec.*kind->references).empty();
    });
  }
  std::string folder() const {
    return secrets_folder(container_.node.options) + "/" + container_.config.id;
  }
};

}  // namespace

std::unique_ptr<ContainerStep> secrets_step(StepContext& container) {
  return std::make_unique<SecretsStep>(container);
}

std::string secrets_folder(const AgentOptions& options) {
  return options.run_dir + "/secrets";
}

Status remove_secret_files(const std::string& folder) {
  // Delete the secrets before unmounting their folder. A container that bind-mounts the node's "/"
  // has its own copy of this mount, in which they would stay readable. remove_all() is expected to
  // fail on the mount point itself; remove_folder() below reports any other error.
  std::error_code still_mounted;
  std::filesystem::remove_all(folder, still_mounted);
  if (still_mounted) umount2(folder.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  return remove_folder(folder);
}

}  // namespace skep::agent
