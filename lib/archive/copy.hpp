// Readers and writers of directory trees and tar archives. Every copy that skep-archive makes
// connects one reader to one writer:
//
//   read_tree -> write_tar    a backup; `docker cp` out of a container
//   read_tar  -> write_tree   a restore; `docker cp` into a container
//   read_tree -> write_tree   populating a volume from an image
//
// Call enter_sandbox() before using them. All calls block, and errors name the file. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/stat.h>

#include <string_view>
#include <vector>

#include "lib/archive/sandbox.hpp"

namespace skep::archiver {

inline constexpr off_t kPieceBytes = 128 << 10;  // read at once; a volume's digest depends on it

// Receives a file's `bytes` at offset `at`. Pieces come in order; a gap is a sparse file's hole.
using PieceSink = std::function<Status(off_t at, std::string_view bytes)>;

// One file, folder or link in a directory tree or an archive.
struct Entry {
  std::string name;
  struct stat about {};
  std::string symlink;   // the text of a symbolic link
  std::string hardlink;  // an earlier name of the same file
  Attributes attributes;
  int flags = 0;                                 // see flags_of()
  std::vector<std::pair<off_t, off_t>> extents;  // start and size of a sparse file's data
  // Reads a regular file's content. Unset for other types, and if `hardlink` is set.
  std::function<Status(const PieceSink&)> content;
  int file = -1;  // has that content, if read_tree() has opened it for Detail::exact
};
using Sink = std::function<Status(const Entry&)>;  // the entry is valid during the call
using Source = std::function<Status(const Sink&)>;

// Which file types and metadata a copy preserves. Sockets are never copied: tar can't hold them.
enum class Detail : uint8_t {
  content,  // only folders, regular files and, if possible, symbolic links
  basic,    // also owners (by number), modes, times, hard links and FIFOs
  exact,    // also devices, holes, extended attributes, ACLs and the flags of `chattr`
};

struct ReadOptions {
  Detail detail = Detail::exact;
  // A filter for the entries directly in the top folder: only those for whose name it returns true
  // are read. If it is unset, all are read.
  std::function<bool(const std::string&)> includes;
  // Called with a warning if files change during the copy. Setting this callback also makes the
  // copy more tolerant: a file that shrinks is padded with zeros instead of causing an error, and
  // open() doesn't wait for a file lease (F_SETLEASE). A file that vanishes is always left out.
  std::function<Status(const std::string&)> warn;
  bool uncached = false;  // reads the disk and not its cache, if the files are synced
};
// Passes `top`, a file or folder in `tree`, to `sink` as `name`, followed by everything below it.
Status read_tree(const Tree& tree, const Descriptor& top, const std::string& name,
                 const ReadOptions& options, const Sink& sink);

struct WriteOptions {
  Detail detail = Detail::exact;
  fs::path folder = "/";                         // the destination in the tree; absolute and normal
  std::optional<std::pair<uid_t, gid_t>> owner;  // instead of each entry's; -1 sets none
  bool keep_kinds = false;       // no folder may replace a file, and no file a folder
  bool needs_attributes = true;  // an extended attribute that is refused fails the copy
};
// Writes the entries into `tree`. After an error, the entries written so far stay. Errors: invalid
// for a bad entry.
Status write_tree(const Tree& tree, const WriteOptions& options, const Source& source);
// Makes those checks of write_tree() into a volume that need no disk, and writes nothing.
Status check_tree(const Source& source);

// Returns the next bytes of a stream, valid until the next call. Empty at the end of the stream.
using Input = std::function<Result<std::string_view>()>;
using Output = std::function<Status(std::string_view)>;
// Reads `input` to its end, and drops the bytes.
Status drain(const Input& input);
// Parses a tar archive, and leaves whatever follows it in `input` unread. With Detail::basic, the
// archive may be compressed or empty. Errors: invalid for a bad archive.
Status read_tar(const Input& input, Detail detail, const Sink& sink);
// Writes the entries of `source` as a tar. After an error the end-of-archive marker is left out.
Status write_tar(const Output& output, Detail detail, const Source& source);

// The entry points of the program skep-archive. serve_daemon() runs one action for skepd
// (volume.cpp), and serve_runtime() one for the runtime driver (container.cpp). The action's errors
// go into the reply; these functions fail only if they can't send the reply.
Status serve_daemon(const std::string& action, const std::string& folder, const std::string& id,
                    const std::string& part);
Status serve_runtime(const std::string& action);

}  // namespace skep::archiver
