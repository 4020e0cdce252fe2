// Finds the playground's processes in /proc, signals them through pidfds, and starts new processes.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/process.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <deque>
#include <fstream>
#include <optional>
#include <sstream>
#include <system_error>
#include <thread>

#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

constexpr milliseconds kPollInterval{15};
constexpr size_t kOutputBytesMax = 1024 * 1024;
constexpr size_t kTailLines = 15;

std::optional<Process> read_process(pid_t pid) {
  const fs::path base = "/proc/" + std::to_string(pid);
  const std::string stat = os::read_or_empty(base / "stat");
  const size_t name_end = stat.rfind(')');  // the name may contain spaces and parentheses
  if (name_end == std::string::npos) return std::nullopt;
  std::istringstream fields(stat.substr(name_end + 1));
  Process process{.pid = pid};
  fields >> process.state >> process.parent;
  std::string skipped;
  for (int field = 5; field < 22; ++field) fields >> skipped;
  fields >> process.start_time;
  if (!fields || process.state == 'Z' || process.state == 'X') return std::nullopt;
  std::istringstream arguments(os::read_or_empty(base / "cmdline"));
  for (std::string one; std::getline(arguments, one, '\0');) process.arguments.push_back(one);
  std::error_code error;
  process.pid_namespace = fs::read_symlink(base / "ns/pid", error).string();
  return process;
}

// Opens a pidfd for the process. Returns -1 with errno ESRCH if the process is gone, even if its
// pid is in use again.
int open_same(const Process& process) {
  const int fd = pidfd_open(process.pid, 0);
  if (fd < 0) return -1;
  const std::optional<Process> now = read_process(process.pid);
  if (now && now->start_time == process.start_time) return fd;
  ::close(fd);
  errno = ESRCH;
  return -1;
}

[[noreturn]] void die(const char* what) {
  dprintf(STDERR_FILENO, "skep playground: %s: %s\n", what, std::strerror(errno));
  _exit(127);
}

// The half of spawn_detached that runs in the forked child. Returns that child's exit code.
int become_detached(const DetachedOptions& options, char* const* arguments,
                    char* const* environment) {
  const int log = open(options.log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0644);
  const int null = open("/dev/null", O_RDONLY);
  if (log < 0 || null < 0) die("log file");
  dup2(options.input.value_or(null), STDIN_FILENO);
  dup2(log, STDOUT_FILENO);
  dup2(log, STDERR_FILENO);
  if (setsid() < 0) die("setsid");
  if (!options.netns.empty() && !os::enter_namespace("/run/netns/" + options.netns))
    die("entering the network namespace");
  if (options.own_namespaces && unshare(CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWPID) != 0) {
    die("making namespaces");
  }
  // Playground commands find this process by its arguments, which it gets only at exec. So keep the
  // inherited descriptors open until the exec: one of them holds the playground's lock, which makes
  // the next command wait until it can find this process.
  if (close_range(3, ~0U, CLOSE_RANGE_CLOEXEC) != 0) die("closing descriptors");
  if (chdir("/") != 0) die("chdir");
  umask(022);
  os::Result<os::Child> child = os::fork_child([&]() -> int {
    execve(arguments[0], arguments, environment);
    die(arguments[0]);
  });
  if (!child) die("fork");
  child->release();
  return 0;
}

}  // namespace

std::vector<Process> list_processes() {
  std::vector<Process> all;
  std::error_code error;
  for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    const auto pid = model::parse_number<pid_t>(it->path().filename().native());
    if (!pid) continue;
    if (std::optional<Process> process = read_process(*pid)) all.push_back(std::move(*process));
  }
  return all;
}

std::vector<Process> find_processes(const std::vector<std::string>& arguments_after_program) {
  std::vector<Process> found;
  for (Process& process : list_processes()) {
    if (!process.arguments.empty() &&
        std::equal(process.arguments.begin() + 1, process.arguments.end(),
                   arguments_after_program.begin(), arguments_after_program.end())) {
      found.push_back(std::move(process));
    }
  }
  return found;
}

std::optional<Process> find_own_process(const std::string& netns,
                                        const std::vector<std::string>& arguments_after_program) {
  const std::string wanted = os::file_identity("/run/netns/" + netns);
  if (wanted.empty()) return std::nullopt;
  for (Process& process : find_processes(arguments_after_program)) {
    if (os::file_identity("/proc/" + std::to_string(process.pid) + "/ns/net") == wanted)
      return std::move(process);
  }
  return std::nullopt;
}

Status send_signal(const Process& process, int signal) {
  const Descriptor fd(open_same(process));
  if (fd.get() >= 0 && pidfd_send_signal(fd.get(), signal, nullptr, 0) == 0) return {};
  if (errno == ESRCH) return {};
  return fail_errno("can't signal process " + std::to_string(process.pid));
}

Status kill_and_wait(const Process& process, milliseconds limit) {
  const Descriptor fd(open_same(process));
  if (fd.get() < 0) {
    if (errno == ESRCH) return {};
    return fail_errno("can't open process " + std::to_string(process.pid));
  }
  if (pidfd_send_signal(fd.get(), SIGKILL, nullptr, 0) != 0 && errno != ESRCH) {
    return fail_errno("can't kill process " + std::to_string(process.pid));
  }
  pollfd wait{.fd = fd.get(), .events = POLLIN, .revents = 0};
  if (poll(&wait, 1, static_cast<int>(limit.count())) == 1) return {};
  return fail(ErrorKind::deadline,
              fmt::format("process {} was killed but has not ended after {} ms", process.pid,
                          limit.count()));
}

bool wait_until(milliseconds limit, const std::function<bool()>& state) {
  const Clock::time_point deadline = Clock::now() + limit;
  while (!state()) {
    if (Clock::now() >= deadline) return false;
    std::this_thread::sleep_for(kPollInterval);
  }
  return true;
}

std::vector<std::string> plain_environment() {
  std::vector<std::string> variables = {
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root",
      "LANG=C.UTF-8"};
  // These tell a build with sanitizers where to write its findings.
  for (const std::string name : {"ASAN_OPTIONS", "UBSAN_OPTIONS"}) {
    if (const char* value = std::getenv(name.c_str())) variables.push_back(name + "=" + value);
  }
  return variables;
}

Result<std::string> run(const std::vector<std::string>& arguments, milliseconds limit) {
  const os::Command command{.arguments = arguments,
                            .output = os::kCaptured,
                            .errors = os::kCaptured,
                            .environment = plain_environment()};
  const auto exit = os::run(command, {.timeout = limit, .output_bytes_max = kOutputBytesMax});
  if (exit && exit->status == 0) return exit->output;
  const std::string failed = "`" + model::join(arguments, " ") + "` failed: ";
  if (!exit && exit.error().number == ETIMEDOUT)
    return fail(ErrorKind::deadline, failed + "it took too long");
  std::string output = exit ? exit->output : exit.error().message();
  while (output.ends_with('\n')) output.pop_back();
  return fail(ErrorKind::internal, failed + output);
}

Status require_tools(const Tools& tools) {
  constexpr milliseconds kSearchLimit{30'000};
  for (const std::string& program : tools.programs) {
    if (run({"/bin/sh", "-c", "command -v \"$0\"", program}, kSearchLimit)) continue;
    return fail(ErrorKind::not_found, tools.option + " needs the packages " + tools.packages +
                                          ": there is no program " + program);
  }
  for (const std::string& device : tools.devices) {
    if (Descriptor(open(device.c_str(), O_RDWR | O_CLOEXEC)).get() >= 0) continue;
    return fail(ErrorKind::unavailable,
                tools.option + " needs " + device + ": " + std::strerror(errno));
  }
  return {};
}

Status spawn_detached(const DetachedOptions& options) {
  const std::vector<std::string> environment = plain_environment();
  const std::vector<char*> argv = os::pointers_to(options.arguments);
  const std::vector<char*> envp = os::pointers_to(environment);
  const auto detach = [&] { return become_detached(options, argv.data(), envp.data()); };
  SKEP_TRY_ASSIGN(os::Child child, os::fork_child(detach));
  if (child.wait() == 0) return {};
  show_log_tail(options.log);
  return fail(ErrorKind::internal, "can't start " + options.arguments.front());
}

void show_log_tail(const fs::path& log) {
  std::ifstream in(log);
  std::deque<std::string> lines;
  for (std::string line; std::getline(in, line);) {
    lines.push_back(line);
    if (lines.size() > kTailLines) lines.pop_front();
  }
  if (lines.empty()) return;
  std::fprintf(stderr, "--- the end of %s:\n", log.c_str());
  for (const std::string& line : lines) std::fprintf(stderr, "%s\n", line.c_str());
  std::fprintf(stderr, "---\n");
}

}  // namespace skep::cli::playground
