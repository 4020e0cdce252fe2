// Reads and writes whole files. It uses descriptors, because a C++ stream can't sync, set a mode,
// or say why it has failed.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/files.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cstdio>

#include "sdk/os/platform.hpp"

namespace skep::os {

Result<std::string> read_up_to(int file, size_t size, std::string_view name,
                               std::optional<off_t> offset) {
  std::string bytes;
  // Preallocate only if an offset is given. Such a read is usually of part of a large file, and so
  // is likely to return all `size` bytes.
  if (offset) bytes.reserve(std::min<size_t>(size, 1 << 20));
  char piece[64 << 10];
  while (bytes.size() < size) {
    const size_t wanted = std::min(sizeof piece, size - bytes.size());
    const ssize_t count = offset ? pread(file, piece, wanted, *offset + std::ssize(bytes))
                                 : read(file, piece, wanted);
    if (count == 0) break;
    if (count < 0 && errno != EINTR) return cant("read", name);
    if (count > 0) bytes.append(piece, static_cast<size_t>(count));
  }
  return bytes;
}

Result<> write_all(int file, std::string_view bytes, std::string_view name,
                   std::optional<off_t> offset) {
  while (!bytes.empty()) {
    const ssize_t count = offset ? pwrite(file, bytes.data(), bytes.size(), *offset)
                                 : write(file, bytes.data(), bytes.size());
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return cant("write", name, count == 0 ? EIO : errno);
    bytes.remove_prefix(static_cast<size_t>(count));
    if (offset) *offset += count;
  }
  return {};
}

Result<std::string> read_file(const std::string& path, const ReadOptions& options) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC | options.flags));
  if (!file) return cant("read", path);
  // Read one byte beyond the limit, to detect a file that is too large.
  Result<std::string> bytes =
      read_up_to(file.get(), std::min(options.bytes_max, SIZE_MAX - 1) + 1, path);
  if (bytes && bytes->size() > options.bytes_max) return cant("read", path, EFBIG);
  return bytes;
}

std::string read_or_empty(const std::string& path) {
  return read_file(path).value_or("");
}

Result<> write_file(const std::string& path, std::string_view bytes, int flags) {
  const Descriptor file(open(path.c_str(), O_WRONLY | O_TRUNC | O_CLOEXEC | flags, 0666));
  return file ? write_all(file.get(), bytes, path) : cant("write", path);
}

Result<> replace_file(const std::string& path, std::string_view bytes,
                      const ReplaceOptions& options) {
  const std::string draft = options.draft.empty() ? draft_of(path) : options.draft;
  // Remove an old temporary file first: it would keep its owner and mode, and might be a link.
  if (unlink(draft.c_str()) != 0 && errno != ENOENT) return cant("remove", draft);
  const Descriptor file(open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, options.mode));
  if (!file) return cant("create", draft);
  Result<> done = write_all(file.get(), bytes, draft);
  if (done && options.sync && fsync(file.get()) != 0) done = cant("sync", draft);
  if (done && std::rename(draft.c_str(), path.c_str()) != 0) done = cant("rename", draft);
  if (!done) unlink(draft.c_str());
  return done && options.sync ? sync_path(path.substr(0, path.rfind('/') + 1) + ".") : done;
}

std::string draft_of(const std::string& path) {
  return path + ".new";
}

Result<> sync_path(const std::string& path) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || fsync(file.get()) != 0) return cant("sync", path);
  return {};
}

Result<Descriptor> memory_file(std::string_view content) {
  Descriptor file(open_memory_file());
  if (!file) return cant("create", "a file in memory");
  return write_all(file.get(), content, "a file in memory", 0).map([&] { return std::move(file); });
}

Descriptor close_on_exec(int file) {
  if (file >= 0) fcntl(file, F_SETFD, FD_CLOEXEC);
  return Descriptor(file);
}

Result<Pipe> make_pipe() {
  int ends[2];
  if (pipe(ends) != 0) return cant("create", "a pipe");
  return Pipe{close_on_exec(ends[0]), close_on_exec(ends[1])};
}

std::string file_identity(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0) return "";
  return std::to_string(facts.st_dev) + ":" + std::to_string(facts.st_ino);
}

}  // namespace skep::os
