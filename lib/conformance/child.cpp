// Runs a conformance test case in a forked child, collects its result, and cleans up.
//
// The driver under test may crash, so each test case gets a process of its own. The kernel kills
// that process if the conformance kit exits (PR_SET_PDEATHSIG), and the driver's helper processes
// die with it. It writes its result to a file beside the case's temporary directory, not to a pipe:
// after a crash there is then no result, rather than half of one.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/child.hpp"

#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <system_error>

#include "lib/conformance/engine.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/mounts.hpp"

namespace skep::conformance {
namespace {

constexpr size_t kCrumbSize = 4096;

Ended body(const Plugin& plugin, const Case& about, const std::string& scratch) {
  Ended ended;
  const Result<Network> network = plugin.changes_network ? leave_network() : Network::given;
  if (!network) {
    ended.verdict = Verdict::skipped;
    ended.text = "the driver could change this machine's network: " + network.error().message;
    return ended;
  }
  Run run(plugin, about, scratch, *network);
  // The JSON library throws if a reply doesn't have the shape that the case assumes.
  try {
    const Status possible = about.kind ? about.kind->prepare(run) : Status();
    if (const Status status = possible ? about.run(run) : possible) {
      ended.verdict = Verdict::passed;
    } else if (run.skipped()) {
      ended.verdict = Verdict::skipped;
      ended.text = *run.skipped();
    } else {
      if (!run.circumstance().empty()) ended.text = "when:      " + run.circumstance() + "\n";
      ended.text += status.error().message;
    }
  } catch (const json::exception& bad) {
    ended.text =
        fmt::format("expected:  replies of the published shape\ncame:      {}", bad.what());
  }
  ended.observations = run.take_observations();
  return ended;
}

void write_result(const Ended& ended, const std::string& path) {
  json observations = json::array();
  for (const Observation& one : ended.observations) {
    observations.push_back({{"rule", one.rule}, {"text", one.text}});
  }
  const json document{{"verdict", static_cast<int>(ended.verdict)},
                      {"text", ended.text},

                      {"observations", observations}};
  std::ofstream file(path + ".new");
  file << document.dump(-1, ' ', false, json::error_handler_t::replace);
  file.close();
  std::filesystem::rename(path + ".new", path);
}

std::optional<Ended> read_result(const std::string& path) {
  std::ifstream file(path);
  if (!file) return std::nullopt;
  const json document = json::parse(file, nullptr, false);
  if (!document.is_object()) return std::nullopt;
  Ended ended;
  ended.verdict = static_cast<Verdict>(document.at("verdict").get<int>());
  ended.text = document.at("text").get<std::string>();
  for (const json& one : document.at("observations")) {
    ended.observations.push_back({one.at("rule").get<int>(), one.at("text").get<std::string>()});
  }
  return ended;
}

// Waits up to `limit_s` for the child. Returns its wait status, or nullopt if it had to be killed.
std::optional<int> wait_for(pid_t child, int limit_s) {
  const int handle = static_cast<int>(syscall(SYS_pidfd_open, child, 0));
  const auto until = Clock::now() + std::chrono::seconds(limit_s);
  bool in_time = handle >= 0;
  while (in_time) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(until - Clock::now()).count();
    pollfd watched{handle, POLLIN, 0};
    const int count = poll(&watched, 1, static_cast<int>(std::max<int64_t>(left, 0)));
    if (count > 0) break;
    if (count == 0) in_time = false;
  }
  if (handle >= 0) close(handle);
  if (!in_time) ::kill(child, SIGKILL);
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return in_time ? std::optional(status) : std::nullopt;
}

std::string how_it_died(int status) {
  if (WIFSIGNALED(status)) {
    return fmt::format("killed by signal {} ({})", WTERMSIG(status), strsignal(WTERMSIG(status)));
  }
  return fmt::format("exited with code {}", WEXITSTATUS(status));
}

// Unmounts everything under the directory and removes it. Never deletes across a mount point.
void take_away(const std::string& scratch) {
  Result<std::vector<std::string>> mounts = mounts_below(scratch);
  if (!mounts) return;
  std::ranges::reverse(*mounts);
  for (const std::string& mount : *mounts) umount2(mount.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  mounts = mounts_below(scratch);
  if (!mounts || !mounts->empty()) return;
  std::error_code ignored;  // leftovers stay in the temporary directory
  std::filesystem::remove_all(scratch, ignored);
  std::filesystem::remove(scratch + ".result", ignored);
}

Ended in_child(const Plugin& plugin, const Case& about, const std::string& scratch) {
  const std::string result = scratch + ".result";
  if (plugin.crumb) plugin.crumb->write("");
  const pid_t parent = getpid();
  const pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(kExitCannotRun);
    // Restore the default handlers so that a crash is seen as a crash, whatever the caller
    // installed.
    for (const int fatal : {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGTERM}) {
      signal(fatal, SIG_DFL);
    }
    write_result(body(plugin, about, scratch), result);
    std::cout.flush();
    _exit(0);  // skips the driver library's destructors: some crash, and none matters
  }
  Ended ended;
  if (child < 0) {
    ended.text = "came:      no process could be made: " + std::string(std::strerror(errno));
    return ended;
  }
  const std::optional<int> status = wait_for(child, about.limit_s);
  std::optional<Ended> told = status == 0 ? read_result(result) : std::nullopt;
  if (told) {
    ended = std::move(*told);
  } else {
    const std::string last = plugin.crumb ? plugin.crumb->read() : std::string();
    ended.text = fmt::format(
        "{}expected:  {}\ncame:      {}",
        last.empty() ? std::string() : fmt::format("operation: {} (the last begun)\n", last),
        status ? "the driver does not end its process" : "the case ends in time",
        status ? "the process with the driver was " + how_it_died(*status)
               : fmt::format("none within {} s", about.limit_s));
  }
  return ended;
}

}  // namespace

Result<std::vector<std::string>> mounts_below(const std::string& folder) {
  return or_error(ErrorKind::internal, os::mounts_below(folder));
}

Crumb::Crumb() {
  void* const page =
      mmap(nullptr, kCrumbSize, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  page_ = page == MAP_FAILED ? nullptr : static_cast<char*>(page);
}

Crumb::~Crumb() {
  if (page_ != nullptr) munmap(page_, kCrumbSize);
}

void Crumb::write(std::string_view text) {
  if (page_ == nullptr) return;
  const size_t size = std::min(text.size(), kCrumbSize - 1);
  std::memcpy(page_, text.data(), size);
  page_[size] = 0;
}

std::string Crumb::read() const {
  return page_ == nullptr ? std::string() : std::string(page_, strnlen(page_, kCrumbSize));
}

Ended run_here(const Plugin& plugin, const Case& about, const std::string& scratch) {
  std::filesystem::create_directories(scratch);
  Ended ended = body(plugin, about, scratch);
  take_away(scratch);
  return ended;
}

Ended run_in_child(const Plugin& plugin, const Case& about, const std::string& scratch) {
  std::filesystem::create_directories(scratch);
  Ended ended = in_child(plugin, about, scratch);
  take_away(scratch);
  return ended;
}

}  // namespace skep::conformance
