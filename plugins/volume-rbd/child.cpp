// Runs programs such as Ceph's `rbd` for the volume driver, with a timeout. Their output goes to
// in-memory files instead of pipes, so a program never blocks on writing it.
// SPDX-License-Identifier: Apache-2.0
#include "child.hpp"

#include <fcntl.h>
#include <sys/prctl.h>

#include <csignal>
#include <optional>
#include <sstream>
#include <thread>

#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"

namespace skep::volume_rbd {
namespace {

constexpr std::chrono::milliseconds kPollInterval{5};
constexpr int64_t kSpareMs = 500;  // to kill the child and answer in time
constexpr size_t kErrorBytesMax = 400;
constexpr int kCantRun = 127;  // as in a shell

// Runs `body` in a process that dies with the driver. Returns its status, or nullopt after
// `timeout`.
std::optional<int> run_child(const std::function<int()>& body, std::chrono::seconds timeout) {
  sdk::throw_if_cancelled(kSpareMs);
  const pid_t parent = getpid();
  os::Child child = os::must(os::fork_child([&] {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    return getppid() == parent ? body() : ESRCH;
  }));
  if (!wait_until([&] { return child.wait_for({}).has_value(); }, timeout)) return std::nullopt;
  return child.wait();
}

// Raises the limit on open files, and executes the program. A Ceph client has a socket for each
// storage daemon, so it may need more than the usual 1 024 descriptors.
int execute(const std::vector<char*>& arguments) {
  os::raise_limit(RLIMIT_NOFILE);
  execvp(arguments[0], arguments.data());
  return kCantRun;
}

std::string content_of(const Descriptor& file) {
  return os::must(os::read_up_to(file.get(), SIZE_MAX, "a program's output", 0));
}

std::string error_of(const std::string& program, int status, const std::string& errors) {
  if (status == kCantRun) return program + " is not installed";
  std::istringstream words(errors.substr(errors.size() - std::min(errors.size(), kErrorBytesMax)));
  std::string line;
  for (std::string word; words >> word;) line += word == program + ":" ? "" : " " + word;
  return program + ":" + (line.empty() ? " exit status " + std::to_string(status) : line);
}

}  // namespace

std::string Exit::checked() const {
  if (status != 0) throw Failure(SKEP_E_UNAVAILABLE, error_text);
  return output;
}

Exit run(const Arguments& command, std::chrono::seconds timeout) {
  const std::vector<char*> arguments = os::pointers_to(command);
  const Descriptor output = os::must(os::memory_file());
  const Descriptor errors = os::must(os::memory_file());
  const auto program = [&] {
    dup2(output.get(), STDOUT_FILENO);
    dup2(errors.get(), STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    return execute(arguments);
  };
  const std::optional<int> status = run_child(program, timeout);
  if (!status) {
    throw Failure(SKEP_E_UNAVAILABLE, command[0] + " got no answer from the storage within " +
                                          std::to_string(timeout.count()) + " s");
  }
  return {*status, content_of(output), error_of(command[0], *status, content_of(errors))};
}

void start_daemon(const Arguments& command, const std::function<bool()>& prepare) {
  const std::vector<char*> arguments = os::pointers_to(command);
  const auto detach = [&] {
    int started[2];  // closed by exec, or else it carries errno
    if (pipe2(started, O_CLOEXEC) != 0) return false;
    const pid_t daemon = _Fork();
    if (daemon == 0) {
      if (setsid() >= 0 && prepare()) execute(arguments);
      _exit(write(started[1], &errno, sizeof errno) < 0);
    }
    return daemon > 0 && close(started[1]) == 0 && read(started[0], &errno, sizeof errno) == 0;
  };
  check(attempt(detach), "starting " + command[0]);
}

int attempt(const std::function<bool()>& calls) {
  const auto body = [&] {
    closefrom(STDERR_FILENO + 1);
    return calls() ? 0 : errno;
  };
  return run_child(body, kUntilDeadline).value_or(ETIMEDOUT);
}

void check(int error, const std::string& doing) {
  if (error != 0) throw std::system_error(error, std::generic_category(), doing);
}

bool wait_until(const std::function<bool()>& holds, std::chrono::seconds timeout) {
  const auto end = std::chrono::steady_clock::now() + timeout;
  while (!holds()) {
    sdk::throw_if_cancelled(kSpareMs);
    if (std::chrono::steady_clock::now() >= end) return false;
    std::this_thread::sleep_for(kPollInterval);
  }
  return true;
}

}  // namespace skep::volume_rbd
