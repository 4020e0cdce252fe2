// Reads ps's output from a pipe. A ps that hangs is killed, and nobody waits for it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/process_table.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <sstream>
#include <utility>

#include "core/model/words.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/host/spawner.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/pidfd.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kPsTimeMax{5};
constexpr size_t kPsBytesMax = 16 << 20;  // it lists the whole node

// Splits at spaces into `count` fields at most.
std::vector<std::string> ps_fields(const std::string& line, size_t count = SIZE_MAX) {
  std::vector<std::string> fields;
  for (size_t begin = line.find_first_not_of(' '); begin != std::string::npos;) {
    const size_t end = fields.size() + 1 < count ? line.find(' ', begin) : std::string::npos;
    fields.push_back(line.substr(begin, end - begin));
    begin = line.find_first_not_of(' ', end);
  }
  return fields;
}

Result<pid_t> start_ps(const std::string& arguments, int output) {
  std::vector<std::string> words = ps_fields("ps " + arguments);
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  char locale[] = "LC_ALL=C.UTF-8";
  char* environment[] = {locale, nullptr};
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, "ps", &files, nullptr, pointers.data(), environment);
  posix_spawn_file_actions_destroy(&files);
  if (error == 0) return pid;
  return fail(ErrorKind::internal,
              std::string("can't start ps, from the package procps: ") + std::strerror(error));
}

Result<std::string> read_ps(int input) {
  const base::MonoTime deadline = base::mono_time() + kPsTimeMax;
  std::string output;
  while (output.size() <= kPsBytesMax) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(deadline - base::mono_time());
    if (left.count() <= 0) return fail(ErrorKind::deadline, "ps took longer than 5 s");
    pollfd readable{input, POLLIN, 0};
    if (::poll(&readable, 1, static_cast<int>(left.count())) <= 0) continue;
    char bytes[16 << 10];
    const ssize_t count = ::read(input, bytes, sizeof bytes);
    if (count == 0) return output;
    if (count > 0) output.append(bytes, static_cast<size_t>(count));
  }
  return fail(ErrorKind::too_large, "ps printed more than 16 MiB");
}

// Returns what ps prints, errors included.
Result<std::string> run_ps(const std::string& arguments) {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) {
    return fail(ErrorKind::internal, std::string("can't start ps: ") + std::strerror(errno));
  }
  const Descriptor input(ends[0]);
  Descriptor output(ends[1]);
  SKEP_TRY_ASSIGN(const pid_t pid, start_ps(arguments, output.get()));
  output.reset();
  Result<std::string> printed = read_ps(input.get());
  ::kill(pid, SIGKILL);
  if (const int process = pidfd_open(pid, 0); process >= 0) {
    host::reap_later(process);
  } else {
    ::waitpid(pid, nullptr, 0);
  }
  return printed;
}

}  // namespace

Result<ProcessTable> select_processes(const std::string& ps_output, const std::set<int64_t>& pids) {
  std::istringstream lines(ps_output);
  std::string line;
  std::getline(lines, line);
  ProcessTable table;
  table.titles = ps_fields(line);
  const auto column = static_cast<size_t>(
      std::find(table.titles.begin(), table.titles.end(), "PID") - table.titles.begin());
  if (column == table.titles.size()) {
    return fail(ErrorKind::invalid, "ps printed no column PID, but: " + line.substr(0, 200));
  }
  while (std::getline(lines, line)) {
    std::vector<std::string> row = ps_fields(line, table.titles.size());
    row.resize(table.titles.size());
    const int64_t pid = model::parse_number<int64_t>(row[column]).value_or(0);
    if (pid > 0 && pids.contains(pid)) table.rows.push_back(std::move(row));
  }
  return table;
}

Result<ProcessTable> list_processes(const std::string& arguments, const std::set<int64_t>& pids) {
  // Without -q, `-o pid,comm` selects only the processes of skepd's own terminal and account.
  std::string list;
  for (const int64_t pid : pids) list += (list.empty() ? "" : ",") + std::to_string(pid);
  if (const Result<std::string> printed = run_ps(arguments + " -q " + list)) {
    if (Result<ProcessTable> table = select_processes(*printed, pids)) return table;
  } else if (printed.error().kind == ErrorKind::deadline) {
    return fail(printed.error());
  }
  // ps refuses -q beside options such as -C and --forest, and the kernel limits the list's length.
  SKEP_TRY_ASSIGN(const std::string printed, run_ps(arguments));
  return select_processes(printed, pids);
}

}  // namespace skep::api
