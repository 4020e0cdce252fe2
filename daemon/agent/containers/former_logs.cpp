// Moves, lists and prunes the folders of former logs.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/former_logs.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "core/base/text.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/log_reader.hpp"
#include "daemon/base/folders.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

namespace fs = std::filesystem;

// What the two folders of a log take. It also bounds their number, and so the time of a listing.
constexpr uint64_t kFolderBytes = 32 << 10;

std::string former_logs_folder(const std::string& data_dir) {
  return data_dir + "/former-logs";
}

model::WallTime modified_at(const struct stat& about) {
  return {about.st_mtim.tv_sec * 1'000'000'000 + about.st_mtim.tv_nsec};
}

// Sets the size and the time of the last line of `log`, from the files in its folder.
void measure(FormerLog& log) {
  for (const fs::path& file : entries_of(log.folder)) {
    struct stat about {};
    if (::stat(file.c_str(), &about) != 0 || !S_ISREG(about.st_mode) || about.st_size == 0)
      continue;
    log.bytes += static_cast<uint64_t>(about.st_size);
    log.written_at = std::max(log.written_at, modified_at(about));
  }
}

// Leaves only the last lines of a large log, since they are the ones that tell why a task has ended.
Status cut_to_tail(FormerLog& log) {
  constexpr off_t kTailBytes = 1 << 20;
  for (const fs::path& file : entries_of(log.folder)) {
    struct stat about {};
    if (::stat(file.c_str(), &about) != 0 || about.st_size <= kTailBytes) continue;
    const Descriptor input(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (::unlink(file.c_str()) != 0) return fail_errno("can't shorten " + file.string());
    if (file != current_log_file(log.folder) && file != current_log_file(log.folder) + ".1")
      continue;
    SKEP_TRY_ASSIGN(
        const std::string tail,
        or_error(ErrorKind::internal, os::read_up_to(input.get(), kTailBytes, file.string(),
                                                     about.st_size - kTailBytes)));
    SKEP_TRY(or_error(ErrorKind::internal, os::write_file(file, tail.substr(tail.find('\n') + 1))));
    const timespec times[] = {about.st_atim, about.st_mtim};
    ::utimensat(AT_FDCWD, file.c_str(), times,
                0);  // if it fails, the log only sorts as a newer one
  }
  log.bytes = kFolderBytes;
  measure(log);
  return {};
}

// Shortens and deletes logs until the rest takes at most `bytes`, and leaves that rest in `logs`.
Status shrink(std::vector<FormerLog>& logs, uint64_t bytes, model::WallTime kept_since) {
  std::ranges::sort(logs, std::greater(), [](const FormerLog& log) {
    return std::pair(!log.is_repetition, log.written_at);
  });
  Status removed;
  uint64_t total = 0;
  for (const FormerLog& log : logs) total += log.bytes;
  // A flood gives way before a small log does, however old that is.
  for (auto log = logs.rbegin(); log != logs.rend() && total > bytes; ++log) {
    total -= log->bytes;
    if (Status one = cut_to_tail(*log); !one) removed = std::move(one);
    total += log->bytes;
  }
  std::vector<FormerLog> rest;
  for (FormerLog& log : logs) {
    if (log.kept_at >= kept_since && log.bytes <= bytes) {
      bytes -= log.bytes;
      rest.push_back(std::move(log));
    } else if (Status one = remove_folder(fs::path(log.folder).parent_path()); !one) {
      removed = std::move(one);
    }
  }
  logs = std::move(rest);
  return removed;
}

}  // namespace

Status keep_former_log(const std::string& data_dir, const std::string& from, const FormerLog& log) {
  FormerLog measured{.folder = from};
  measure(measured);
  if (measured.bytes == 0) return {};
  const std::string service = former_logs_folder(data_dir) + "/" + log.service.str();
  const std::string to = service + "/" + log.task.str() + "." + std::to_string(log.slot) +
                         (log.is_repetition ? ".repetition" : "");
  for (const std::string& folder : {former_logs_folder(data_dir), service, to})
    SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  std::error_code error;
  fs::rename(from, to / fs::path(from).filename(), error);
  if (error)
    return fail(ErrorKind::internal, "can't keep the log " + from + ": " + error.message());
  return {};
}

std::vector<FormerLog> list_former_logs(const std::string& data_dir, model::ServiceId service) {
  std::vector<FormerLog> logs;
  for (const fs::path& entry : entries_of(former_logs_folder(data_dir) + "/" + service.str())) {
    const std::vector<std::string> parts = model::split(entry.filename().string(), '.');
    const std::vector<fs::path> inner = entries_of(entry);
    struct stat about {};
    if (parts.size() < 2 || ::stat(entry.c_str(), &about) != 0) continue;
    logs.push_back({.service = service,
                    .task = model::TaskId::parse(parts[0]).value_or(model::TaskId()),
                    .slot = model::parse_number<uint64_t>(parts[1]).value_or(0),
                    .is_repetition = parts.size() > 2,
                    .folder = inner.empty() ? entry / "none" : inner.front(),
                    .kept_at = modified_at(about),
                    .bytes = kFolderBytes});
    measure(logs.back());
  }
  std::ranges::sort(logs, {}, &FormerLog::written_at);
  return logs;
}

Status prune_former_logs(const std::string& data_dir, model::WallTime now, FormerLogBounds bounds) {
  std::vector<FormerLog> all;
  uint64_t bytes = 0;
  Status pruned;
  for (const fs::path& folder : entries_of(former_logs_folder(data_dir))) {
    const auto service = model::ServiceId::parse(folder.filename().string());
    if (!service) continue;
    std::vector<FormerLog> logs = list_former_logs(data_dir, *service);
    if (Status one = shrink(logs, bounds.service_bytes, now + -model::kFormerLogsKept); !one)
      pruned = one;
    if (logs.empty()) ::rmdir(folder.c_str());  // fails if another log has just come
    for (FormerLog& log : logs) bytes += all.emplace_back(std::move(log)).bytes;
  }
  std::error_code unknown;
  if (const fs::space_info disk = fs::space(data_dir, unknown); !unknown)
    bounds.node_bytes = std::min<uint64_t>(bounds.node_bytes, (disk.available + bytes) / 10);
  SKEP_TRY(shrink(all, bounds.node_bytes, {}));
  return pruned;
}

}  // namespace skep::agent
