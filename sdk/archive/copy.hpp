// The two readers and two writers of which every copy is made, and the jobs that connect them.
//
//   read_tree -> write_tar    a backup; `docker cp` out of a container
//   read_tar  -> write_tree   a restore; `docker cp` into a container
//   read_tree -> write_tree   populating a volume from an image
//
// Readers and writers require the sandbox. All calls block, and errors name the file. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/stat.h>

#include <string_view>
#include <vector>

#include "sdk/archive/sandbox.hpp"

namespace skep::archiver {

inline constexpr off_t kPieceBytes = 128 << 10;  // read at once; a volume's digest depends on it

// Takes the piece of a file that begins at byte `at`. Pieces come in order, and a gap is a hole.
using PieceSink = std::function<Status(off_t at, std::string_view bytes)>;

// One name in a tree or an archive.
struct Entry {
  std::string name;
  struct stat about {};
  std::string symlink;   // the text of a symbolic link
  std::string hardlink;  // an earlier name of the same file
  Attributes attributes;
  std::vector<std::pair<off_t, off_t>> extents;  // start and size of a sparse file's data
  // Reads the content. Only the first name of a regular file has it.
  std::function<Status(const PieceSink&)> content;
};
using Sink = std::function<Status(const Entry&)>;  // the entry is valid during the call
using Source = std::function<Status(const Sink&)>;

// How much of a file a copy keeps. Sockets are never kept: tar can't hold them.
enum class Detail : uint8_t {
  content,  // only folders, regular files and, if possible, symbolic links
  basic,    // also owners (by number), modes, times, hard links and FIFOs
  exact,    // also devices, holes, extended attributes and ACLs
};

struct ReadOptions {
  Detail detail = Detail::exact;
  // Selects which names of the top folder are read. If it is unset, all are.
  std::function<bool(const std::string&)> includes;
  // A file that vanishes is always left out. If this function is set, a file that shrinks is padded
  // with zeros instead of failing the copy, no file lease is waited for, and such changes are
  // reported.
  std::function<Status(const std::string&)> warn;
  bool uncached = false;  // reads the disk and not its cache, if the files are synced
};
// Reads `top`, a file of `tree` that gets the name `name`, and all below it.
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

// Gives the next bytes of a stream, valid until the next call; none at its end.
using Input = std::function<Result<std::string_view>()>;
using Output = std::function<Status(std::string_view)>;
// Reads `input` to its end, and drops the bytes.
Status drain(const Input& input);
// Parses a tar, and leaves the rest of `input` unread. For Detail::basic it may be compressed or
// empty. Errors: invalid for a bad archive.
Status read_tar(const Input& input, Detail detail, const Sink& sink);
// Writes a tar. After an error it lacks the end mark.
Status write_tar(const Output& output, Detail detail, const Source& source);

// Each of these runs one job, for skepd or for the runtime driver (volume.cpp, container.cpp), and
// fails only if it can't send the answer.
Status serve_daemon(const std::string& action, const std::string& folder, const std::string& id);
Status serve_runtime(const std::string& action);

}  // namespace skep::archiver
