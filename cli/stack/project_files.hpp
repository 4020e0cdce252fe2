// Loads a Compose project from the local disk, as selected by the options of `skep stack`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/grammar/grammar.hpp"
#include "compose/load.hpp"

namespace skep::cli {

class LocalDisk final : public compose::Disk {
 public:
  Result<Entry> inspect(const std::string& path) const override;
  Result<std::string> read(const std::string& path) const override;
};

struct ProjectOptions {
  Strings files{}, env_files{}, profiles{};
  bool reads_name_only = false;

  void declare(const Command& command);
  // Loads the Compose project. The first element of `name`, if any, is used as the stack's name.
  // Errors: those of compose::load().
  Result<compose::Project> load(const Strings& name) const;
};

// The stack's name: the first argument, or else the name of the project in the working directory.
Result<std::string> named_stack(const Strings& arguments);

}  // namespace skep::cli
