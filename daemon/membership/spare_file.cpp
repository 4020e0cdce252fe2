// Writes spare copies, and restores files from them. The files are text, so a zero byte marks where
// a torn write has stopped.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/spare_file.hpp"

#include "daemon/base/log.hpp"
#include "daemon/storage/file_system.hpp"
#include "sdk/os/files.hpp"

namespace skep::membership {
namespace {

constexpr const char* kSpareSuffix = ".spare";

// Reads the file up to its first zero byte, where a torn write stopped. "" if it is unreadable.
std::string written_part_of(const std::string& path) {
  const std::string text = os::read_or_empty(path);
  return text.substr(0, text.find('\0'));
}

void warn_of_spare(const Status& done) {
  if (!done) base::log_warning("node", done.error().message);
}

}  // namespace

void restore_from_spare(const std::string& path) {
  const std::string present = written_part_of(path);
  const std::string spare = written_part_of(path + kSpareSuffix);
  // Restore the file from its backup, `spare`, only if the file is a truncated form of the backup
  // and the backup itself is complete. A complete backup ends with a line feed.
  if (present == spare || !spare.starts_with(present) || !spare.ends_with('\n')) return;
  base::log_warning("node", path + " is missing or incomplete, and is restored from its spare");
  // Unlike a copy, a rename works on a full disk.
  warn_of_spare(storage::machine_files()->rename(path + kSpareSuffix, path));
}

void update_spare(const std::string& path) {
  const std::string present = written_part_of(path);
  if (present.empty() || present == written_part_of(path + kSpareSuffix)) return;
  const auto spare = storage::machine_files()->create(path + kSpareSuffix);
  warn_of_spare(spare ? (*spare)->write(0, present) : fail(spare.error()));
}

void remove_spare(const std::string& path) {
  warn_of_spare(storage::machine_files()->remove(path + kSpareSuffix));
}

Result<std::string> persistent_name(const std::string& file, const std::string& hostname) {
  restore_from_spare(file);
  const os::Result<std::string> text = os::read_file(file);
  if (!text && text.error().number != ENOENT)
    return fail(ErrorKind::internal, text.error().message() +
                                         "; repair it, or replace it by a file with the host name "
                                         "under which this node first ran");
  std::string name = text ? text->substr(0, text->find('\n')) : "";
  if (name.empty()) {
    name = hostname;
    SKEP_TRY(storage::replace_file(*storage::machine_files(), file, name + "\n"));
  }
  update_spare(file);
  return name;
}

}  // namespace skep::membership
