// A process may end at any moment, so a file that can't be read and a signal that can't be sent mean nothing.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/companion/pause.hpp"

#include <csignal>
#include <filesystem>
#include <set>

#include "core/base/text.hpp"
#include "sdk/os/files.hpp"

namespace skep::fence {

std::vector<pid_t> processes_of(const std::string& container) {
  std::vector<pid_t> found;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc", error), end;
       !container.empty() && entry != end; entry.increment(error)) {
    const auto pid = model::parse_number<pid_t>(entry->path().filename().native());
    if (pid && os::read_or_empty(entry->path() / "cgroup").find(container) != std::string::npos)
      found.push_back(*pid);
  }
  return found;
}

void pause_container(const std::string& container) {
  // A process may have forked before its signal came.
  std::set<pid_t> stopped;
  for (size_t before = SIZE_MAX; before != stopped.size();) {
    before = stopped.size();
    for (const pid_t pid : processes_of(container)) {
      if (stopped.insert(pid).second) kill(pid, SIGSTOP);
    }
  }
}

void resume_container(const std::string& container) {
  for (const pid_t pid : processes_of(container)) kill(pid, SIGCONT);
}

}  // namespace skep::fence
