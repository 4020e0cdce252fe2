// What a tree's file system can promise: that its files are on the disk, and that they haven't changed.
//
// Call enter_sandbox() first. All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "lib/archive/copy.hpp"

namespace skep::archiver {

// Writes all of the tree to the disk. For a small tree, that doesn't wait for what others have written to that disk.
// Unless `tree.root` was opened with O_PATH, this also fails for a write that has failed since.
Status flush(const Tree& tree);

// Whether each change of a file there sets its ctime, by this machine's clock. A network file system has
// its server's clock, and FUSE promises nothing.
bool has_true_times(int file);

// A file whose ctime is this recent may change unseen: a write sets the time before it changes the data, and some file
// systems count in whole seconds.
inline constexpr time_t kDoubtSeconds = 2;

// Returns a number that any later change of the files of `source` changes, or 0 if there is no such number now. It reads
// no contents. `source` reads the tree at `root`.
//
// It covers each file's name, inode and ctime. Unlike the mtime, no program can set that. A write through mmap sets it
// only if its page is clean, so the file system is flushed first.
Result<uint64_t> stamp_of(const Descriptor& root, const Source& source);

}  // namespace skep::archiver
