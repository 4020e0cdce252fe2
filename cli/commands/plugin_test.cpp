// `skep plugin test`: starts the conformance kit, the program skep-plugin-test, in place of skep.
//
// The kit takes long to compile, and only authors of drivers need it. Its options are
// declared here again, for --help and the manual. It runs in the same process, so a debugger
// follows it, and its exit code is ours.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>

#include "cli/commands/commands.hpp"
#include "sdk/conformance/kit.hpp"

namespace skep::cli {
namespace {

constexpr const char* kKitProgram = "skep-plugin-test";

struct PluginTestOptions {
  std::map<std::string, std::optional<std::string>> texts;  // by the option's name
  bool in_process = false;
  bool list = false;
};

// Returns only if the kit can't be started.
int start_kit(const PluginTestOptions& given, Words words) {
  words.insert(words.begin(), kKitProgram);
  for (const auto& [name, value] : given.texts) {
    if (value) words.push_back(name + "=" + *value);
  }
  if (given.in_process) words.emplace_back("--in-process");
  if (given.list) words.emplace_back("--list");
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);

  std::error_code error;
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", error);
  errno = ENOENT;
  if (!error) execv((self.parent_path() / kKitProgram).c_str(), arguments.data());
  if (errno == ENOENT) execvp(kKitProgram, arguments.data());
  if (errno == ENOENT) {
    std::fprintf(stderr, "%s is neither beside skep nor in PATH; `./dev build %s` builds it\n",
                 kKitProgram, kKitProgram);
  } else {
    std::fprintf(stderr, "can't start %s: %s\n", kKitProgram, std::strerror(errno));
  }
  return conformance::kExitCannotRun;
}

}  // namespace

void add_plugin_test(const Command& group) {
  const Command command = group.command(
      "test", "Run plugins through the conformance cases of their kinds", "FILE [FILE...]");
  PluginTestOptions& options = command.own<PluginTestOptions>();
  const auto text = [&](const char* name, const char* about) {
    command.text(name, options.texts[name], "string", about);
  };
  text("--kind", "Only the cases of this kind, and the generic ones");
  text("--filter", "Only cases whose name matches, as \"volume.*\"");
  command.flag("--in-process", options.in_process,
               "Load the plugin into the process of the test instead of one of its own");
  command.flag("--list", options.list, "Print the cases instead of running them");
  text("--config", "The plugin's configuration, a JSON object (default: its schema's defaults)");
  text("--profile", "A file with facts about the plugin: options to create with, cases to skip");
  text("--junit", "Write a JUnit report to this file");
  text("--scratch", "Folder to work in (default: a temporary one)");
  text("--host", "The skep-plugin-host to use (default: the one beside skep, or in PATH)");
  command.run([&](const Words& files) -> Result<int> { return start_kit(options, files); });
}

}  // namespace skep::cli
