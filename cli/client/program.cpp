// The input is a file in memory, so that no pipe can fill.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/program.hpp"

#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "sdk/os/descriptor.hpp"

namespace skep::cli {

Result<int> run_program(const std::vector<std::string>& words, const std::string& input,
                        int output) {
  const auto failure = [&](int code) {
    return fail(ErrorKind::precondition, "can't run " + words[0] + ": " + std::strerror(code));
  };
  const Descriptor file(memfd_create("input", MFD_CLOEXEC));
  if (output < 0 || pwrite(file.get(), input.data(), input.size(), 0) < 0) return failure(errno);
  std::vector<char*> arguments;
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  std::fflush(stdout);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, file.get(), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  pid_t child = 0;
  const int error = posix_spawnp(&child, arguments[0], &files, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) return failure(error);
  int status = 0;
  if (TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) != child) return failure(errno);
  return status;
}

}  // namespace skep::cli
