// Enters, names and removes network namespaces. A namespace lives as long as a bind mount, a
// thread, a descriptor or a socket refers to it.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/linux/namespaces.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/vfs.h>

#include <future>

#include "sdk/os/descriptor.hpp"

namespace skep::os {

void on_new_thread(const std::function<void()>& work) {
  std::async(std::launch::async, work).get();
}

Result<> enter_namespace(const std::string& path) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  return file && setns(file.get(), CLONE_NEWNET) == 0 ? Result<>() : cant("enter", path);
}

Result<> enter_namespace(int file) {
  return setns(file, CLONE_NEWNET) == 0 ? Result<>() : cant("enter", "a network namespace");
}

Result<> enter_new_namespace() {
  return unshare(CLONE_NEWNET) == 0 ? Result<>() : cant("create", "a network namespace");
}

Result<> raise_loopback() {
  const Descriptor control(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request{.ifr_ifrn = {"lo"}};
  if (!control || ioctl(control.get(), SIOCGIFFLAGS, &request) != 0) return cant("raise", "lo");
  if ((request.ifr_flags & IFF_UP) != 0) return {};
  request.ifr_flags |= IFF_UP;
  return ioctl(control.get(), SIOCSIFFLAGS, &request) == 0 ? Result<>() : cant("raise", "lo");
}

Result<> mount_namespace(const std::string& path) {
  if (!Descriptor(open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0400)))
    return cant("make", path);
  if (mount("/proc/thread-self/ns/net", path.c_str(), "none", MS_BIND, nullptr) == 0) return {};
  const int number = errno;
  unlink(path.c_str());
  return cant("mount the network namespace at", path, number);
}

bool is_namespace(const std::string& path) {
  struct statfs about {};
  return statfs(path.c_str(), &about) == 0 && about.f_type == NSFS_MAGIC;
}

Result<> remove_namespace(const std::string& path) {
  constexpr int kStackedMountsMax = 8;  // above one only if it was mounted over
  for (int i = 0; i < kStackedMountsMax; ++i) {
    if (umount2(path.c_str(), MNT_DETACH) == 0) continue;
    if (errno == EINVAL || errno == ENOENT) break;
    return cant("unmount", path);
  }
  return unlink(path.c_str()) == 0 || errno == ENOENT ? Result<>() : cant("remove", path);
}

}  // namespace skep::os
