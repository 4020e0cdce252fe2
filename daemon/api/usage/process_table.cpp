// Runs ps and parses its table. A ps that hangs is killed, and reaped in the background.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/process_table.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <sstream>
#include <utility>

#include "core/base/text.hpp"
#include "lib/host/spawner.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"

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

void reap_killed_ps(pid_t pid) {
  if (const int pidfd = pidfd_open(pid, 0); pidfd >= 0) host::reap_later(pidfd);
}

// Returns what ps prints, errors included.
Result<std::string> run_ps(const std::string& arguments) {
  const os::Command command{.arguments = ps_fields("ps " + arguments),
                            .output = os::kCaptured,
                            .errors = os::kCaptured,
                            .environment = std::vector<std::string>{"LC_ALL=C.UTF-8"}};
  os::Result<os::Exit> ps = os::run(
      command,
      {.timeout = kPsTimeMax, .output_bytes_max = kPsBytesMax, .reap_later = reap_killed_ps});
  if (ps) return std::move(ps->output);
  if (ps.error().number == ETIMEDOUT) return fail(ErrorKind::deadline, "ps took longer than 5 s");
  if (ps.error().number == EFBIG) return fail(ErrorKind::too_large, "ps printed more than 16 MiB");
  return fail_errno("can't start ps, from the package procps", ps.error().number);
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
  // Pass the pids with -q. By default, ps lists only processes with skepd's own terminal and user.
  std::string list;
  for (const int64_t pid : pids) model::append_item(list, ",", std::to_string(pid));
  if (const Result<std::string> printed = run_ps(arguments + " -q " + list)) {
    if (Result<ProcessTable> table = select_processes(*printed, pids)) return table;
  } else if (printed.error().kind == ErrorKind::deadline) {
    return fail(printed.error());
  }
  // Retry without -q: ps refuses it with -C or --forest, and the pid list may have been too long.
  SKEP_TRY_ASSIGN(const std::string printed, run_ps(arguments));
  return select_processes(printed, pids);
}

}  // namespace skep::api
