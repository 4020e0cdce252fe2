// The volumes on disk: ROOT/NAME/volume.json holds the creation settings, and ROOT/NAME/_data the
// content.
//
// Creating or removing a volume is one rename, flushed before the reply, so after any crash a
// volume is either complete or absent. Unfinished and removed volumes have names that begin with a
// dot, which no volume name does. A removed one stays until all its files are deleted, which may
// take hours (sweeper.hpp). Nothing is cached: the directories are the state.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "skep/cpp/volume.hpp"

namespace skep::volume_local {

struct Record {
  sdk::TextMap options;
  std::optional<int64_t> capacity_bytes;  // as passed to create
  uint32_t project = 0;                   // of the quota; 0: none
};

class Folders {
 public:
  // `root` must exist, be absolute and contain no symbolic links.
  explicit Folders(std::string root) : root_(std::move(root)) {}

  const std::string& root() const { return root_; }
  std::string folder(const std::string& volume) const { return root_ + "/" + volume; }
  std::string data(const std::string& volume) const { return folder(volume) + "/_data"; }

  // Sets the mode of the folder that holds all volumes to 0700, because containers can leave
  // set-user-ID programs and device nodes there. Throws Failure(SKEP_E_INVALID) if the folder
  // belongs to another user, or also serves other purposes, like /srv, and so must not be
  // restricted.
  void make_private() const;

  std::vector<std::string> names() const;
  // Also true if the disk gives no answer, because a volume that counts as gone is forgotten.
  bool has(const std::string& volume) const;
  // Reads the volume's record; nullopt if there is no such volume. Throws Failure(SKEP_E_INTERNAL).
  std::optional<Record> read(const std::string& volume) const;
  // If the volume's volume.json is missing or isn't valid JSON, writes one without options.
  void repair_plain_record(const std::string& volume) const;
  // Creates a volume. `prepare` gets the data directory before the volume becomes visible, and
  // completes the record. On failure, throws and leaves nothing behind.
  void make(const std::string& volume, Record record,
            const std::function<void(const std::string& data, Record& record)>& prepare) const;
  // Moves the volume aside and returns the path to delete; nullopt if there is no such volume.
  // Requires that nothing is mounted under it.
  std::optional<std::string> take_away(const std::string& volume) const;
  // Finds volumes that a crash left half-created, and removed volumes whose files still exist.
  // Returns the paths that the caller must delete, like take_away(). Must not run concurrently with
  // an operation on any volume.
  std::vector<std::string> unfinished() const;

 private:
  std::string put_aside(const std::string& path, const std::string& name) const;
  std::string root_;
};

}  // namespace skep::volume_local
