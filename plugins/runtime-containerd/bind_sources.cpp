// Prepares the sources of bind mounts. Subpaths are resolved with openat2, and propagation is read
// from /proc/self/mountinfo.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/bind_sources.hpp"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <system_error>

#include "sdk/os/descriptor.hpp"
#include "sdk/os/linux/mounts.hpp"

namespace skep::containerd {

namespace fs = std::filesystem;
using sdk::Failure;
using sdk::json;

namespace {

Failure source_failed(skep_status code, const std::string& what) {
  return Failure(code, what + ": " + std::strerror(errno));
}

// Throws unless the host mount that contains the bind source `source` supports `propagation`.
// Without this check the container would start, but never see later mounts below `source`.
void check_propagation(const std::string& source, const std::string& propagation) {
  const bool shared = propagation.ends_with("shared");
  if (!shared && !propagation.ends_with("slave")) return;
  struct statx about {};
  if (statx(AT_FDCWD, source.c_str(), 0, STATX_MNT_ID, &about) != 0) {
    throw source_failed(SKEP_E_PRECONDITION, source);
  }
  for (const os::Mount& one : os::must(os::mounts_of())) {
    if (static_cast<uint64_t>(one.id) != about.stx_mnt_id) continue;
    if ((one.propagation & (shared ? MS_SHARED : MS_SHARED | MS_SLAVE)) != 0) return;
    throw Failure(SKEP_E_PRECONDITION, "the propagation " + propagation + " of " + source +
                                           " needs a " + (shared ? "shared" : "shared or slave") +
                                           " mount on the node: run `mount --make-shared " +
                                           one.point + "`");
  }
  throw Failure(SKEP_E_PRECONDITION, "the mount of " + source + " is not in the kernel's table");
}

Descriptor open_subpath(const json& wanted) {
  const std::string source = wanted.at("source").get<std::string>();
  const std::string subpath = wanted.at("subpath").get<std::string>();
  const std::string what =
      "the subpath " + subpath + " of volume " + wanted.value("volume", source);
  const Descriptor volume(open(source.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (!volume) throw source_failed(SKEP_E_PRECONDITION, what);
  open_how how{};
  how.flags = O_PATH | O_CLOEXEC;
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS;
  Descriptor found(
      static_cast<int>(syscall(SYS_openat2, volume.get(), subpath.c_str(), &how, sizeof how)));
  if (found) return found;
  if (errno == EXDEV) throw Failure(SKEP_E_PRECONDITION, what + " leads out of the volume");
  if (errno == ENOENT) throw Failure(SKEP_E_PRECONDITION, what + " does not exist");
  // EAGAIN is worth a retry, so it becomes BUSY. It means that a concurrent rename interfered while
  // the kernel resolved a ".." in the path.
  throw source_failed(errno == EAGAIN ? SKEP_E_BUSY : SKEP_E_PRECONDITION, what);
}

void pin_subpath(const Descriptor& file, const fs::path& pin) {
  struct stat about {};
  const std::string open_file = "/proc/self/fd/" + std::to_string(file.get());
  fs::create_directories(pin.parent_path());
  if (fstat(file.get(), &about) != 0 ||
      (S_ISDIR(about.st_mode) ? mkdir(pin.c_str(), 0700) : mknod(pin.c_str(), S_IFREG | 0600, 0)) !=
          0 ||
      mount(open_file.c_str(), pin.c_str(), nullptr, MS_BIND | MS_REC, nullptr) != 0) {
    throw source_failed(errno == ENOENT ? SKEP_E_BUSY : SKEP_E_INTERNAL, "mounting a subpath");
  }
}

}  // namespace

json prepare_bind_sources(json request, const fs::path& pins) {
  if (!request.contains("mounts")) return request;
  size_t pinned = 0;
  for (json& wanted : request.at("mounts")) {
    const std::string source = wanted.value("source", std::string());
    std::error_code error;
    if (wanted.value("create_source", false) && !fs::exists(source, error))
      fs::create_directories(source, error);
    if (error) throw Failure(SKEP_E_PRECONDITION, "can't make " + source + ": " + error.message());
    check_propagation(source, wanted.value("propagation", std::string()));
    if (wanted.value("subpath", std::string()).empty()) continue;
    const fs::path pin = pins / std::to_string(pinned++);
    pin_subpath(open_subpath(wanted), pin);
    wanted["source"] = pin.string();
    if (!fs::is_directory(pin)) wanted["populate"] = false;
  }
  return request;
}

void unpin_subpaths(const fs::path& pins) {
  std::error_code missing;
  for (const fs::directory_entry& pin : fs::directory_iterator(pins, missing)) {
    // `pin` is a bind mount of a path inside a volume. Make it private first, or unmounting its
    // submounts would propagate to the volume. Both results are ignored: after a crash there may be
    // no mount here, and if a mount remains, remove() below reports it.
    mount(nullptr, pin.path().c_str(), nullptr, MS_REC | MS_PRIVATE, nullptr);
    umount2(pin.path().c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
    if (::remove(pin.path().c_str()) != 0)
      throw source_failed(SKEP_E_INTERNAL, pin.path().string());
  }
  if (!missing && rmdir(pins.c_str()) != 0) throw source_failed(SKEP_E_INTERNAL, pins.string());
}

}  // namespace skep::containerd
