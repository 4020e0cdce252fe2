// A temporary folder for one test, removed on destruction.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <stdlib.h>

#include <filesystem>
#include <string>

#include "core/base/result.hpp"

namespace skep::testing {

class TemporaryFolder {
 public:
  TemporaryFolder() {
    std::string pattern = (std::filesystem::temp_directory_path() / "skep-test-XXXXXX").string();
    SKEP_ASSERT(::mkdtemp(pattern.data()) != nullptr, "the temporary folder is writable");
    path_ = pattern;
  }
  ~TemporaryFolder() {
    std::error_code ignored;  // a leftover folder in /tmp is harmless
    std::filesystem::remove_all(path_, ignored);
  }
  TemporaryFolder(const TemporaryFolder&) = delete;
  TemporaryFolder& operator=(const TemporaryFolder&) = delete;

  const std::string& path() const { return path_; }
  std::string file(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

}  // namespace skep::testing
