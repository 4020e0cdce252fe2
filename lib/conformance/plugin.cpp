// Builds a Plugin (a driver library and how to run it) from its ELF note and the user's options.
// Used by the conformance kit and by `skep plugin run`. It must not depend on the test cases, which
// aren't linked into `skep`.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <stdlib.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "lib/conformance/child.hpp"
#include "lib/conformance/driver.hpp"

namespace skep::conformance {
namespace {

Result<json> object_from(std::string_view text, std::string_view what) {
  json document = json::parse(text, nullptr, false);
  if (document.is_object()) return document;
  return fail(ErrorKind::invalid, fmt::format("{} is not a JSON object", what));
}

Result<std::string> host_program(const KitOptions& options) {
  if (!options.host_program.empty()) return options.host_program;
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  std::vector<std::filesystem::path> places{self.parent_path(),
                                            self.parent_path().parent_path() / "libexec" / "skep"};
  const char* const path = getenv("PATH");
  std::istringstream folders(path == nullptr ? "" : path);
  for (std::string folder; std::getline(folders, folder, ':');) places.emplace_back(folder);
  for (const auto& place : places) {
    const auto program = place / "skep-plugin-host";
    if (access(program.c_str(), X_OK) == 0) return program.string();
  }
  return fail(ErrorKind::not_found,
              "skep-plugin-host is neither beside this program nor in PATH; name it with --host");
}

bool changes_network(const std::string& interface) {
  const host::Interface* const known = host::find_interface(interface);
  return known != nullptr && (known->kind == "network" || known->kind == "lb");
}

}  // namespace

Result<Plugin> plugin_of(const KitOptions& options) {
  Plugin plugin;
  std::error_code error;
  plugin.path = std::filesystem::absolute(options.file, error).lexically_normal().string();
  SKEP_TRY_ASSIGN(const host::CheckedFile file, host::CheckedFile::open(plugin.path, std::nullopt));
  SKEP_TRY_ASSIGN(plugin.identity, host::read_note(file));
  plugin.changes_network = std::ranges::any_of(plugin.identity.interfaces, changes_network);
  plugin.mode = options.mode;
  plugin.timeout_ms = options.timeout_ms;
  plugin.facts = json::object();
  SKEP_TRY_ASSIGN(plugin.host_program, host_program(options));
  if (!options.profile.empty()) {
    std::ifstream profile(options.profile);
    std::ostringstream text;
    text << profile.rdbuf();
    if (!profile) {
      return fail(ErrorKind::not_found,
                  fmt::format("the profile {} can't be read", options.profile));
    }
    SKEP_TRY_ASSIGN(plugin.facts, object_from(text.str(), "the profile " + options.profile));
    if (plugin.facts.contains("config")) plugin.config = plugin.facts["config"];
  }
  if (!options.config.empty()) {
    SKEP_TRY_ASSIGN(plugin.config, object_from(options.config, "the configuration"));
  }
  plugin.crumb = std::make_shared<Crumb>();
  return plugin;
}

}  // namespace skep::conformance
