// Reads an archive's checksum and its first member, which describes it.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/archives.hpp"

#include <fmt/core.h>
#include <sys/stat.h>

#include <filesystem>

#include "cli/machine/facts.hpp"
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

Result<Archive> read_archive(const std::string& path) {
  const Descriptor file{open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file) return fail_errno("can't read " + path);
  const os::Result<std::string> expected = os::read_file(path + ".sha256");
  if (!expected)
    return fail(ErrorKind::invalid,
                expected.error().message() + "; copy it along with the archive");
  SKEP_TRY_ASSIGN(const std::string sha256, host::sha256_of(file.get()));
  if (!expected->starts_with(sha256))
    return fail(ErrorKind::invalid, path + " doesn't match its checksum: fetch both files again");
  SKEP_TRY_ASSIGN(
      const os::Exit release,
      os::run({.arguments = {"tar", "--force-local", "--occurrence", "-xzOf", path, "skep/release"},
               .output = os::kCaptured,
               .errors = os::kNullDevice}));
  const Archive archive{
      path,
      sha256,
      value_of(release.output, "version"),
      value_of(release.output, "arch"),
      value_of(release.output, "build"),
      model::parse_number<int64_t>(value_of(release.output, "level")).value_or(0)};
  if (!archive.build.empty()) return archive;
  return fail(ErrorKind::invalid, path + " is not an archive of skep: name a file like " +
                                      archive_name(SKEP_VERSION, "amd64"));
}

}  // namespace

Result<Archives> read_archives(std::vector<std::string> paths) {
  if (paths.empty()) paths = find_archives();
  Archives archives;
  for (const std::string& path : paths) {
    SKEP_TRY_ASSIGN(const Archive archive, read_archive(path));
    for (const Archive& other : archives) {
      if (other.version == archive.version && other.architecture != archive.architecture) continue;
      return fail(ErrorKind::invalid,
                  path + " doesn't go with " + other.path +
                      ": name one archive for each architecture, all of one version");
    }
    archives.push_back(archive);
  }
  return archives;
}

Result<Archive> archive_for(const Archives& archives, const std::string& architecture) {
  for (const Archive& archive : archives) {
    if (archive.architecture == architecture) return archive;
  }
  const std::string version = archives.empty() ? SKEP_VERSION : archives.front().version;
  return fail(ErrorKind::not_found,
              fmt::format("there is no archive for its architecture, {}: pass --archive {}",
                          architecture, archive_name(version, architecture)));
}

}  // namespace skep::cli::machine
