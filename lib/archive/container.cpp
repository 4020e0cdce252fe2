// The actions of skep-archive that serve the runtime driver: `docker cp`, and filling a volume from
// an image. The driver runs `skep-archive ACTION`; quoted names are fields of its request.
//
//   stat, read, write   one call of the interface skep.runtime.files/1, on a container's files
//   look                replies whether the image made of "layers" has a folder at "path"
//   populate            copies that folder to the folder "staging" in "volume"
//   discard             removes "staging" from "volume", if it is there
//
// The JSON request is read from descriptor 3. The reply, or {"code", "message"} on error, goes to
// descriptor 4. Descriptor 5 holds the driver's lock on the container's root or on the volume.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/openat2.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

#include <cerrno>
#include <csignal>
#include <ctime>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>

#include "lib/archive/copy.hpp"
#include "lib/archive/disk.hpp"

namespace skep::archiver {
namespace {

using nlohmann::json;

constexpr int kAnswerFd = 4;
constexpr int kLockFd = 5;
// Limits the memory for unpacking an archive, which may have a huge compression dictionary or very
// many folders.
constexpr rlim_t kMemoryBytesMax = 256 << 20;

// Runs `build` in a temporary mount namespace, and returns the detached mount that it makes. Its
// working directory is a tmpfs mounted on `folder`, with the subfolders "root" and "empty". The
// namespace is left at once, because its copies of the node's mounts would keep them all busy.
Result<Descriptor> mount_privately(const std::string& folder,
                                   const std::function<Result<Descriptor>()>& build) {
  const std::string what = "preparing to mount the container's root";
  const Descriptor node(open("/proc/self/ns/mnt", O_RDONLY));
  SKEP_TRY(must(node.get(), what));
  SKEP_TRY(must(unshare(CLONE_NEWNS), what));
  SKEP_TRY(must(mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), what));
  SKEP_TRY(must(mount("tmpfs", folder.c_str(), "tmpfs", 0, "mode=0700"), what));
  SKEP_TRY(must(chdir(folder.c_str()), what));
  for (const char* name : {"root", "empty"}) SKEP_TRY(must(mkdir(name, 0755), what));
  SKEP_TRY_ASSIGN(Descriptor tree, build());
  SKEP_TRY(must(setns(node.get(), CLONE_NEWNS), what));
  return tree;
}

// Builds the overlayfs option "lowerdir=". A mount's options must fit into one memory page, so each
// layer is named by a short symlink, created in the working directory.
Result<std::string> lowerdir_option(const std::vector<std::string>& layers) {
  std::string option = "lowerdir=";
  for (size_t i = 0; i < layers.size(); ++i) {
    SKEP_TRY(must(symlink(layers[i].c_str(), std::to_string(i).c_str()), "the image's layers"));
    option += (i == 0 ? "" : ":") + std::to_string(i);
  }
  return option;
}

// Mounts a containerd snapshot (a container's root file system) on the folder "root".
Status mount_snapshot(const json& snapshot) {
  const std::string type = snapshot.at("type");
  const std::string source = snapshot.at("source");
  std::string options;
  for (std::string option : snapshot.at("options")) {
    if (option.starts_with("lowerdir=")) {
      std::istringstream list(option.substr(option.find('=') + 1));
      std::vector<std::string> layers;
      for (std::string layer; std::getline(list, layer, ':');) layers.push_back(layer);
      SKEP_TRY_ASSIGN(option, lowerdir_option(layers));
    }
    options += (options.empty() ? "" : ",") + option;
  }
  return must_at(
      mount(source.c_str(), "root", type.c_str(), type == "bind" ? MS_BIND : 0, options.c_str()),
      "mounting the container's root");
}

Status add_mount(Tree& tree, const json& wanted) {
  const fs::path target = wanted.at("target").get<std::string>();
  const std::string what = "the mount at " + target.string();
  const bool is_there = wanted.at("type") == "bind";
  const std::string path = is_there ? wanted.at("source").get<std::string>() : "empty";
  Descriptor source(open(path.c_str(), O_PATH));
  SKEP_TRY(must_at(source.get(), what + ": " + path));
  if (const std::string subpath = wanted.value("subpath", ""); !subpath.empty())
    source = open_within(source, subpath, 0, RESOLVE_BENEATH);
  struct stat about {};
  SKEP_TRY(must_at(source ? fstat(source.get(), &about) : -1, what));
  if (!is_there) tree.placeholders = about.st_dev;
  const unsigned below = wanted.value("non_recursive", false) ? 0 : AT_RECURSIVE;
  const bool read_only = !is_there || wanted.value("read_only", false);
  SKEP_TRY_ASSIGN(const Descriptor clone,
                  clone_mount(source, below, read_only ? MOUNT_ATTR_RDONLY : 0));
  if (S_ISDIR(about.st_mode)) {
    SKEP_TRY(tree.make_folders(target));
  } else if (!tree.find(target, 0)) {
    SKEP_TRY_ASSIGN(const Descriptor parent, tree.make_folders(target.parent_path()));
    // Create a file to mount on. EEXIST means a dangling symlink, such as /etc/resolv.conf in some
    // images. The mount is then skipped, and `docker cp` sees the symlink.
    if (mknodat(parent.get(), target.filename().c_str(), S_IFREG | 0644, 0) != 0)
      return must_at(errno == EEXIST ? 0 : -1, what);
  }
  return must_at(move_mount(clone.get(), "", tree.find(target, 0).get(), "",
                            MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH),
                 what);
}

// Runs one stat, read or write on a container's files. A running container's files are reached
// through its process. For a stopped one, its root and its mounts are mounted first.
class FilesCall {
 public:
  explicit FilesCall(const json& job) : job_(job), id_(job.at("id")) {}

  Result<json> run(const std::string& action) {
    const std::string path = job_.at("path");
    if (path.find('\0') != std::string::npos)
      return fail(ErrorKind::invalid, "path: has a zero byte");
    SKEP_TRY_ASSIGN(tree_.root, job_.contains("root") ? mount_stopped() : open_running());
    if (action != "stat") {
      const std::string name = job_.at("fifo");
      fifo_ = Descriptor(open(name.c_str(), (action == "read" ? O_WRONLY : O_RDONLY) | O_NONBLOCK));
      SKEP_TRY(must_at(fifo_.get(), name));
    }
    SKEP_TRY(enter_sandbox(tree_.root));
    SKEP_TRY_ASSIGN(const Found found, find(action == "write" ? path + "/" : path));
    if (action == "stat") return describe(found);
    SKEP_TRY(action == "read" ? copy_out(found) : copy_in(found));
    return json::object();
  }

 private:
  // A path that the user has named.
  struct Found {
    fs::path path;     // absolute and normal
    std::string name;  // its last part, which may be "."; empty for "/"
    Descriptor file;   // O_PATH
  };

  // Opens the root directory of the container's process. Checks the process's cgroup, because the
  // pid may have been reused by now, or belong to another PID namespace.
  Result<Descriptor> open_running() {
    const pid_t pid = job_.at("pid");
    const std::string folder = "/proc/" + std::to_string(pid);
    process_ = Descriptor(static_cast<int>(syscall(SYS_pidfd_open, pid, 0)));
    Descriptor root(open((folder + "/root").c_str(), O_PATH | O_DIRECTORY));
    std::string cgroups;
    std::getline(std::ifstream(folder + "/cgroup"), cgroups, '\0');
    if (!process_ || !root || cgroups.find(id_) == std::string::npos)
      return fail(ErrorKind::busy, "the container is stopping: try again");
    SKEP_TRY(check_unchanged());
    lock_.reset();
    return root;
  }

  Result<Descriptor> mount_stopped() {
    return mount_privately(job_.at("folder"), [this]() -> Result<Descriptor> {
      SKEP_TRY(mount_snapshot(job_.at("root")));
      tree_.root = Descriptor(open("root", O_PATH | O_DIRECTORY));
      SKEP_TRY(must(tree_.root.get(), "the container's root"));
      for (const json& wanted : job_.value("mounts", json::array()))
        SKEP_TRY(add_mount(tree_, wanted));
      if (job_.at("read_only") == true) {
        mount_attr rules{.attr_set = MOUNT_ATTR_RDONLY};
        SKEP_TRY(must(mount_setattr(tree_.root.get(), "", AT_EMPTY_PATH, &rules, sizeof rules),
                      "making a mount read-only"));
      }
      return clone_mount(tree_.root, AT_RECURSIVE, 0);
    });
  }

  // Fails if the container has stopped or was removed during this call: its mounts are then gone.
  Status check_unchanged() const {
    pollfd exited = {process_.get(), POLLIN, 0};
    if (poll(&exited, 1, 0) > 0)
      return fail(ErrorKind::busy, "the container stopped during the copy");
    struct stat about {};
    if (lock_ && fstat(lock_.get(), &about) == 0 && about.st_nlink == 0)
      return fail(ErrorKind::not_found, "the container was removed during the copy");
    return {};
  }

  // Waits until the FIFO has `events`, or the container's process has exited.
  Status wait_for(short events) const {
    pollfd files[] = {{fifo_.get(), events, 0}, {process_.get(), POLLIN, 0}};
    while (poll(files, 2, -1) < 0 && errno == EINTR) {
    }
    return check_unchanged();
  }

  // Opens a path in the container. A final symbolic link is followed only if `text` ends in "/" or
  // "/.".
  Result<Found> find(const std::string& text) const {
    const fs::path path = ("/" / fs::path(text).relative_path()).lexically_normal();
    std::string name = (path.has_filename() ? path : path.parent_path()).filename();
    if (text == "." || text.ends_with("/.")) name = ".";
    Descriptor file = tree_.find(path, path.has_filename() ? O_NOFOLLOW : 0);
    if (!file && errno == ENOENT)
      return fail(ErrorKind::not_found, "Could not find the file " + text + " in container " + id_);
    SKEP_TRY(must_at(file.get(), text));
    SKEP_TRY_ASSIGN(const bool stored, tree_.stores(file));
    if (stored) return Found{path, name, std::move(file)};
    return fail(ErrorKind::invalid,
                text + " is the kernel's, or in a mount that only the running container has");
  }

  // The path in the container that a symlink finally leads to. If it is dangling, returns its
  // immediate target, without following any further symlinks.
  Result<fs::path> link_target(const Found& link) const {
    if (const Descriptor target = tree_.find(link.path, 0)) {
      const fs::path top = fs::read_symlink(path_of(tree_.root));
      return "/" / fs::read_symlink(path_of(target)).lexically_relative(top);
    }
    SKEP_TRY_ASSIGN(const std::string text, link_text(link.file, link.path));
    return link.path.parent_path() / text;
  }

  Result<json> describe(const Found& found) const {
    struct stat about {};
    SKEP_TRY(must_at(fstat(found.file.get(), &about), found.path));
    tm utc{};
    char time[64] = {};
    gmtime_r(&about.st_mtim.tv_sec, &utc);
    const size_t length = std::strftime(time, sizeof time, "%Y-%m-%dT%H:%M:%S", &utc);
    std::snprintf(time + length, sizeof time - length, ".%09ldZ", about.st_mtim.tv_nsec);
    json reply = {{"name", found.name.empty() ? "/" : found.name},
                  {"size", about.st_size},
                  {"mode", about.st_mode},
                  {"modified_at", std::string(time)}};
    if (S_ISLNK(about.st_mode)) {
      SKEP_TRY_ASSIGN(const fs::path target, link_target(found));
      reply["link_target"] = target.lexically_normal().string();
    }
    return reply;
  }

  Status copy_out(const Found& found) const {
    const Output output = [this](std::string_view bytes) -> Status {
      while (!bytes.empty()) {
        SKEP_TRY(wait_for(POLLOUT));
        const ssize_t sent = write(fifo_.get(), bytes.data(), bytes.size());
        if (sent < 0 && errno != EAGAIN)
          return fail(ErrorKind::internal, "writing the archive: its reader has gone");
        if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
      }
      return {};
    };
    return write_tar(output, Detail::basic, [&](const Sink& sink) -> Status {
      SKEP_TRY(read_tree(tree_, found.file, found.name, {Detail::basic}, sink));
      return check_unchanged();
    });
  }

  Status copy_in(const Found& folder) const {
    std::string piece(kPieceBytes, '\0');
    // Read before polling: poll() never reports a FIFO whose writer closed before we opened it.
    const Input input = [&]() -> Result<std::string_view> {
      while (true) {
        const ssize_t got = read(fifo_.get(), piece.data(), piece.size());
        if (got >= 0) return std::string_view(piece.data(), static_cast<size_t>(got));
        SKEP_TRY(errno == EAGAIN ? wait_for(POLLIN) : must(got, "reading the archive"));
      }
    };
    WriteOptions options{Detail::basic, folder.path};
    options.keep_kinds = job_.value("keep_kinds", false);
    if (job_.value("as_user", false))
      options.owner.emplace(job_.at("user").value("uid", 0U), job_.at("user").value("gid", 0U));
    const Status written = write_tree(tree_, options, [&](const Sink& sink) -> Status {
      SKEP_TRY(read_tar(input, Detail::basic, sink));
      return drain(input);  // the host must be able to send the padding after the archive
    });
    SKEP_TRY(check_unchanged());
    return written;
  }

  const json& job_;
  const std::string id_;
  Descriptor lock_{kLockFd};  // kept as long as the root is mounted
  Tree tree_{.root = Descriptor(), .is_container = true};
  Descriptor process_;  // a pidfd, unless the container is stopped
  Descriptor fifo_;
};

Result<Descriptor> mount_image(const json& job) {
  const std::vector<std::string> layers = job.at("layers");
  if (layers.size() == 1) return isolate(layers.front(), Access::read);
  return mount_privately(job.at("folder"), [&]() -> Result<Descriptor> {
    SKEP_TRY_ASSIGN(const std::string option, lowerdir_option(layers));
    SKEP_TRY(
        must(mount("overlay", "root", "overlay", MS_RDONLY, option.c_str()), "the image's layers"));
    return isolate("root", Access::read);
  });
}

// Returns the write options that suit `folder`'s file system. Tests whether it stores modes and
// owners, by changing those of `folder` and changing them back. An object store behind FUSE stores
// neither, and an NFS export that squashes root doesn't let us set owners. Some file systems report
// success and change nothing.
Result<WriteOptions> options_that_suit(int folder) {
  struct stat before {};
  struct stat after {};
  SKEP_TRY(must(fstat(folder, &before), "its owner and mode"));
  WriteOptions options{.needs_attributes = false};
  const mode_t mode = before.st_mode & ALLPERMS;
  if (fchmod(folder, mode ^ S_IRGRP) != 0 || fstat(folder, &after) != 0 ||
      fchmod(folder, mode) != 0 || after.st_mode == before.st_mode) {
    options.detail = Detail::content;
  } else if (fchown(folder, before.st_uid ^ 1, before.st_gid) != 0 || fstat(folder, &after) != 0 ||
             fchown(folder, before.st_uid, before.st_gid) != 0 || after.st_uid == before.st_uid) {
    options.owner.emplace(-1, -1);
  }
  return options;
}

Status populate(const Tree& image, const Descriptor& source, const std::string& name) {
  const Tree staging{Descriptor(open(name.c_str(), O_DIRECTORY | O_NOFOLLOW))};
  SKEP_TRY(must(staging.root.get(), name));
  SKEP_TRY_ASSIGN(const WriteOptions options, options_that_suit(staging.root.get()));
  // Remove the default ACL, or the files would inherit it. The call fails harmlessly without ACLs.
  fremovexattr(staging.root.get(), kDefaultAcl);
  SKEP_TRY(write_tree(staging, options, [&](const Sink& sink) {
    return read_tree(image, source, ".", {options.detail}, sink);
  }));
  return flush(staging);
}

Result<json> image_job(const std::string& action, const json& job) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);  // a restarted driver needs the lock, and begins again
  SKEP_TRY_ASSIGN(const Descriptor volume, isolate(job.at("volume"), Access::write));
  Tree image;
  SKEP_TRY_ASSIGN(image.root, mount_image(job));
  SKEP_TRY(enter_sandbox(volume));
  const std::string staging = job.at("staging");
  if (action == "discard") {
    fs::remove_all(staging);
    return json::object();
  }
  const std::string path = job.at("path");
  const Descriptor source = open_within(image.root, path, O_DIRECTORY, RESOLVE_IN_ROOT);
  if (!source && errno != ENOENT && errno != ENOTDIR && errno != ELOOP) SKEP_TRY(must(-1, path));
  if (source && action == "populate") SKEP_TRY(populate(image, source, staging));
  return json{{"found", static_cast<bool>(source)}};
}

void limit_memory() {
  rlim_t pages = 0;
  std::ifstream usage("/proc/self/statm");
  // Allow kMemoryBytesMax on top of the current data size (statm's sixth field). An absolute limit
  // would break sanitizer builds, which start with terabytes mapped.
  for (int field = 0; field < 6; ++field) usage >> pages;
  const rlim_t bytes = pages * static_cast<rlim_t>(getpagesize()) + kMemoryBytesMax;
  const rlimit memory = {bytes, bytes};
  setrlimit(RLIMIT_DATA, &memory);  // fails only if the limit is lower already
}

Result<json> runtime_job(const std::string& action) {
  try {
    const json job = json::parse(std::ifstream("/proc/self/fd/3"));
    if (action != "stat" && action != "read" && action != "write") return image_job(action, job);
    limit_memory();
    return FilesCall(job).run(action);
  } catch (const json::exception& bad) {
    return fail(ErrorKind::invalid, bad.what());
  } catch (const std::exception& other) {
    return fail(ErrorKind::internal, other.what());
  }
}

}  // namespace

Status serve_runtime(const std::string& action) {
  const Result<json> done = runtime_job(action);
  const json reply =
      done ? *done
           : json{{"code", info(done.error().kind).abi_code}, {"message", done.error().message}};
  const std::string text = reply.dump(-1, ' ', false, json::error_handler_t::replace);
  return must(write(kAnswerFd, text.data(), text.size()), "answering");
}

}  // namespace skep::archiver
