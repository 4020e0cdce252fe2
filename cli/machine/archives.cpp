// Reads an archive's checksum and its first member, which describes it. packaging/install.sh does the downloads.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/archives.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/core.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <memory>

#include "cli/client/user_files.hpp"
#include "cli/machine/facts.hpp"
#include "cli/machine/scripts.hpp"
#include "core/base/text.hpp"
#include "lib/host/note.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli::machine {
namespace {

std::string archive_name(const std::string& version, const std::string& architecture) {
  return fmt::format("skep-{}-linux-{}.tar.gz", version, architecture);
}

// Looks for release archives in the current folder and near this program. For example, an unpacked
// release at /tmp/skep/bin/skep searches /tmp, and a build at out/bin/skep searches out/package. An
// archive's contents run as root, so an archive that another user has put into a shared folder is
// ignored.
std::vector<std::string> find_archives() {
  std::error_code unknown;  // then only the current folder is searched
  const std::filesystem::path top =
      std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path().parent_path();
  const std::filesystem::path folders[] = {top.parent_path(), top / "package", "out/package", "."};
  std::vector<std::string> found;
  for (const char* architecture : {"amd64", "arm64"}) {
    for (const std::filesystem::path& folder : folders) {
      const std::string path = folder / archive_name(SKEP_VERSION, architecture);
      struct stat file {};
      if (lstat(path.c_str(), &file) != 0 || (file.st_uid != 0 && file.st_uid != getuid()))
        continue;
      found.push_back(path);
      break;
    }
  }
  return found;
}

// Returns the archive's member skep/release, or nothing if it has none.
std::string read_release(int file) {
  const std::unique_ptr<archive, decltype(&archive_read_free)> reader(archive_read_new(),
                                                                      &archive_read_free);
  archive_read_support_filter_gzip(reader.get());
  archive_read_support_format_tar(reader.get());
  if (archive_read_open_fd(reader.get(), file, 64 << 10) != ARCHIVE_OK) return "";
  for (std::string_view name; name != "skep/release";) {
    archive_entry* member = nullptr;
    if (archive_read_next_header(reader.get(), &member) != ARCHIVE_OK) return "";
    const char* path = archive_entry_pathname(member);
    name = path != nullptr ? path : "";
  }
  std::string text(4096, '\0');
  text.resize(static_cast<size_t>(
      std::max<la_ssize_t>(archive_read_data(reader.get(), text.data(), text.size()), 0)));
  return text;
}

Result<Archive> read_archive(const std::string& path) {
  const Descriptor file{open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file) return fail_errno("can't read " + path);
  const Result<std::string> expected = read_text_file(path + ".sha256");
  if (!expected)
    return fail(ErrorKind::invalid, expected.error().message + "; copy it along with the archive");
  SKEP_TRY_ASSIGN(const std::string sha256, host::sha256_of(file.get()));
  if (!expected->starts_with(sha256))
    return fail(ErrorKind::invalid, path + " doesn't match its checksum: fetch both files again");
  const std::string release = read_release(file.get());
  const Archive archive{path,
                        sha256,
                        value_of(release, "version"),
                        value_of(release, "arch"),
                        value_of(release, "build"),
                        model::parse_number<int64_t>(value_of(release, "level")).value_or(0)};
  if (!archive.build.empty()) return archive;
  return fail(ErrorKind::invalid, path + " is not an archive of skep: name a file like " +
                                      archive_name(SKEP_VERSION, "amd64"));
}

}  // namespace

Status Archives::add(const std::string& path) {
  SKEP_TRY_ASSIGN(const Archive archive, read_archive(path));
  for (const Archive& other : archives_) {
    if (other.version == archive.version && other.architecture != archive.architecture) continue;
    return fail(ErrorKind::invalid,
                path + " doesn't go with " + other.path +
                    ": name one archive for each architecture, all of one version");
  }
  archives_.push_back(archive);
  return {};
}

Status Archives::read(std::vector<std::string> paths) {
  const std::lock_guard held(mutex_);
  may_download_ = paths.empty();
  if (paths.empty()) paths = find_archives();
  for (const std::string& path : paths) SKEP_TRY(add(path));
  return {};
}

Result<Archive> Archives::obtain(const std::string& architecture) {
  const std::lock_guard held(mutex_);
  const auto find = [&] {
    return std::ranges::find(archives_, architecture, &Archive::architecture);
  };
  // The architecture is what a machine says, so only a known one gets into an address.
  const bool is_new = may_download_ && find() == archives_.end() &&
                      model::is_among(architecture, "amd64 arm64") &&
                      tried_.insert(architecture).second;
  if (is_new) {  // the script says why a download fails
    const os::Command command{.arguments = {"sh", "-c", kDownloadScript, "install.sh", SKEP_VERSION,
                                            "linux-" + architecture},
                              .output = os::kCaptured};
    SKEP_TRY_ASSIGN(const os::Exit exit, os::run(command));
    if (exit.status == 0) SKEP_TRY(add(exit.output.substr(0, exit.output.rfind('\n'))));
  }
  if (const auto found = find(); found != archives_.end()) return *found;
  const std::string version = archives_.empty() ? SKEP_VERSION : archives_.front().version;
  return fail(ErrorKind::not_found,
              fmt::format("there is no archive for its architecture, {}: pass --archive {}",
                          architecture, archive_name(version, architecture)));
}

std::vector<Archive> Archives::all() {
  const std::lock_guard held(mutex_);
  return archives_;
}

}  // namespace skep::cli::machine
