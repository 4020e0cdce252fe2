// Creates and enters network namespaces for the conformance kit. A namespace is per thread and is
// inherited by whatever the thread starts. A container's namespace is created on a short-lived
// thread; its bind mount keeps it alive.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/conformance/namespaces.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <thread>

namespace skep::conformance {
namespace {

constexpr const char* kOwnNamespace = "/proc/thread-self/ns/net";

Error errno_error(const std::string& what) {
  const ErrorKind kind = errno == EPERM ? ErrorKind::denied : ErrorKind::internal;
  return Error{kind, fmt::format("{}: {}", what, std::strerror(errno))};
}

Status in_thread(const std::function<Status()>& work) {
  Status status;
  std::thread([&] { status = work(); }).join();
  return status;
}

Status raise_loopback() {
  const int any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  ifreq request{};
  std::memcpy(request.ifr_name, "lo", sizeof "lo");
  request.ifr_flags = IFF_UP;
  const bool raised = any >= 0 && ioctl(any, SIOCSIFFLAGS, &request) == 0;
  const Error reason = errno_error("raising loopback in a network namespace");
  if (any >= 0) close(any);
  if (!raised) return fail(reason);
  return {};
}

// Whether this process may change its network. Also true if its capabilities can't be read.
bool may_change_network() {
  __user_cap_header_struct about{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
  if (syscall(SYS_capget, &about, sets) != 0) return true;
  const __user_cap_data_struct& set = sets[CAP_TO_INDEX(CAP_NET_ADMIN)];
  return ((set.effective | set.permitted) & CAP_TO_MASK(CAP_NET_ADMIN)) != 0;
}

}  // namespace

Status make_netns(const std::string& path) {
  struct statfs about {};
  if (statfs(path.c_str(), &about) == 0 && about.f_type == NSFS_MAGIC) return {};
  std::error_code error;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), error);
  const int file = open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return fail(errno_error(path));
  close(file);
  return in_thread([&]() -> Status {
    if (unshare(CLONE_NEWNET) != 0) return fail(errno_error("a network namespace"));
    if (mount(kOwnNamespace, path.c_str(), nullptr, MS_BIND, nullptr) != 0) {
      return fail(errno_error("binding a network namespace to " + path));
    }
    return {};
  });
}

void remove_netns(const std::string& path) {
  umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  unlink(path.c_str());
}

Status inside_netns(const std::string& path, const std::function<Status()>& work) {
  return in_thread([&]() -> Status {
    const int there = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (there < 0) return fail(errno_error(path));
    const int entered = setns(there, CLONE_NEWNET);
    const Error reason = errno_error("entering " + path);
    close(there);
    if (entered != 0) return fail(reason);
    return work();
  });
}

Result<Network> leave_network() {
  if (unshare(CLONE_NEWNET) == 0) {
    SKEP_TRY(raise_loopback());
    return Network::own;
  }
  const Error reason = errno_error("a network namespace for the driver");
  if (may_change_network()) return fail(reason);
  return Network::given;
}

}  // namespace skep::conformance
