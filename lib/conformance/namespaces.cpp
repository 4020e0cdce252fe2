// Creates and enters network namespaces for the conformance kit. A namespace is per thread and is
// inherited by whatever the thread starts. A container's namespace is created on a short-lived
// thread; its bind mount keeps it alive.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/namespaces.hpp"

#include <linux/capability.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "lib/os_error.hpp"
#include "sdk/os/linux/namespaces.hpp"

namespace skep::conformance {
namespace {

Status in_thread(const std::function<Status()>& work) {
  Status status;
  std::thread([&] { status = work(); }).join();
  return status;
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
  if (os::is_namespace(path)) return {};
  std::error_code error;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), error);
  return in_thread([&]() -> Status {
    SKEP_TRY(os::enter_new_namespace());
    SKEP_TRY(os::mount_namespace(path));
    return {};
  });
}

void remove_netns(const std::string& path) {
  umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  unlink(path.c_str());
}

Status inside_netns(const std::string& path, const std::function<Status()>& work) {
  return in_thread([&]() -> Status {
    SKEP_TRY(os::enter_namespace(path));
    return work();
  });
}

Result<Network> leave_network() {
  const os::Result<> entered = os::enter_new_namespace();
  if (entered) {
    SKEP_TRY(os::raise_loopback());
    return Network::own;
  }
  if (may_change_network()) return fail(entered.error());
  return Network::given;
}

}  // namespace skep::conformance
