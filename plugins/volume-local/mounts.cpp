// Mounts and unmounts volumes with mount(2), and lists mounts from /proc/self/mountinfo.
// SPDX-License-Identifier: Apache-2.0
#include "mounts.hpp"

#include <netdb.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <memory>

#include "sdk/os/linux/mounts.hpp"
#include "sdk/os/process.hpp"

namespace skep::volume_local {
namespace {

using sdk::Failure;

constexpr std::chrono::seconds kServerTimeout{10};  // well below a driver call's deadline
constexpr std::chrono::seconds kKillTimeout{1};

skep_status code_of_mount_errno(int number) {
  switch (number) {
    case ENODEV:
    case EINVAL:
    case ENOTBLK:
      return SKEP_E_INVALID;
    case ENOENT:
    case ENOTDIR:
    case ENXIO:
      return SKEP_E_PRECONDITION;
    case ETIMEDOUT:
    case EHOSTUNREACH:
    case ENETUNREACH:
    case ECONNREFUSED:
    case ECONNRESET:
    case EHOSTDOWN:
    case EINPROGRESS:  // from CIFS, if its connection timed out
      return SKEP_E_UNAVAILABLE;
    default:
      return sdk::detail::code_of_errno(number);
  }
}

[[noreturn]] void fail(const MountPlan& plan, int number) {
  const char* reason = std::strerror(number);
  if (number == ENODEV) reason = "the kernel has no file system of this type";
  if (number == EINVAL) reason = "the kernel does not take these options";
  if (number == ETIMEDOUT) reason = "the server does not answer";
  throw Failure(code_of_mount_errno(number),
                "mounting " + plan.device + " as " + plan.type + ": " + reason);
}

// Resolves a file server's host name, because the kernel's NFS and CIFS clients need an IP address.
// Prefers IPv4, as Docker does.
std::string server_address(const std::string& name) {
  addrinfo wanted = {};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* raw = nullptr;
  if (const int error = getaddrinfo(name.c_str(), nullptr, &wanted, &raw); error != 0) {
    throw Failure(error == EAI_AGAIN ? SKEP_E_UNAVAILABLE : SKEP_E_PRECONDITION,
                  "looking up the server " + name + ": " + gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> found(raw, freeaddrinfo);
  const addrinfo* best = raw;
  while (best != nullptr && best->ai_family != AF_INET) best = best->ai_next;
  if (best == nullptr) best = raw;
  std::array<char, NI_MAXHOST> address{};
  getnameinfo(best->ai_addr, best->ai_addrlen, address.data(), address.size(), nullptr, 0,
              NI_NUMERICHOST);
  return address.data();
}

// Makes a system call that may wait for a dead server for minutes, or forever. Returns 0 or its
// errno, which is ETIMEDOUT after kServerTimeout. Only SIGKILL ends such a wait, so `call` runs
// in a child process, where it may use nothing but system calls.
int with_timeout(const std::function<int()>& call) {
  os::Result<os::Child> child = os::fork_child([&] {
    close_range(0, ~0U, 0);
    return call() == 0 ? 0 : errno;
  });
  if (!child) return child.error().number;
  if (!child->wait_for(kServerTimeout)) child->kill();
  // A child that even SIGKILL doesn't end is abandoned.
  const int status = child->wait_for(kKillTimeout).value_or(ETIMEDOUT);
  return status >= 128 + SIGKILL ? ETIMEDOUT : status;  // no errno is that high
}

// Mounts the file system that `plan` describes at `path`. Returns 0 or an errno.
int mount_device(const MountPlan& plan, const std::string& path) {
  std::string data = plan.data;
  if (plan.remote())
    data = "addr=" + server_address(plan.server) + (data.empty() ? "" : ",") + data;
  const auto call = [&] {
    return mount(plan.device.c_str(), path.c_str(), plan.type.c_str(), plan.flags,
                 data.empty() ? nullptr : data.c_str());
  };
  if (plan.remote()) return with_timeout(call);
  return call() == 0 ? 0 : errno;
}

bool has_server(const std::string& path) {
  return std::ranges::any_of(os::must(os::mounts_of()), [&](const os::Mount& one) {
    return (one.point + "/").starts_with(path + "/") && MountPlan{.type = one.type}.remote();
  });
}

}  // namespace

std::vector<std::string> mounts_below(const std::string& folder) {
  return os::must(os::mounts_below(folder));
}

void mount_on(const MountPlan& plan, const std::string& path) {
  const std::vector<std::string> there = mounts_below(path);
  if (there.empty()) {
    if (const int number = mount_device(plan, path); number != 0) fail(plan, number);
  } else if (there.front() != path) {
    return;
  } else if (plan.remote()) {
    // The remote file system is already mounted. Check that its server still answers, or else the
    // container runtime would hang on it. statfs is used because it always asks the server.
    struct statfs about {};
    if (const int number = with_timeout([&] { return statfs(path.c_str(), &about); });
        number != 0) {
      fail(plan, number);
    }
  }
  // Setting a bind mount's flags, or any mount's propagation, takes an extra mount() call. Do this
  // even if the mount already existed: the driver may have been killed right after creating it.
  const unsigned long own = plan.flags & ~static_cast<unsigned long>(MS_BIND | MS_REC);
  const bool flagged =
      !plan.bind() || own == 0 ||
      mount(nullptr, path.c_str(), nullptr, MS_BIND | MS_REMOUNT | own, nullptr) == 0;
  if (flagged && (plan.propagation == 0 ||
                  mount(nullptr, path.c_str(), nullptr, plan.propagation, nullptr) == 0)) {
    return;
  }
  const int number = errno;
  if (there.empty()) unmount_below(path, true);
  fail(plan, number);
}

void unmount_below(const std::string& path, bool force) {
  std::vector<std::string> mounts = mounts_below(path);
  // A recursive bind shares its submounts with its source. Make them private first, or unmounting
  // them here would also unmount them at the source. Skip that if there are no submounts, because
  // mount() would hang on a network file system whose server is dead.
  if (mounts.size() > 1 && mounts.front() == path &&
      mount(nullptr, path.c_str(), nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 && errno != EINVAL) {
    throw Failure(sdk::detail::code_of_errno(errno), path + ": " + std::strerror(errno));
  }
  for (; !mounts.empty(); mounts.pop_back()) {
    const std::string& last = mounts.back();
    const auto call = [&] {
      return umount2(last.c_str(), UMOUNT_NOFOLLOW | (force ? MNT_DETACH : 0));
    };
    const int number = has_server(last) ? with_timeout(call) : call() == 0 ? 0 : errno;
    // A timeout is fine if the mount is gone: the kernel unmounts first, then waits for the server.
    if (number == 0 || (number == ETIMEDOUT && mounts_below(last).empty())) continue;
    // With `force`, EINVAL means that this mount is already gone: an earlier unmount with
    // MNT_DETACH removed it too.
    if (number == EINVAL && force) continue;
    throw Failure(sdk::detail::code_of_errno(number),
                  "unmounting " + last + ": " + std::strerror(number));
  }
}

}  // namespace skep::volume_local
