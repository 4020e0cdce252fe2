// Wraps the network namespace functions of sdk/os for drivers: errors are thrown as sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/namespace_file.hpp"

#include <fcntl.h>

#include <cerrno>
#include <cstring>

#include "sdk/os/linux/namespaces.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

void throw_unless(const os::Result<>& done) {
  if (done) return;
  throw sdk::Failure(done.error().number == EPERM ? SKEP_E_DENIED : SKEP_E_INTERNAL,
                     done.error().message());
}

}  // namespace

NamespaceFile::NamespaceFile(const std::string& path)
    : descriptor_(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)) {
  if (!descriptor_) {
    throw sdk::Failure(errno == ENOENT ? SKEP_E_NOTFOUND : SKEP_E_INVALID,
                       "network namespace " + path + ": " + std::strerror(errno));
  }
}

void in_namespace(int netns, const std::function<void()>& work) {
  os::on_new_thread([&] {
    throw_unless(os::enter_namespace(netns));
    work();
  });
}

void create_namespace(const std::string& path, const std::function<void()>& set_up) {
  os::on_new_thread([&] {
    throw_unless(os::enter_new_namespace());
    set_up();
    throw_unless(os::mount_namespace(path));
  });
}

void remove_namespace(const std::string& path) {
  throw_unless(os::remove_namespace(path));
}

}  // namespace skep::net
