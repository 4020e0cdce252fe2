// Gets a descriptor of a container's root, and resolves paths in it.
//
// A stopped container's mounts are made in a mount namespace of our own, which we leave at once with
// a copy of just that tree. Staying would keep every other mount of the node busy.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>

#include "runtime-containerd/copy/copy.hpp"

namespace skep::copy {
namespace {

constexpr int kResolveAttempts = 1000;  // a rename or mount anywhere on the node can spoil one
constexpr int kMessageQueueMagic = 0x19800202;  // of /dev/mqueue; no header has it

Descriptor open_within(int folder, const fs::path& path, int flags, uint64_t rule) {
  open_how how{};
  how.flags = static_cast<uint64_t>(flags | O_PATH | O_CLOEXEC);
  how.resolve = rule | RESOLVE_NO_MAGICLINKS;
  long file = -1;
  for (int attempt = 0; attempt < kResolveAttempts; ++attempt) {
    file = syscall(SYS_openat2, folder, path.c_str(), &how, sizeof how);
    if (file >= 0 || errno != EAGAIN) break;
  }
  return Descriptor(static_cast<int>(file));
}

// All options must fit into a page, so each layer gets a short link in the working directory.
std::string with_short_layers(const std::string& option) {
  std::istringstream layers(option.substr(option.find('=') + 1));
  std::string result = "lowerdir=";
  int count = 0;
  for (std::string layer; std::getline(layers, layer, ':'); ++count) {
    fs::create_symlink(layer, std::to_string(count));
    result += (count == 0 ? "" : ":") + std::to_string(count);
  }
  return result;
}

void mount_snapshot(const json& root, const char* target) {
  const std::string type = root.at("type").get<std::string>();
  std::string options;
  for (const std::string& option : root.at("options").get<std::vector<std::string>>()) {
    if (!options.empty()) options += ",";
    options += option.starts_with("lowerdir=") ? with_short_layers(option) : option;
  }
  must(mount(root.at("source").get<std::string>().c_str(), target, type.c_str(),
             type == "bind" ? MS_BIND : 0, options.c_str()),
       "mounting the container's root");
}

void make_read_only(const Descriptor& tree, unsigned flags) {
  mount_attr attributes = {};
  attributes.attr_set = MOUNT_ATTR_RDONLY;
  must(mount_setattr(tree.get(), "", AT_EMPTY_PATH | flags, &attributes, sizeof attributes),
       "making a mount read-only");
}

Descriptor copy_of_tree(const Descriptor& file, unsigned flags) {
  flags |= OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH;
  return Descriptor(must(open_tree(file.get(), "", flags), "copying a mount"));
}

}  // namespace

Failure failed(const std::string& what) {
  skep_status code = SKEP_E_INTERNAL;
  if (errno == ENOSPC || errno == EDQUOT) code = SKEP_E_EXHAUSTED;
  for (const int users :
       {ENOENT, EROFS, EBUSY, ENOTDIR, EISDIR, ENOTEMPTY, ELOOP, ENAMETOOLONG, EXDEV, EFBIG}) {
    if (errno == users) code = SKEP_E_INVALID;
  }
  return Failure(code, what + ": " + std::strerror(errno));
}

int must(long result, const std::string& what) {
  if (result < 0) throw failed(what);
  return static_cast<int>(result);
}

std::string path_of(const Descriptor& file) {
  return "/proc/self/fd/" + std::to_string(file.get());
}

Root::Root(const json& job, Descriptor lock)
    : id_(job.at("id").get<std::string>()), lock_(std::move(lock)) {
  if (job.contains("root")) {
    mount_privately(job);
  } else {
    enter_process(job.at("pid").get<pid_t>());
    lock_.reset();
  }
}

// The number may belong to another process by now, or be of another PID namespace.
void Root::enter_process(pid_t pid) {
  const std::string folder = "/proc/" + std::to_string(pid);
  process_ = Descriptor(static_cast<int>(syscall(SYS_pidfd_open, pid, 0)));
  root_ = Descriptor(open((folder + "/root").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  std::string cgroups;
  std::getline(std::ifstream(folder + "/cgroup"), cgroups, '\0');
  if (!process_ || !root_ || cgroups.find(id_) == std::string::npos) {
    throw Failure(SKEP_E_BUSY, "the container is stopping: try again");
  }
  check_unchanged();
}

void Root::mount_privately(const json& job) {
  const std::string what = "preparing to mount the container's root";
  const std::string folder = job.at("folder").get<std::string>();
  const Descriptor node(must(open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC), what));
  must(unshare(CLONE_NEWNS), what);
  must(mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), what);
  must(mount("tmpfs", folder.c_str(), "tmpfs", 0, "mode=0700"), what);
  must(chdir(folder.c_str()), what);
  must(mkdir("root", 0700), what);
  must(mkdir("empty", 0755), what);
  mount_snapshot(job.at("root"), "root");
  root_ = Descriptor(must(open("root", O_PATH | O_DIRECTORY | O_CLOEXEC), what));
  for (const json& wanted : job.value("mounts", json::array())) add_mount(wanted);
  if (job.at("read_only") == true) make_read_only(root_, 0);
  root_ = copy_of_tree(root_, AT_RECURSIVE);
  must(setns(node.get(), CLONE_NEWNS), what);
}

void Root::add_mount(const json& wanted) {
  const fs::path target = wanted.at("target").get<std::string>();
  const std::string what = "the mount at " + target.string();
  const bool is_there = wanted.at("type") == "bind";
  const std::string path = is_there ? wanted.at("source").get<std::string>() : "empty";
  Descriptor source(must(open(path.c_str(), O_PATH | O_CLOEXEC), what + ": " + path));
  if (const std::string subpath = wanted.value("subpath", std::string()); !subpath.empty()) {
    source = open_within(source.get(), subpath, 0, RESOLVE_BENEATH);
    must(source.get(), what);
  }
  struct stat about {};
  must(fstat(source.get(), &about), what);
  const Descriptor tree =
      copy_of_tree(source, wanted.value("non_recursive", false) ? 0U : unsigned{AT_RECURSIVE});
  if (!is_there) placeholders_.push_back(about.st_dev);
  if (!is_there || wanted.value("read_only", false)) make_read_only(tree, AT_RECURSIVE);
  Descriptor point = S_ISDIR(about.st_mode) ? make_folders(target) : find(target, 0);
  if (!point) {
    const Descriptor parent = make_folders(target.parent_path());
    if (mknodat(parent.get(), target.filename().c_str(), S_IFREG | 0644, 0) != 0) {
      // A link to nowhere, such as /etc/resolv.conf in some images. A copy sees the link.
      if (errno == EEXIST) return;
      throw failed(what);
    }
    point = find(target, 0);
  }
  must(move_mount(tree.get(), "", point.get(), "",
                  MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH),
       what);
}

Descriptor Root::find(const fs::path& path, int flags) const {
  return open_within(root_.get(), path, flags, RESOLVE_IN_ROOT);
}

Descriptor Root::make_folders(const fs::path& path) const {
  Descriptor folder = find(path, O_DIRECTORY);
  if (!folder && errno == ENOENT && path.has_relative_path()) {
    const Descriptor parent = make_folders(path.parent_path());
    if (mkdirat(parent.get(), path.filename().c_str(), 0755) != 0 && errno != EEXIST) {
      throw failed(path);
    }
    folder = find(path, O_DIRECTORY);
  }
  if (!folder) throw failed(path);
  return folder;
}

bool Root::stores(const Descriptor& file) const {
  struct statfs system {};
  struct stat about {};
  must(fstatfs(file.get(), &system), "statfs");
  must(fstat(file.get(), &about), "stat");
  for (const long kernels : {PROC_SUPER_MAGIC, SYSFS_MAGIC, CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC,
                             DEVPTS_SUPER_MAGIC, kMessageQueueMagic}) {
    if (system.f_type == kernels) return false;
  }
  return std::ranges::count(placeholders_, about.st_dev) == 0;
}

bool Root::wait_for(int fifo, short events) const {
  pollfd files[] = {{fifo, events, 0}, {process_.get(), POLLIN, 0}};
  while (poll(files, 2, -1) < 0 && errno == EINTR) {
  }
  return files[1].revents == 0;
}

void Root::check_unchanged() const {
  pollfd exited = {process_.get(), POLLIN, 0};
  if (poll(&exited, 1, 0) > 0) throw Failure(SKEP_E_BUSY, "the container stopped during the copy");
  struct stat about {};
  if (lock_ && fstat(lock_.get(), &about) == 0 && about.st_nlink == 0) {
    throw Failure(SKEP_E_NOTFOUND, "the container was removed during the copy");
  }
}

Found::Found(const Root& root, const std::string& text)
    : path(("/" / fs::path(text).relative_path()).lexically_normal()) {
  name = (path.has_filename() ? path : path.parent_path()).filename().string();
  if (text == "." || text.ends_with("/.")) name = ".";
  file = root.find(path, path.has_filename() ? O_NOFOLLOW : 0);
  if (!file && errno == ENOENT) {
    throw Failure(SKEP_E_NOTFOUND,
                  "Could not find the file " + text + " in container " + root.container_id());
  }
  if (!file || fstat(file.get(), &about) != 0) throw failed(text);
  if (!root.stores(file)) {
    throw Failure(SKEP_E_INVALID,
                  text + " is the kernel's, or in a mount that only the running container has");
  }
}

}  // namespace skep::copy
