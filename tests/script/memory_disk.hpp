// The files of a Compose project, in memory. A folder exists if a file is below it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/load.hpp"

namespace skep::script {

struct MemoryDisk final : compose::Disk {
  // A file's name gives its mode: *.sh is executable, and *.private is for the user 1000 only.
  Result<Entry> inspect(const std::string& path) const override {
    if (files.contains(path))
      return Entry{Entry::Kind::file,
                   path.ends_with(".sh")        ? 0775U
                   : path.ends_with(".private") ? 0600U
                                                : 0664U,
                   1000, 1000};
    std::set<std::string> names;
    for (const auto& [file, text] : files) {
      if (file.starts_with(path + "/"))
        names.insert(model::split(file.substr(path.size() + 1), '/')[0]);
    }
    return Entry{.kind = names.empty() ? Entry::Kind::missing : Entry::Kind::folder,
                 .mode = 0755,
                 .names = {names.begin(), names.end()}};
  }
  Result<std::string> read(const std::string& path) const override {
    if (path.ends_with(".large")) return fail(ErrorKind::too_large, path + " is over 1000 KiB");
    if (files.contains(path)) return files.at(path);
    return fail(ErrorKind::invalid, "can't read " + path);
  }

  std::map<std::string, std::string> files;
};

}  // namespace skep::script
