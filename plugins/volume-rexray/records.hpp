// The driver's own record of each volume, kept because a Docker plugin may forget the volume.
//
// A record is one file, replaced atomically and flushed. It is written before a Mount is sent, so
// no crash can lose the fact that an Unmount is needed. Methods throw std::system_error, or Failure
// for a bad name or a damaged file. Any thread, but one writer per volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>

#include "skep/cpp/fields.hpp"

namespace skep::volume_rexray {

struct Record {
  std::string volume;
  sdk::TextMap options;       // the user's, without the configured defaults
  bool owes_unmount = false;  // a Mount was sent, whatever its result
  std::string path;           // the last mount point that the plugin named
  // The device number of `path` after a successful Mount; 0 once an Unmount may have been sent.
  uint64_t device = 0;
  int refused_unmounts = 0;  // since the last Mount
  bool cluster = false;      // made by stage, and erased by unstage
};

class Records {
 public:
  // Creates `folder` if needed, and removes the temporary files of a crashed driver.
  explicit Records(std::filesystem::path folder);

  std::optional<Record> find(const std::string& volume) const;
  // The volumes that have a record.
  std::vector<std::string> names() const;
  void put(const Record& record) const;
  void erase(const std::string& volume) const;

 private:
  std::filesystem::path file_of(const std::string& volume) const;

  std::filesystem::path folder_;
};

}  // namespace skep::volume_rexray
