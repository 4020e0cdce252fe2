// Child processes. Programs start with posix_spawn, whose cost doesn't depend on the parent's size.
//
// Linux and macOS share no call that waits for one child with a timeout, so wait_for() polls. A child's pid stays
// reserved until we reap it, so a signal can't reach another process.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/process.hpp"

#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include <algorithm>
#include <thread>

#include "sdk/os/files.hpp"
#include "sdk/os/platform.hpp"

namespace skep::os {
namespace {

using std::chrono::milliseconds, std::chrono::steady_clock;

constexpr milliseconds kKillTimeout{200};
constexpr milliseconds kBoundsCheckPeriod{10};
// A pause between two polls is this part of the child's age, so its end is noticed at most 6 % late.
constexpr int kPausesPerAge = 16;
constexpr std::chrono::nanoseconds kPauseMin = std::chrono::microseconds(100),
                                   kPauseMax = milliseconds(10);

// Adds the `actions` that give the child its descriptors. Returns 0 or an errno. `copies` must stay
// open until the program has started.
int assign_files(const Command& command, posix_spawn_file_actions_t& actions, int& flags,
                 std::vector<Descriptor>& copies) {
  std::vector<int> files = command.more_files;
  files.insert(files.begin(), {command.input, command.output, command.errors});
  const int end = static_cast<int>(files.size());
  int error = 0;
  for (int number = 0; number < end && error == 0; ++number) {
    if (files[number] == kNullDevice) {
      error = posix_spawn_file_actions_addopen(&actions, number, "/dev/null", O_RDWR, 0);
    } else if (files[number] != number || fcntl(number, F_GETFD) >= 0) {
      // Copy the descriptor to a number above all those that the child gets. Otherwise one dup2
      // could overwrite a descriptor that a later dup2 still has to copy.
      const Descriptor& copy = copies.emplace_back(fcntl(files[number], F_DUPFD_CLOEXEC, end));
      error = copy ? posix_spawn_file_actions_adddup2(&actions, copy.get(), number) : errno;
    }
  }
  if (error != 0 || command.inherits_files) return error;
  return close_other_files(actions, flags, end);
}

// Waits for the child. Returns 0 when it ends, ETIMEDOUT on timeout, or EFBIG on too much output.
int wait_within_bounds(Child& child, int output, const RunOptions& options) {
  const auto begun = steady_clock::now();
  while (true) {
    const bool ended = child.wait_for(kBoundsCheckPeriod).has_value();
    if (std::cmp_greater(lseek(output, 0, SEEK_END), options.output_bytes_max)) return EFBIG;
    if (ended) return 0;
    if (options.timeout && steady_clock::now() - begun > *options.timeout) return ETIMEDOUT;
  }
}

}  // namespace

Child::~Child() {
  if (pid_ == 0) return;
  kill();
  wait_for(kKillTimeout);
}

void Child::reap(int options) {
  if (status_) return;
  int raw = 0;
  pid_t ended = 0;
  do {
    ended = waitpid(pid_, &raw, options);
  } while (ended < 0 && errno == EINTR);
  if (ended < 0) status_ = 255;
  if (ended > 0) status_ = WIFEXITED(raw) ? WEXITSTATUS(raw) : 128 + WTERMSIG(raw);
}

int Child::wait() {
  reap(0);
  return *status_;
}

std::optional<int> Child::wait_for(milliseconds timeout) {
  const auto deadline = steady_clock::now() + timeout;
  while (true) {
    reap(WNOHANG);
    const auto now = steady_clock::now();
    if (status_ || now >= deadline) return status_;
    const auto pause = std::clamp((now - started_at_) / kPausesPerAge, kPauseMin, kPauseMax);
    std::this_thread::sleep_for(std::min(pause, deadline - now));
  }
}

void Child::kill(int signal) {
  siginfo_t
      state{};  // this call fails if other code has reaped the process, whose pid is then free
  if (!status_ && waitid(P_PID, static_cast<id_t>(pid_), &state, WEXITED | WNOHANG | WNOWAIT) == 0)
    ::kill(pid_, signal);
}

Result<Child> spawn(const Command& command) {
  const std::vector<char*> arguments = pointers_to(command.arguments);
  std::vector<char*> environment;
  if (command.environment) environment = pointers_to(*command.environment);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigfillset(&signals);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  int flags = POSIX_SPAWN_SETSIGMASK;
  if (command.own_session) flags |= POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF;
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  std::vector<Descriptor> copies;
  pid_t pid = 0;
  int error = assign_files(command, actions, flags, copies);
  posix_spawnattr_setflags(&attributes, static_cast<short>(flags));
  if (error == 0) {
    error = posix_spawnp(&pid, arguments[0], &actions, &attributes, arguments.data(),
                         command.environment ? environment.data() : environ);
  }
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  if (error != 0) return cant("start", arguments[0], error);
  return Child(pid);
}

Result<Child> fork_child(const std::function<int()>& body) {
  const pid_t pid = fork();
  if (pid == 0) _exit(body());
  if (pid < 0) return cant("start", "a process");
  return Child(pid);
}

// Input and output are in-memory files, not pipes, so parent and child can't block each other.
Result<Exit> run(Command command, const RunOptions& options) {
  const Result<Descriptor> input = memory_file(options.input);
  const Result<Descriptor> output = memory_file();
  if (!input || !output) return tl::unexpected((input ? output : input).error());
  // Without this, processes that write at the same time could overwrite each other's output.
  fcntl(output->get(), F_SETFL, O_APPEND);
  command.input = input->get();
  if (command.output == kCaptured) command.output = output->get();
  if (command.errors == kCaptured) command.errors = output->get();
  Result<Child> child = spawn(command);
  if (!child) return tl::unexpected(child.error());
  if (const int exceeded = wait_within_bounds(*child, output->get(), options)) {
    if (command.own_session) killpg(child->pid(), SIGKILL);
    child->kill();
    if (options.reap_later) options.reap_later(child->release());
    return cant("finish", command.arguments[0], exceeded);
  }
  Result<std::string> text = read_up_to(output->get(), options.output_bytes_max, "the output", 0);
  if (!text) return tl::unexpected(text.error());
  return Exit{child->wait(), std::move(*text)};
}

std::vector<char*> pointers_to(const std::vector<std::string>& texts) {
  std::vector<char*> pointers;
  for (const std::string& text : texts) pointers.push_back(const_cast<char*>(text.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

void raise_limit(int resource) {
  rlimit limit{};
  if (getrlimit(resource, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(resource, &limit);
}

}  // namespace skep::os
