// posix_spawn and flock.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/child.hpp"

#include <fcntl.h>
#include <spawn.h>
#include <sys/file.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <thread>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

pid_t spawn_program(std::vector<std::string> words, const std::vector<int>& files) {
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  char* const environment[] = {nullptr};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  const int end = 3 + static_cast<int>(files.size());
  std::vector<Descriptor> moved;  // out of the way of the numbers that they get
  int error = 0;
  for (const int file : files) {
    const int number = 3 + static_cast<int>(moved.size());
    moved.emplace_back(fcntl(file, F_DUPFD_CLOEXEC, end));
    if (error == 0) error = posix_spawn_file_actions_adddup2(&actions, moved.back().get(), number);
  }
  if (error == 0) error = posix_spawn_file_actions_addclosefrom_np(&actions, end);
  pid_t child = -1;
  if (error == 0) {
    error = posix_spawn(&child, arguments[0], &actions, nullptr, arguments.data(), environment);
  }
  posix_spawn_file_actions_destroy(&actions);
  if (error == 0) return child;
  throw sdk::Failure(SKEP_E_INTERNAL, "can't run " + words[0] + ": " + std::strerror(error));
}

Descriptor lock_root(const std::filesystem::path& folder) {
  std::filesystem::create_directories(folder);
  std::filesystem::permissions(folder, std::filesystem::perms::owner_all);
  Descriptor lock(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const auto patient_until = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) throw sdk::Failure(SKEP_E_INTERNAL, "can't lock " + folder.string());
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    sdk::end_if_unwanted();
    if (std::chrono::steady_clock::now() > patient_until) {
      throw sdk::Failure(SKEP_E_BUSY, "files are being copied to or from the stopped container");
    }
  }
  return lock;
}

}  // namespace skep::containerd
