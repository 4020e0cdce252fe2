// fork and exec. A program's output goes to files in memory, so it never waits for a reader.
// SPDX-License-Identifier: Apache-2.0
#include "child.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include <csignal>
#include <optional>
#include <sstream>
#include <thread>

#include "sdk/os/descriptor.hpp"

namespace skep::volume_rbd {
namespace {

constexpr std::chrono::milliseconds kPollInterval{5};
constexpr int kPollsAfterKill = 40;
constexpr int64_t kSpareMs = 500;  // to kill the child and answer in time
constexpr size_t kComplaintBytesMax = 400;
constexpr int kCantRun = 127;  // as in a shell

class Child {
 public:
  // The process exits with what `body` returns.
  explicit Child(const std::function<int()>& body) {
    sdk::end_if_unwanted(kSpareMs);
    const pid_t parent = getpid();
    pid_ = fork();
    if (pid_ < 0) check(errno, "starting a process");
    if (pid_ > 0) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    _exit(getppid() == parent ? body() : ESRCH);
  }
  // A process that is stuck in the kernel outlives SIGKILL, and is abandoned.
  ~Child() {
    if (!status()) kill(pid_, SIGKILL);
    for (int i = 0; i < kPollsAfterKill && !status(); ++i)
      std::this_thread::sleep_for(kPollInterval);
  }

  // The exit status, once the process has ended.
  std::optional<int> status() {
    if (int raw = 0; !status_ && waitpid(pid_, &raw, WNOHANG) == pid_) {
      status_ = WIFEXITED(raw) ? WEXITSTATUS(raw) : 128 + WTERMSIG(raw);
    }
    return status_;
  }

 private:
  pid_t pid_;
  std::optional<int> status_;
};

std::vector<char*> pointers_to(const Words& words) {
  std::vector<char*> pointers;
  for (const std::string& word : words) pointers.push_back(const_cast<char*>(word.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

// Ceph's programs abort within the limits that the host sets for a driver.
int execute(const std::vector<char*>& arguments) {
  for (const auto resource : {RLIMIT_AS, RLIMIT_NOFILE}) {
    rlimit limit{};
    getrlimit(resource, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(resource, &limit);
  }
  execvp(arguments[0], arguments.data());
  return kCantRun;
}

std::string content_of(const Descriptor& file) {
  std::string text(static_cast<size_t>(lseek(file.get(), 0, SEEK_END)), '\0');
  if (pread(file.get(), text.data(), text.size(), 0) < 0)
    check(errno, "reading a program's output");
  return text;
}

std::string complaint_of(const std::string& program, int status, const std::string& errors) {
  if (status == kCantRun) return program + " is not installed";
  std::istringstream words(
      errors.substr(errors.size() - std::min(errors.size(), kComplaintBytesMax)));
  std::string line;
  for (std::string word; words >> word;) line += word == program + ":" ? "" : " " + word;
  return program + ":" + (line.empty() ? " exit status " + std::to_string(status) : line);
}

}  // namespace

std::string Exit::checked() const {
  if (status != 0) throw Failure(SKEP_E_UNAVAILABLE, complaint);
  return output;
}

Exit run(const Words& command, std::chrono::seconds patience) {
  const std::vector<char*> arguments = pointers_to(command);
  const Descriptor output(memfd_create("output", MFD_CLOEXEC));
  const Descriptor errors(memfd_create("errors", MFD_CLOEXEC));
  if (!output || !errors) check(errno, "starting " + command[0]);
  Child child([&] {
    dup2(output.get(), STDOUT_FILENO);
    dup2(errors.get(), STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    return execute(arguments);
  });
  if (!wait_until([&] { return child.status().has_value(); }, patience)) {
    throw Failure(SKEP_E_UNAVAILABLE, command[0] + " got no answer from the storage within " +
                                          std::to_string(patience.count()) + " s");
  }
  const int status = *child.status();
  return {status, content_of(output), complaint_of(command[0], status, content_of(errors))};
}

void start_daemon(const Words& command, const std::function<bool()>& prepare) {
  const std::vector<char*> arguments = pointers_to(command);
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
  Child child([&] {
    closefrom(STDERR_FILENO + 1);
    return calls() ? 0 : errno;
  });
  return wait_until([&] { return child.status().has_value(); }) ? *child.status() : ETIMEDOUT;
}

void check(int error, const std::string& doing) {
  if (error != 0) throw std::system_error(error, std::generic_category(), doing);
}

bool wait_until(const std::function<bool()>& holds, std::chrono::seconds patience) {
  const auto end = std::chrono::steady_clock::now() + patience;
  while (!holds()) {
    sdk::end_if_unwanted(kSpareMs);
    if (std::chrono::steady_clock::now() >= end) return false;
    std::this_thread::sleep_for(kPollInterval);
  }
  return true;
}

}  // namespace skep::volume_rbd
