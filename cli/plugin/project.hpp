// Creates a new plugin's project folder atomically.
//
// The files are written to a temporary sibling folder, which is then renamed in one step that fails
// rather than overwrites. An interruption never leaves a partial project.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string>
#include <vector>

#include "cli/plugin/templates.hpp"
#include "core/model/result.hpp"

namespace skep::cli {

struct NewPlugin {
  std::string kind;      // "volume"
  std::string language;  // "c" or "cpp"
  std::string name;      // also the name of the folder, under `inside`
};

// Creates the folder `inside`/NAME from the template KIND-LANGUAGE. Errors: invalid for a bad name
// or an unknown kind or language (lists the valid ones), conflict if the name is taken.
Status make_plugin_project(const NewPlugin& wanted, const std::string& inside,
                           std::span<const PluginTemplateFile> files);

}  // namespace skep::cli
