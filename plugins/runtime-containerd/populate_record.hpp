// Records which volumes are being populated from an image, for recovery after a crash. The records
// are in the driver's data directory, which no container can reach.
//
// Each record is one file, created before anything is written to the volume and removed after
// everything is in place. Its name consists of the staging directory's unguessable name and the
// phase (copying or moving). Its content is the volume's path. So nothing that a container writes
// to its volume can be mistaken for our staging directory.
//
// Callers that populate the same directory exclude each other by locking one byte of a shared file,
// chosen by the directory's inode. That avoids lock files that would need cleaning up. The copying
// program holds the lock too, so it keeps others out even if it briefly outlives its driver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Converts errno to a failure: EXHAUSTED if something is full, otherwise INTERNAL.
sdk::Failure filling_failed(const std::string& what);

// The names in an open directory, without "." and "..". Throws Failure if they can't all be read: a
// truncated list must never be mistaken for an empty directory.
std::vector<std::string> names_in(int folder);

class FillingRecords {
 public:
  // Creates `folder` if it is missing. Throws Failure, like everything here.
  explicit FillingRecords(const std::filesystem::path& folder);

  struct Filling {
    std::string name;     // of the staging directory: ".skep-" and 32 digits
    bool moving = false;  // the copy is complete and is being moved
  };

  // Whether `name` looks like the name of a staging directory: ".skep-" and 32 digits.
  static bool is_filling_name(const std::string& name);

  // Returns the record of an unfinished attempt to populate `volume` from an image, if any.
  std::optional<Filling> find(const std::string& volume) const;
  // begin() records that `volume` is being populated, set_moving() that the copied files are being
  // moved into place, and end() deletes the record. Each syncs to disk before returning.
  Filling begin(const std::string& volume) const;
  void set_moving(Filling& filling) const;
  void end(const Filling& filling) const;

  // Waits until no other caller is populating the open directory. Duplicates of the returned
  // descriptor share the lock. Calls `check` meanwhile, which may throw to give up.
  Descriptor lock(int volume, const std::function<void()>& check) const;

 private:
  void flush() const;
  Descriptor folder_;
};

}  // namespace skep::containerd
