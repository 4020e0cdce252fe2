// A namespace lives as long as its bind mount, a descriptor or a socket holds it.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/namespace_file.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <thread>

#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

[[noreturn]] void throw_errno(const char* action) {
  const int error = errno;
  throw sdk::Failure(
      error == EPERM ? SKEP_E_DENIED : SKEP_E_INTERNAL,
      std::string("can't ") + action + " a network namespace: " + std::strerror(error));
}

void on_new_thread(const std::function<void()>& work) {
  std::exception_ptr failure;
  std::thread([&] {
    try {
      work();
    } catch (const std::exception&) {
      failure = std::current_exception();
    }
  }).join();
  if (failure) std::rethrow_exception(failure);
}

}  // namespace

NamespaceFile::NamespaceFile(const std::string& path)
    : descriptor_(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)) {
  if (descriptor_ < 0) {
    throw sdk::Failure(errno == ENOENT ? SKEP_E_NOTFOUND : SKEP_E_INVALID,
                       "network namespace " + path + ": " + std::strerror(errno));
  }
}

NamespaceFile::~NamespaceFile() {
  close(descriptor_);
}

void in_namespace(int netns, const std::function<void()>& work) {
  on_new_thread([&] {
    if (setns(netns, CLONE_NEWNET) != 0) throw_errno("enter");
    work();
  });
}

bool is_namespace(const std::string& path) {
  struct statfs about {};
  return statfs(path.c_str(), &about) == 0 && about.f_type == NSFS_MAGIC;
}

void create_namespace(const std::string& path, const std::function<void()>& set_up) {
  on_new_thread([&] {
    if (unshare(CLONE_NEWNET) != 0) throw_errno("create");
    set_up();
    if (mknod(path.c_str(), S_IFREG | 0400, 0) != 0 && errno != EEXIST) throw_errno("name");
    if (mount("/proc/thread-self/ns/net", path.c_str(), "none", MS_BIND, nullptr) != 0)
      throw_errno("mount");
  });
}

void remove_namespace(const std::string& path) {
  if (is_namespace(path) && umount2(path.c_str(), MNT_DETACH) != 0) throw_errno("unmount");
  if (unlink(path.c_str()) != 0 && errno != ENOENT) throw_errno("remove");
}

}  // namespace skep::net
