// Crash-safe creation and removal of volume directories.
// SPDX-License-Identifier: Apache-2.0
#include "folders.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "sdk/os/files.hpp"

namespace skep::volume_local {
namespace {

namespace fs = std::filesystem;
using sdk::Failure;
using sdk::json;

constexpr int kRecordVersion = 1;
constexpr const char* kUnfinishedPrefix = ".new-";
constexpr const char* kOldPrefix = ".old-";

[[noreturn]] void fail(const std::string& path) {
  throw std::system_error(errno, std::generic_category(), path);
}

// Creates a folder with exactly this mode: access to a volume must not depend on the umask.
void make_folder(const std::string& path, mode_t mode) {
  if (mkdir(path.c_str(), mode) != 0 || chmod(path.c_str(), mode) != 0) fail(path);
}

void write_record(const std::string& path, const Record& record) {
  json document = {{"version", kRecordVersion}, {"options", record.options}};
  if (record.capacity_bytes) document["capacity_bytes"] = *record.capacity_bytes;
  if (record.project != 0) document["project"] = record.project;
  os::must(os::write_file(path, document.dump() + "\n"));
  os::must(os::sync_path(path));
}

}  // namespace

void Folders::make_private() const {
  struct stat status = {};
  if (stat(root_.c_str(), &status) != 0) fail(root_);
  if (status.st_uid != geteuid()) {
    throw Failure(SKEP_E_INVALID, "config.root: " + root_ + " belongs to another user");
  }
  const mode_t mode = status.st_mode & ACCESSPERMS;
  if (mode == S_IRWXU) return;
  bool shared = (status.st_mode & S_ISVTX) != 0;
  for (const fs::directory_entry& entry : fs::directory_iterator(root_)) {
    const std::string name = entry.path().filename();
    shared |= !has(name) && !name.starts_with(kUnfinishedPrefix) && !name.starts_with(kOldPrefix) &&
              name != "lost+found";
  }
  if (shared) {
    throw Failure(
        SKEP_E_INVALID,
        "config.root: " + root_ +
            " is not used for volumes only; choose another folder or set its mode to 0700");
  }
  if (chmod(root_.c_str(), S_IRWXU) != 0) fail(root_);
}

std::vector<std::string> Folders::names() const {
  std::vector<std::string> names;
  for (const fs::directory_entry& entry : fs::directory_iterator(root_)) {
    std::string name = entry.path().filename();
    if (name[0] != '.' && has(name)) names.push_back(std::move(name));
  }
  return names;
}

bool Folders::has(const std::string& volume) const {
  struct stat entry = {};
  if (lstat(data(volume).c_str(), &entry) == 0) return S_ISDIR(entry.st_mode);
  return errno != ENOENT && errno != ENOTDIR && errno != ENAMETOOLONG;
}

std::optional<Record> Folders::read(const std::string& volume) const {
  if (!has(volume)) return std::nullopt;
  const std::string path = folder(volume) + "/volume.json";
  const os::Result<std::string> text = os::read_file(path);
  if (!text && text.error().number != ENOENT)
    throw Failure(SKEP_E_INTERNAL, text.error().message());
  const json document = json::parse(text.value_or(""), nullptr, false);
  if (document.is_discarded()) {
    throw Failure(SKEP_E_INTERNAL,
                  path + R"( is missing or damaged: write {"version":1,"options":{}} into it, )"
                         "with the volume's options between the inner braces");
  }
  try {
    const sdk::Fields members(document);
    if (members.integer("version") != kRecordVersion) {
      throw Failure(SKEP_E_INTERNAL,
                    path + " was written by another version of the driver; use that version");
    }
    return Record{members.text_map("options"), members.maybe_integer("capacity_bytes"),
                  static_cast<uint32_t>(members.integer("project", 0))};
  } catch (const Failure& failure) {
    throw Failure(SKEP_E_INTERNAL, path + ": " + failure.what());
  }
}

void Folders::repair_plain_record(const std::string& volume) const {
  const std::string path = folder(volume) + "/volume.json";
  if (!json::accept(std::ifstream(path))) write_record(path, Record());
}

void Folders::make(
    const std::string& volume, Record record,
    const std::function<void(const std::string& data, Record& record)>& prepare) const {
  const std::string unfinished = root_ + "/" + kUnfinishedPrefix + volume;
  fs::remove_all(unfinished);  // at most empty folders and a record
  bool made = false;
  try {
    make_folder(unfinished, 0701);
    make_folder(unfinished + "/_data", 0755);
    prepare(unfinished + "/_data", record);
    write_record(unfinished + "/volume.json", record);
    os::must(os::sync_path(unfinished));
    if (renameat2(AT_FDCWD, unfinished.c_str(), AT_FDCWD, folder(volume).c_str(),
                  RENAME_NOREPLACE) != 0) {
      fail(folder(volume));
    }
    made = true;
    os::must(os::sync_path(root_));
  } catch (...) {
    std::error_code ignored;  // any leftovers have a name that is swept later
    if (made) fs::rename(folder(volume), unfinished, ignored);
    fs::remove_all(unfinished, ignored);
    throw;
  }
}

std::optional<std::string> Folders::take_away(const std::string& volume) const {
  try {
    std::string path = put_aside(folder(volume), volume);
    os::must(os::sync_path(root_));
    return path;
  } catch (const std::system_error& error) {
    if (error.code().value() == ENOENT) return std::nullopt;
    throw;
  }
}

std::vector<std::string> Folders::unfinished() const {
  std::vector<std::string> names;
  for (const fs::directory_entry& entry : fs::directory_iterator(root_)) {
    names.push_back(entry.path().filename());
  }
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    if (name.starts_with(kOldPrefix)) paths.push_back(root_ + "/" + name);
    // The caller will delete this half-created volume's folder. Rename it first, so that a volume
    // of the same name can be created meanwhile.
    if (name.starts_with(kUnfinishedPrefix)) {
      paths.push_back(put_aside(root_ + "/" + name, name.substr(strlen(kUnfinishedPrefix))));
    }
  }
  return paths;
}

// Moves `path` out of the way for later deletion, and returns its new path. The new name has a
// counter, because an earlier volume called `name` may still be waiting for deletion.
std::string Folders::put_aside(const std::string& path, const std::string& name) const {
  for (uint64_t number = 1;; ++number) {
    std::string aside = root_ + "/" + kOldPrefix + std::to_string(number) + "-" + name;
    if (renameat2(AT_FDCWD, path.c_str(), AT_FDCWD, aside.c_str(), RENAME_NOREPLACE) == 0) {
      return aside;
    }
    if (errno != EEXIST) fail(path);
  }
}

}  // namespace skep::volume_local
