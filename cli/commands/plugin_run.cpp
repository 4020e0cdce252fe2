// `skep plugin run`: calls a driver interactively, in this process or a separate one.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include "cli/commands/commands.hpp"
#include "cli/output/terminal.hpp"
#include "cli/plugin/console.hpp"
#include "sdk/os/fail.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

struct PluginRunOptions {
  std::optional<std::string> config;
  std::optional<std::string> keep;
  std::optional<std::string> host_program;
  std::optional<int64_t> stream_for_ns;
  std::optional<int64_t> deadline_ns;
  bool in_process = false;
  bool this_network = false;
  bool watch = false;
  bool debug = false;
};

// Accepts a literal JSON object or the path of a file that contains one.
Result<std::string> config_text(const std::string& given) {
  if (given.starts_with('{')) return given;
  return or_error(ErrorKind::invalid, os::read_file(given));
}

Result<int> run(const PluginRunOptions& given, const Words& words) {
  ConsoleOptions options{.file = words[0],
                         .keep = given.keep.value_or(""),
                         .host_program = given.host_program.value_or(""),
                         .in_process = given.in_process,
                         .this_network = given.this_network,
                         .watch = given.watch,
                         .log_level = given.debug ? 0 : 1,
                         .color = is_terminal(STDOUT_FILENO),
                         .interactive = is_terminal(STDIN_FILENO)};
  if (given.config) {
    SKEP_TRY_ASSIGN(options.config, config_text(*given.config));
  }
  if (given.deadline_ns) options.deadline_ms = *given.deadline_ns / 1'000'000;
  if (given.stream_for_ns) options.stream_for_ms = *given.stream_for_ns / 1'000'000;
  FILE* const unescaped = ::fdopen(STDOUT_FILENO, "w");  // for the colours
  if (unescaped == nullptr)
    return fail(ErrorKind::unavailable, "can't write to the standard output");
  return run_console(options, STDIN_FILENO, unescaped);
}

}  // namespace

void add_plugin_run(const Command& group) {
  const Command command =
      group.command("run", "Load a plugin and call it, from the keyboard or a script", "FILE");
  PluginRunOptions& options = command.own<PluginRunOptions>();
  command.text("--config", options.config, "string",
               "Its configuration: a JSON object, or a file that holds one (default: its schema's "
               "defaults)");
  command.flag("--in-process", options.in_process,
               "Load it into this process, for a debugger, instead of one of its own");
  command.flag("--this-network", options.this_network,
               "Let a network driver change the network of this machine (default: a network "
               "namespace made for it)");
  command.flag("--watch", options.watch, "Restart it whenever the file has changed");
  command.flag("-D,--debug", options.debug, "Show its debug log lines");
  command.text("--keep", options.keep, "string",
               "Give it this folder for its data, and keep it (default: a scratch one)");
  command.duration("--deadline", options.deadline_ns,
                   "How long each call may take (default: the operation's own deadline)");
  command.duration("--stream-for", options.stream_for_ns,
                   "How long a script listens to a stream (default 1s)");
  command.text("--host", options.host_program, "string",
               "The skep-plugin-host to use (default: the one beside skep, or in PATH)");
  command.run([&](const Words& words) { return run(options, words); });
}

}  // namespace skep::cli
