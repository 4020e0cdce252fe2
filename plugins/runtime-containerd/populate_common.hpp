// Helpers shared by the parts of populate: owned descriptors, a common error format, and a stop
// signal.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Converts errno to a failure: EXHAUSTED if something is full, otherwise INTERNAL.
sdk::Failure filling_failed(const std::string& what);

// The names in an open directory, without "." and "..". Throws Failure if they can't all be read: a
// truncated list must never be mistaken for an empty directory.
std::vector<std::string> names_in(int folder);

// Renames `name` from one open directory to another. Returns false if the target exists. Throws
// Failure. On file systems that don't support the flag `how` (NFS, Ceph, 9p), it first checks that
// the name is free.
bool move_if_free(int from, int to, const std::string& name, unsigned how = RENAME_NOREPLACE);

// What a file system stores besides content. An object store behind FUSE has neither modes nor
// owners, and an NFS export that squashes root doesn't let us set owners.
enum class Metadata { none, modes, modes_and_owners };

// Detects this by changing an open directory of ours, and changing it back.
Metadata metadata_kept_by(int folder);

// A stop signal from one thread to another. [any-thread]
class Stop {
 public:
  Stop();
  void request() const;
  // Throws Failure(SKEP_E_CANCELLED) after request().
  void check() const;
  int descriptor() const { return requested_.get(); }  // readable after request()

 private:
  bool is_told() const;
  Descriptor requested_;
};

}  // namespace skep::containerd
