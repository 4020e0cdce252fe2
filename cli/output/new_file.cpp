// Writes a file with O_TMPFILE, and names it when it is complete.
//
// link() can't replace a file, so the file is linked under a temporary name and then renamed.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/new_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>

#include "cli/client/contexts.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/platform.hpp"

namespace skep::cli {
namespace {

// Writeback to the disk is started after this many bytes, so that the final fsync() is quick.
constexpr size_t kFlushBytes = 8 << 20;

}  // namespace

Status write_fully(int file, std::string_view bytes, const std::string& name) {
  const os::Result<> written = os::write_all(file, bytes, name);
  return written ? Status() : fail_errno(name, written.error().number);
}

NewFile::NewFile(const std::string& path)
    : path_(path), folder_(path.substr(0, path.rfind('/') + 1) + "."), temporary_(path + ".new") {}

Result<NewFile> NewFile::create(const std::string& path) {
  // Refuse a device, or a symlink such as /dev/stdout: the final rename would replace it.
  if (struct stat old{}; ::lstat(path.c_str(), &old) == 0 && !S_ISREG(old.st_mode))
    return fail(ErrorKind::invalid,
                path + " exists, and is not a regular file; choose another name");
  NewFile made(path);
  const char* temporary = made.temporary_.c_str();
  // Always create the file ourselves: an existing one would keep its owner and mode.
  if (::unlink(temporary) != 0 && errno != ENOENT) return fail_errno(temporary);
  made.file_ =
      Descriptor(::open(made.folder_.c_str(), O_WRONLY | os::kOpenUnnamed | O_CLOEXEC, 0600));
  made.has_name_ = !made.file_;
  if (made.has_name_)
    made.file_ = Descriptor(::open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!made.file_) return fail_errno(path);
  return made;
}

NewFile::~NewFile() {
  if (file_) ::unlink(temporary_.c_str());
}

Status NewFile::write(std::string_view bytes) {
  if ((unflushed_ += bytes.size()) > kFlushBytes) {
    unflushed_ = 0;
    os::start_writeback(file_.get());  // fsync() reports any error
  }
  return write_fully(file_.get(), bytes, path_);
}

Status NewFile::keep() {
  if (::fsync(file_.get()) != 0) return fail_errno(path_);
  const std::string own = "/proc/self/fd/" + std::to_string(file_.get());
  if (!has_name_ &&
      ::linkat(AT_FDCWD, own.c_str(), AT_FDCWD, temporary_.c_str(), AT_SYMLINK_FOLLOW) != 0)
    return fail_errno(temporary_);
  if (::rename(temporary_.c_str(), path_.c_str()) != 0) return fail_errno(path_);
  file_.reset();
  return or_error(ErrorKind::internal, os::sync_path(folder_));
}

Result<Descriptor> unnamed_file() {
  std::string folder = environment_value("TMPDIR");
  if (folder.empty()) folder = "/var/tmp";
  std::string path = folder + "/skep-XXXXXX";
  Descriptor file(::mkostemp(path.data(), O_CLOEXEC));
  if (!file || ::unlink(path.c_str()) != 0) return fail_errno("can't create a file in " + folder);
  return Result<Descriptor>(std::move(file));
}

}  // namespace skep::cli
