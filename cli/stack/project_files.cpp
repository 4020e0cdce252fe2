// Reads a Compose project from this machine's disk.
//
// A path counts as missing only if it surely doesn't exist, and not if it is merely unreadable: a
// bind mount whose source is missing may be deployed as an empty volume.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/project_files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>

#include "sdk/os/files.hpp"
#include "sdk/os/platform.hpp"

namespace skep::cli {
namespace {

tl::unexpected<Error> unreadable(const std::string& path, int code) {
  return fail(ErrorKind::invalid, "can't read " + path + ": " + std::strerror(code));
}

Result<std::string> read_to_end(int file, const std::string& path) {
  const auto text = os::read_up_to(file, compose::Disk::kFileBytesMax + 1, path);
  if (!text) return unreadable(path, text.error().number);
  if (text->size() <= compose::Disk::kFileBytesMax) return *text;
  return fail(ErrorKind::too_large, path + " is over 1000 KiB");
}

}  // namespace

Result<compose::Disk::Entry> LocalDisk::inspect(const std::string& path) const {
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0 && ::lstat(path.c_str(), &facts) != 0)
    return errno == ENOENT ? Result<Entry>() : unreadable(path, errno);
  Entry entry{S_ISREG(facts.st_mode) ? Entry::Kind::file : Entry::Kind::special, facts.st_mode,
              facts.st_uid, facts.st_gid};
  std::error_code error;
  entry.is_link = std::filesystem::is_symlink(path, error);
  entry.real_path = std::filesystem::canonical(path, error);  // empty for a broken link
  if (!S_ISDIR(facts.st_mode)) return entry;
  entry.kind = Entry::Kind::folder;
  for (std::filesystem::directory_iterator next(path, error), end;
       next != end && entry.names.size() < compose::kChildrenMax; next.increment(error))
    entry.names.push_back(next->path().filename());
  entry.is_unreadable = error.value() == EACCES;
  if (error && !entry.is_unreadable) return unreadable(path, error.value());
  std::ranges::sort(entry.names);
  return entry;
}

Result<std::string> LocalDisk::read(const std::string& path) const {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  return file ? read_to_end(file.get(), path) : unreadable(path, errno);
}

void ProjectOptions::declare(const Command& command) {
  command.list("-c,--compose-file", files, "list",
               "A Compose file, or - for standard input (default compose.yaml)");
  command.list("-f,--file", files, "list", "The same, as Compose spells it");
  command.list("--env-file", env_files, "list", "A file of variables (default .env)");
  command.list("--profile", profiles, "list", "Include the services of this profile");
}

Result<compose::Project> ProjectOptions::load(const Strings& name) const {
  std::error_code error;
  compose::LoadOptions options{.folder = std::filesystem::current_path(error),
                               .files = files,
                               .env_files = env_files,
                               .profiles = profiles,
                               .name = name.empty() ? "" : name[0],
                               .reads_name_only = reads_name_only};
  if (error) return unreadable("the working directory", error.value());
  for (char** entry = environ; *entry != nullptr; ++entry) {
    if (char* equals = std::strchr(*entry, '='))
      options.variables.emplace(std::string(*entry, equals), equals + 1);
  }
  if (std::ranges::count(files, "-") > 0) {
    SKEP_TRY_ASSIGN(options.input, read_to_end(STDIN_FILENO, "standard input"));
  }
  return compose::load(options, LocalDisk());
}

Result<std::string> named_stack(const Strings& arguments) {
  if (!arguments.empty()) return arguments[0];
  const Result<compose::Project> project = ProjectOptions{.reads_name_only = true}.load({});
  if (project) return project->name;
  if (project.error().kind != ErrorKind::not_found)
    return fail(project.error().within("name the stack, or mend its file"));
  return fail(ErrorKind::invalid, "name a stack, or go to the folder of its compose.yaml");
}

}  // namespace skep::cli
