// Reads and writes whole files.
//
// All functions block, continue after a signal or a partial transfer, and may run on any thread.
// Every read has a size limit. Descriptors are borrowed; their `name` is only for error messages.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>

#include <optional>

#include "sdk/os/descriptor.hpp"
#include "sdk/os/error.hpp"

namespace skep::os {

// Reads `size` bytes, or fewer if the file ends first. With an `offset`, the file's position is
// neither used nor changed.
Result<std::string> read_up_to(int file, size_t size, std::string_view name,
                               std::optional<off_t> offset = {});
// Writes all bytes or fails. `offset` is as for read_up_to().
Result<> write_all(int file, std::string_view bytes, std::string_view name,
                   std::optional<off_t> offset = {});

struct ReadOptions {
  size_t bytes_max = 64 << 20;  // a larger file is the error EFBIG
  int flags = 0;                // more flags for open(), such as O_NOFOLLOW
};
Result<std::string> read_file(const std::string& path, const ReadOptions& options = {});
// Reads a file that may be missing or vanish, as in /proc. Returns "" on any failure.
std::string read_or_empty(const std::string& path);

// Overwrites the file in place, and doesn't sync it. `flags` are for open(). A new file gets the
// mode 0666, less the umask.
Result<> write_file(const std::string& path, std::string_view bytes, int flags = O_CREAT);

struct ReplaceOptions {
  mode_t mode = 0600;      // less the umask
  bool sync = true;        // of the file and its folder, so that success survives a power cut
  std::string draft = {};  // the temporary file; draft_of() the path if empty
};
// Writes a temporary file and renames it, so readers see the old content or the new. It follows no
// symlink at either name, so it is safe in a folder shared with a container. One writer at a time.
Result<> replace_file(const std::string& path, std::string_view bytes,
                      const ReplaceOptions& options = {});
// The temporary file that remains if the process is killed inside replace_file().
std::string draft_of(const std::string& path);

// Waits until a file's content, or a folder's entries, are on the disk.
Result<> sync_path(const std::string& path);

// A file in memory with this content, positioned at its start. Unlike a pipe, it never fills.
Result<Descriptor> memory_file(std::string_view content = {});

// Takes ownership of a new descriptor, and sets its close-on-exec flag. Passes -1 on, and leaves errno as it is then.
Descriptor close_on_exec(int file);

// Both ends have close-on-exec.
struct Pipe {
  Descriptor reader;
  Descriptor writer;
};
Result<Pipe> make_pipe();

// The file's device and inode as text, to detect that an open file was replaced. Empty if missing.
std::string file_identity(const std::string& path);

}  // namespace skep::os
