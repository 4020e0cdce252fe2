// Child processes. Programs start with posix_spawn, whose cost doesn't depend on the parent's size.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/process.hpp"

#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "sdk/os/files.hpp"
#include "sdk/os/pidfd.hpp"

namespace skep::os {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kKillTimeout{200};
constexpr milliseconds kBoundsCheckPeriod{10};

Result<Child> own_child(pid_t pid, std::string_view name) {
  if (Descriptor pidfd{pidfd_open(pid, 0)}) return Child(pid, std::move(pidfd));
  const int number = errno;
  kill(pid, SIGKILL);
  waitpid(pid, nullptr, 0);
  return cant("start", name, number);
}

// Adds the `actions` that give the child its descriptors. Returns 0 or an errno. `copies` must stay
// open until the program has started.
int assign_files(const Command& command, posix_spawn_file_actions_t& actions,
                 std::vector<Descriptor>& copies) {
  std::vector<int> files = command.more_files;
  files.insert(files.begin(), {command.input, command.output, command.errors});
  const int end = static_cast<int>(files.size());
  int error = 0;
  for (int number = 0; number < end && error == 0; ++number) {
    if (files[number] == kNullDevice) {
      error = posix_spawn_file_actions_addopen(&actions, number, "/dev/null", O_RDWR, 0);
    } else if (files[number] != number || fcntl(number, F_GETFD) == FD_CLOEXEC) {
      // Copy the descriptor to a number above all those that the child gets. Otherwise one dup2
      // could overwrite a descriptor that a later dup2 still has to copy.
      const Descriptor& copy = copies.emplace_back(fcntl(files[number], F_DUPFD_CLOEXEC, end));
      error = copy ? posix_spawn_file_actions_adddup2(&actions, copy.get(), number) : errno;
    }
  }
  if (error != 0 || command.inherits_files) return error;
  return posix_spawn_file_actions_addclosefrom_np(&actions, end);
}

// Waits for the child. Returns 0 when it ends, ETIMEDOUT on timeout, or EFBIG on too much output.
int wait_within_bounds(Child& child, int output, const RunOptions& options) {
  const auto begun = std::chrono::steady_clock::now();
  while (true) {
    const bool ended = child.wait_for(kBoundsCheckPeriod).has_value();
    if (std::cmp_greater(lseek(output, 0, SEEK_END), options.output_bytes_max)) return EFBIG;
    if (ended) return 0;
    if (options.timeout && std::chrono::steady_clock::now() - begun > *options.timeout)
      return ETIMEDOUT;
  }
}

}  // namespace

Child::~Child() {
  if (!pidfd_ || status_) return;
  kill();
  wait_for(kKillTimeout);
}

int Child::wait() {
  if (status_) return *status_;
  int raw = 0;
  if (TEMP_FAILURE_RETRY(waitpid(pid_, &raw, 0)) != pid_) return status_.emplace(255);
  return status_.emplace(WIFEXITED(raw) ? WEXITSTATUS(raw) : 128 + WTERMSIG(raw));
}

std::optional<int> Child::wait_for(milliseconds timeout) {
  pollfd end{pidfd_.get(), POLLIN, 0};
  if (TEMP_FAILURE_RETRY(poll(&end, 1, static_cast<int>(timeout.count()))) > 0) wait();
  return status_;
}

void Child::kill() {
  pidfd_send_signal(pidfd_.get(), SIGKILL, nullptr, 0);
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
  const int session = command.own_session ? POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF : 0;
  posix_spawnattr_setflags(&attributes, static_cast<short>(POSIX_SPAWN_SETSIGMASK | session));
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  std::vector<Descriptor> copies;
  pid_t pid = 0;
  int error = assign_files(command, actions, copies);
  if (error == 0) {
    error = posix_spawnp(&pid, arguments[0], &actions, &attributes, arguments.data(),
                         command.environment ? environment.data() : environ);
  }
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  if (error != 0) return cant("start", arguments[0], error);
  return own_child(pid, arguments[0]);
}

Result<Child> fork_child(const std::function<int()>& body) {
  const pid_t pid = fork();
  if (pid == 0) _exit(body());
  if (pid < 0) return cant("start", "a process");
  return own_child(pid, "a process");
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
    if (options.reap_later) options.reap_later(child->release().release());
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
