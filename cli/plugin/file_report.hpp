// Inspects a plugin file without running any of its code.
//
// The daemon stops at the first problem, but authors and operators want to see all of them. This
// report collects as many as possible, each with the daemon's error message. Problems that only the
// dynamic linker finds (a missing library or symbol) need `skep plugin run` or `test`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/json.hpp"
#include "core/base/result.hpp"
#include "lib/host/elf_facts.hpp"
#include "lib/host/note.hpp"

namespace skep::cli {

struct PluginFileReport {
  std::string path;                              // absolute
  std::optional<host::PluginIdentity> identity;  // absent if the ELF note is missing or refused
  std::optional<host::ElfFacts> elf;             // absent if not a shared object
  std::string sha256;
  std::vector<host::Place> places;    // the file, then each folder up to the root
  std::vector<std::string> problems;  // why a daemon would not load it: "code: fact; remedy"
  std::vector<std::string> warnings;  // what may cause errors later, in the same form
};

// Fails only if there is no file to examine; all other problems go in the report.
Result<PluginFileReport> examine_plugin_file(const std::string& path);

// The report as JSON. Its keys are in snake_case, like those of the daemon's own documents.
Json to_json(const PluginFileReport& report);

// Human-readable output, ending in a newline.
std::string to_text(const PluginFileReport& report);

}  // namespace skep::cli
