// Creates, writes and reads an unnamed temporary file. Uses O_TMPFILE where the file system
// supports it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/storage/nameless_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "sdk/os/files.hpp"

namespace skep::storage {
namespace {

tl::unexpected<Error> failure(const os::Error& error) {
  const bool full = error.number == ENOSPC || error.number == EDQUOT;
  return fail(full ? ErrorKind::exhausted : ErrorKind::internal, error.message());
}

}  // namespace

Result<NamelessFile> NamelessFile::create(const std::string& folder) {
  int file = ::open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (file < 0 && (errno == EOPNOTSUPP || errno == EISDIR)) {
    // Not every file system supports O_TMPFILE. Create a named file and unlink it instead.
    std::string path = folder + "/nameless.XXXXXX";
    file = ::mkostemp(path.data(), O_CLOEXEC);
    if (file >= 0) ::unlink(path.c_str());
  }
  if (file < 0) return failure({errno, "a temporary file in " + folder});
  return NamelessFile(file);
}

Status NamelessFile::append(std::string_view bytes) {
  const os::Result<> written = os::write_all(file_.get(), bytes, "a temporary file", size_);
  if (!written) return failure(written.error());
  size_ += bytes.size();
  return {};
}

Result<std::string> NamelessFile::read(uint64_t offset, size_t most) const {
  os::Result<std::string> bytes = os::read_up_to(file_.get(), most, "a temporary file", offset);
  if (!bytes) return failure(bytes.error());
  return std::move(*bytes);
}

}  // namespace skep::storage
