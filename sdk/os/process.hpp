// Starts child processes, and waits for them.
//
// A program gets only the descriptors that its Command names, and no blocked signal. It stays in
// the cgroup and the namespaces of the calling thread. Any thread may call these functions.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/resource.h>

#include <chrono>
#include <csignal>
#include <functional>
#include <optional>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "sdk/os/error.hpp"

namespace skep::os {

// Special values for a Command's input, output and errors, in place of a file descriptor.
inline constexpr int kNullDevice = -2;
inline constexpr int kCaptured = -3;  // only for run(), which returns what is written there

struct Command {
  std::vector<std::string> arguments;  // the first is the program: a path, or a name in our PATH
  // The program gets copies of these descriptors.
  int input = STDIN_FILENO;
  int output = STDOUT_FILENO;
  int errors = STDERR_FILENO;
  std::vector<int> more_files = {};  // become 3, 4 and so on
  // If set, the program also inherits all descriptors without close-on-exec, as from a shell.
  bool inherits_files = false;
  std::optional<std::vector<std::string>> environment = {};  // NAME=VALUE; ours if absent
  // If set, the program runs in a new session, so Ctrl-C in the terminal doesn't reach it. Signals
  // that this process ignores are reset to their default action for the program.
  bool own_session = false;
};

// Owns a child process. Its status is as in a shell: the exit code, or 128 plus the signal that
// ended it. The status is 255 if other code has reaped the process. One thread at a time.
class Child {
 public:
  explicit Child(pid_t pid) : pid_(pid) {}
  Child(Child&& other) noexcept
      : pid_(other.release()), started_at_(other.started_at_), status_(other.status_) {}
  // Kills the process, and waits up to 200 ms for it to end. A process that is stuck in the kernel
  // for longer is left unreaped.
  ~Child();

  pid_t pid() const { return pid_; }
  // Blocks until the process has ended, and returns its status.
  int wait();
  // Like wait(), but returns nullopt if the process still runs after `timeout`.
  std::optional<int> wait_for(std::chrono::milliseconds timeout);
  // Sends the signal unless the process has been reaped, and doesn't wait.
  void kill(int signal = SIGKILL);
  // Lets the process run on, and returns its pid. The caller must reap it, and may only destroy this object.
  pid_t release() { return std::exchange(pid_, 0); }

 private:
  void reap(int options);

  pid_t pid_;
  std::chrono::steady_clock::time_point started_at_ = std::chrono::steady_clock::now();
  std::optional<int> status_;
};

// Starts the program. Returns after the exec, or with the reason why it failed.
Result<Child> spawn(const Command& command);

// Runs `body` in a copy of this process, which exits with what `body` returns. If this process has
// other threads, `body` may make only system calls.
Result<Child> fork_child(const std::function<int()>& body);

struct RunOptions {
  std::string_view input = {};  // replaces the command's standard input
  std::optional<std::chrono::milliseconds> timeout = {};
  size_t output_bytes_max = 256 << 20;
  // If set, this function gets the pid of a program that was killed, and must reap it.
  void (*reap_later)(pid_t pid) = nullptr;
};
struct Exit {
  int status = 0;      // see Child
  std::string output;  // of the streams that are kCaptured
};
// Runs a program to its end. If it exceeds the timeout or the output limit it is killed, and the
// error is ETIMEDOUT or EFBIG. With own_session, its whole process group is killed.
Result<Exit> run(Command command, const RunOptions& options = {});

// Builds an argv or envp array that points into `texts`. Call it before a fork: it allocates.
std::vector<char*> pointers_to(const std::vector<std::string>& texts);

// Raises a soft limit of this process, such as RLIMIT_NOFILE, to the hard limit.
void raise_limit(int resource);

}  // namespace skep::os
