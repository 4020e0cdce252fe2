// A Grammar's record of each command, shared by the parser and the help printer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cli/grammar/grammar.hpp"

namespace skep::cli {

struct OptionRecord {
  std::string short_name;  // "-f" or empty
  std::string long_name;   // "--filter"
  std::string kind;        // empty for a flag
  std::string about;
  std::string unbuilt;  // the feature that this option needs and skep doesn't have yet
  bool hidden = false;
};

// How many positional arguments a command takes, and how its usage line names them.
struct Positionals {
  std::string usage;  // "SERVICE [SERVICE...]"
  size_t min = 0;
  size_t max = 0;
  bool options_end_at_first = false;
};

struct CommandRecord {
  CLI::App* app = nullptr;  // owned by its parent; the root's by `owned_app`
  std::shared_ptr<CLI::App> owned_app;
  CommandRecord* parent = nullptr;
  std::string name;
  std::string path;  // "skep service ls"
  std::string about;
  Words aliases;
  bool is_group = false;
  bool hidden = false;
  Words left_to_docker;  // subcommands that only the docker client has
  Positionals takes;
  Words given;  // positional arguments as parsed
  Action action;
  std::vector<OptionRecord> options;
  std::vector<std::unique_ptr<CommandRecord>> children;
  std::map<std::string, std::string>
      library_groups;  // the visible groups that use CLI11 directly: name and description
  std::vector<std::shared_ptr<void>> kept;
};

// "Usage:  skep service ls [OPTIONS]"
std::string usage_line(const CommandRecord& command);

// The full --help output.
std::string help_text(const CommandRecord& command);

}  // namespace skep::cli
