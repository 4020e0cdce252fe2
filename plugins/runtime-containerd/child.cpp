// Starts the driver's programs, and locks a container's root with flock.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/child.hpp"

#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>
#include <chrono>
#include <thread>

#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

pid_t spawn_program(std::vector<std::string> arguments, const std::vector<int>& files) {
  os::Result<os::Child> child = os::spawn({.arguments = std::move(arguments),
                                           .more_files = files,
                                           .environment = std::vector<std::string>()});
  if (!child) throw sdk::Failure(SKEP_E_INTERNAL, child.error().message());
  child->release();
  return child->pid();
}

Descriptor lock_root(const std::filesystem::path& folder) {
  std::filesystem::create_directories(folder);
  std::filesystem::permissions(folder, std::filesystem::perms::owner_all);
  Descriptor lock(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) throw sdk::Failure(SKEP_E_INTERNAL, "can't lock " + folder.string());
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    sdk::end_if_unwanted();
    if (std::chrono::steady_clock::now() > deadline) {
      throw sdk::Failure(SKEP_E_BUSY, "files are being copied to or from the stopped container");
    }
  }
  return lock;
}

}  // namespace skep::containerd
