// The file system interface for all of the raft log's files except SQLite's.
//
// It lets tests inject a disk that loses unsynced data, fills up or fails. SQLite has its VFS for
// the same purpose. Nothing is durable until synced: a file's content by File::sync, its name by
// sync_folder. Calls block; one thread at a time. Unless stated otherwise, errors are
// ErrorKind::unavailable, since a disk may recover.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::storage {

class File {
 public:
  virtual ~File() = default;
  // Writes all bytes or fails. ErrorKind::exhausted if the disk or quota is full.
  virtual Status write(uint64_t offset, std::string_view bytes) = 0;
  // Returns fewer than `size` bytes only at the end of the file.
  virtual Result<std::string> read(uint64_t offset, size_t size) = 0;
  // Flushes the file to disk. After a failure, earlier writes may be lost even if a retry succeeds.
  virtual Status sync() = 0;
};

class FileSystem {
 public:
  virtual ~FileSystem() = default;
  // Opens read-write with mode 0600, truncating any existing file.
  virtual Result<std::unique_ptr<File>> create(const std::string& path) = 0;
  // Opens read-only. ErrorKind::not_found if the file is missing.
  virtual Result<std::unique_ptr<File>> open(const std::string& path) = 0;
  // Opens read-write without truncating. ErrorKind::not_found if the file is missing.
  virtual Result<std::unique_ptr<File>> edit(const std::string& path) = 0;
  // Creates an empty file with mode 0600. An existing file keeps its content.
  virtual Status touch(const std::string& path) = 0;
  // Atomically replaces `to`.
  virtual Status rename(const std::string& from, const std::string& to) = 0;
  // A missing file is not an error.
  virtual Status remove(const std::string& path) = 0;
  // Creates a folder with mode 0700. An existing folder is not an error.
  virtual Status make_folder(const std::string& path) = 0;
  virtual Status sync_folder(const std::string& path) = 0;
  // Drops cached pages, so that the next read comes from the disk. After a failed sync, the cache
  // may hold data that is marked clean but was never written. A missing file is not an error.
  virtual Status forget_cached(const std::string& path) = 0;
  // Returns the names of the entries in `folder`, without their paths, in ascending order.
  virtual Result<std::vector<std::string>> list(const std::string& folder) = 0;
  // Creates a file with this many bytes actually allocated on disk.
  virtual Status allocate(const std::string& path, uint64_t bytes) = 0;
  // The bytes available to this process on the disk that holds `folder`. Zero if it is out of
  // inodes.
  virtual Result<uint64_t> free_bytes(const std::string& folder) = 0;
};

std::unique_ptr<FileSystem> machine_files();

// The folder a file is in; "." for a bare name.
std::string folder_of(const std::string& path);

// Atomically replaces the file at `path` with `content`. A crash leaves either the complete old
// file or the complete new one. Uses `path`.tmp.
Status replace_file(FileSystem& files, const std::string& path, std::string_view content);

}  // namespace skep::storage
