// Runs a program for a driver's operation, optionally in another network namespace.
//
//     run_program({"ip", "link", "set", "eth0", "up"}, {.netns = request.netns});
//
// No shell is involved, so arguments need no quoting. The program is killed when the operation is
// cancelled or near its deadline. It also dies with the driver, so it can't undo the work of a
// restarted one. That makes it unsuitable for daemons, unless they fork.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <string>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::sdk {

// How run_program() runs a program. To set environment variables, run it through `env`.
struct ProgramOptions {
  std::string netns = {};  // the path of its network namespace; empty: the node's
  std::string input = {};  // its standard input
};

namespace detail {

// Owns one of the descriptors that run_program() needs.
struct ProgramFile {
  // Takes ownership of the descriptor `result`, which the system call `name` has just returned. If
  // that call has failed, throws std::system_error with errno and `name`.
  ProgramFile(long result, const char* name) : number(static_cast<int>(result)) {
    if (number < 0) throw std::system_error(errno, std::generic_category(), name);
  }
  // An in-memory file with this content. Unlike a pipe, it never blocks its writer.
  explicit ProgramFile(std::string_view text = "")
      : ProgramFile(memfd_create("program", MFD_CLOEXEC), "memfd_create") {
    if (pwrite(number, text.data(), text.size(), 0) != std::ssize(text)) throw std::bad_alloc();
    fcntl(number, F_SETFL, O_APPEND);
  }
  ProgramFile(const ProgramFile&) = delete;
  ~ProgramFile() { close(number); }

  size_t size() const { return static_cast<size_t>(lseek(number, 0, SEEK_END)); }
  std::string content() const {
    std::string text(size(), '\0');
    if (pread(number, text.data(), text.size(), 0) < 0)
      throw std::system_error(errno, std::generic_category(), "a program's output");
    return text;
  }

  const int number;
};

// Waits for `child` and returns its wait status. If `check` throws meanwhile, kills its group.
template <class Check>
int wait_for_program(pid_t child, Check check) {
  constexpr int check_period_ms = 10;
  int status = -1;
  try {
    const ProgramFile process(syscall(SYS_pidfd_open, child, 0), "pidfd_open");
    pollfd end = {process.number, POLLIN, 0};
    while (poll(&end, 1, check_period_ms) <= 0) check();
  } catch (const std::exception&) {
    kill(child, SIGKILL);  // it may not have its own group yet
    killpg(child, SIGKILL);
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
    throw;
  }
  waitpid(child, &status, 0);
  return status;
}

}  // namespace detail

// Runs `command`, whose first word is a path or a name in PATH, and returns its standard output. If
// the program fails or can't start, throws Failure with SKEP_E_INTERNAL and its first error line;
// if it keeps printing beyond 16 MiB, with SKEP_E_EXHAUSTED. Also throws, as throw_if_cancelled()
// does, if the current driver call is cancelled or runs out of time. Error messages quote the
// command, so pass secrets on standard input. [any-thread] [may-block]
inline std::string run_program(std::vector<std::string> command,
                               const ProgramOptions& options = {}) {
  constexpr size_t output_bytes_max = 16 << 20;
  constexpr int64_t spare_ms = 200;  // to kill the program and answer in time
  std::vector<char*> arguments;
  std::string line;
  for (std::string& word : command) {
    arguments.push_back(word.data());
    line += (line.empty() ? "" : " ") + word;
  }
  arguments.push_back(nullptr);
  const char* const program = command.at(0).c_str();
  const detail::ProgramFile input(options.input), output, errors;
  const pid_t parent = getpid();
  const pid_t child = fork();
  if (child < 0) throw std::system_error(errno, std::generic_category(), line);
  if (child == 0) {  // other threads may hold locks, so nothing here allocates
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    signal(SIGPIPE, SIG_DFL);
    dup2(input.number, STDIN_FILENO);
    dup2(output.number, STDOUT_FILENO);
    dup2(errors.number, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    if (setsid() >= 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
      const char* const netns = options.netns.c_str();
      if (*netns == '\0' || setns(open(netns, O_RDONLY | O_CLOEXEC), CLONE_NEWNET) == 0) {
        execvp(program, arguments.data());
      } else {
        errno = 0;
      }
    }
    const char* const reason =
        errno == 0 ? "can't enter the network namespace" : strerrordesc_np(errno);
    _exit(write(STDERR_FILENO, reason, strlen(reason)) < 0 ? 126 : 127);
  }
  const int status = detail::wait_for_program(child, [&] {
    if (output.size() + errors.size() > output_bytes_max)
      throw Failure(SKEP_E_EXHAUSTED, line + ": it printed more than 16 MiB");
    try {
      throw_if_cancelled(spare_ms);
    } catch (const Failure& failure) {
      throw Failure(failure.code(), line + ": " + failure.what());
    }
  });
  if (status == 0) return output.content();
  std::string reason = errors.content();
  if (reason.empty()) {
    reason = WIFEXITED(status) ? "exit code " + std::to_string(WEXITSTATUS(status))
                               : "killed by signal " + std::to_string(WTERMSIG(status));
  }
  throw Failure(SKEP_E_INTERNAL, line + ": " + reason.substr(0, reason.find('\n')));
}

}  // namespace skep::sdk
