// Creates a new plugin's project folder atomically.
//
// The files are written to a temporary sibling folder, which is then renamed in one step that fails
// rather than overwrites. An interruption never leaves a partial project.
//
// The templates are the examples of sdk/examples, which embed.cmake embeds in the binary at build
// time. `@name@` stands for the plugin's name, in paths and in texts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::cli {

struct PluginTemplateFile {
  std::string_view project;  // "volume-cpp": kind and language
  std::string_view path;     // inside the project: "src/@name@.cpp"
  std::string_view text;
};

// The files of all templates, sorted by project, then path.
std::span<const PluginTemplateFile> plugin_template_files();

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
