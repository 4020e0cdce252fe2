// `skep plugin new`, `run` and `test`, the tools for authors of drivers, and the examples of those and of the playground.
// SPDX-License-Identifier: Apache-2.0
#include "cli/linux_tools.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>

#include "cli/client/user_files.hpp"
#include "cli/output/terminal.hpp"
#include "cli/playground/commands.hpp"
#include "cli/plugin/console.hpp"
#include "cli/plugin/file_report.hpp"
#include "cli/plugin/project.hpp"
#include "lib/conformance/kit.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli {
namespace {

constexpr char kToolExamples[] = R"text(
# Start a volume driver in C, in the new folder my-disk
skep plugin new --lang c volume my-disk
# Call a driver by hand, and restart it after each build
skep plugin run --watch build/my-disk.so
# Check that a driver keeps its contract
skep plugin test build/my-disk.so

# Start a cluster of three nodes on this machine
sudo skep playground up
# Remove the nodes with all their data
sudo skep playground down
# See which nodes are running
sudo skep playground status
# See how the cluster copes with the sudden loss of node2
sudo skep playground crash node2
# Shut node2 down as for a reboot
sudo skep playground shutdown node2
# See that the containers of node2 keep running without skepd
sudo skep playground kill node2
# Freeze node2, as if its machine hung
sudo skep playground pause node2
# Let node2 continue after a pause
sudo skep playground resume node2
# Bring node2 back after a crash, a shutdown or a kill
sudo skep playground start node2
# Disconnect node2 from the other nodes
sudo skep playground cut node2
# Connect node2 again after a cut
sudo skep playground heal node2
# Send this shell's further commands to node2
eval "$(sudo skep playground env node2)"
# Find the processes of node2, for example to attach a debugger
sudo skep playground pids node2
# Show the network interfaces of node2
sudo skep playground exec node2 ip -brief address
# Reach the published port 8080 at 127.0.0.1:9000
sudo skep playground forward 8080 9000
# Get a link to open in this machine's browser
sudo skep playground ui
)text";

// --- new
//
// `skep plugin new`: creates a project that builds and passes the tests, and prints the next steps.

Result<int> make(const std::optional<std::string>& language, const Strings& arguments) {
  const NewPlugin wanted{
      .kind = arguments[0], .language = language.value_or("cpp"), .name = arguments[1]};
  SKEP_TRY(make_plugin_project(wanted, ".", plugin_template_files()));
  const char* const name = wanted.name.c_str();
  std::printf(
      "Made %s, a %s driver in %s. Build it, test it, try it:\n\n"
      "  cd %s\n"
      "  cmake --workflow --preset driver\n"
      "  skep plugin test build/%s.so\n",
      name, wanted.kind.c_str(), wanted.language == "c" ? "C" : "C++", name, name);
  return 0;
}

void add_plugin_new(const Command& group) {
  const Command command = group.command(
      "new", "Create a project for a new plugin, in a folder named after it", "KIND NAME");
  auto& language = command.own<std::optional<std::string>>();
  command.text("--lang", language, "string", "Language: 'c' or 'cpp' (default \"cpp\")");
  command.run([&](const Strings& arguments) { return make(language, arguments); });
}

// --- run
//
// `skep plugin run`: calls a driver interactively, in this process or a separate one.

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
  return read_text_file(given);
}

Result<int> run(const PluginRunOptions& given, const Strings& arguments) {
  ConsoleOptions options{.file = arguments[0],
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
  // skep's `stdout` escapes control characters, so open a second stream that passes colour codes.
  FILE* const unescaped = ::fdopen(STDOUT_FILENO, "w");
  if (unescaped == nullptr)
    return fail(ErrorKind::unavailable, "can't write to the standard output");
  return run_console(options, STDIN_FILENO, unescaped);
}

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
  command.run([&](const Strings& arguments) { return run(options, arguments); });
}

// --- test
//
// `skep plugin test`: executes skep-plugin-test, the conformance test kit for drivers.
//
// The kit is a separate program because it is slow to compile and only driver authors need it. Its
// options are declared here again, for --help and the manual. It replaces this process, so a
// debugger follows it, and its exit code is ours.

constexpr const char* kKitProgram = "skep-plugin-test";

struct PluginTestOptions {
  std::map<std::string, std::optional<std::string>> texts;  // by the option's name
  bool in_process = false;
  bool list = false;
};

// Replaces this process with skep-plugin-test. Returns only if that fails.
int start_kit(const PluginTestOptions& given, Strings arguments) {
  arguments.insert(arguments.begin(), kKitProgram);
  for (const auto& [name, value] : given.texts) {
    if (value) arguments.push_back(name + "=" + *value);
  }
  if (given.in_process) arguments.emplace_back("--in-process");
  if (given.list) arguments.emplace_back("--list");
  const std::vector<char*> pointers = os::pointers_to(arguments);

  std::error_code error;
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", error);
  errno = ENOENT;
  if (!error) execv((self.parent_path() / kKitProgram).c_str(), pointers.data());
  if (errno == ENOENT) execvp(kKitProgram, pointers.data());
  if (errno == ENOENT) {
    std::fprintf(stderr, "%s is neither beside skep nor in PATH; the SDK's archive has it\n",
                 kKitProgram);
  } else {
    std::fprintf(stderr, "can't start %s: %s\n", kKitProgram, std::strerror(errno));
  }
  return conformance::kExitCannotRun;
}

void add_plugin_test(const Command& group) {
  const Command command = group.command(
      "test", "Run plugins through the conformance cases of their kinds", "FILE [FILE...]");
  PluginTestOptions& options = command.own<PluginTestOptions>();
  const auto text = [&](const char* name, const char* about) {
    command.text(name, options.texts[name], "string", about);
  };
  text("--filter", "Only cases whose name matches, as \"volume.*\"");
  command.flag("--in-process", options.in_process,
               "Load the plugin into the process of the test instead of one of its own");
  command.flag("--list", options.list, "Print the cases instead of running them");
  text("--config", "The plugin's configuration, a JSON object (default: its schema's defaults)");
  text("--profile", "A file with facts about the plugin: options to create with, cases to skip");
  text("--junit", "Write a JUnit report to this file");
  text("--scratch", "Folder to work in (default: a temporary one)");
  text("--host", "The skep-plugin-host to use (default: the one beside skep, or in PATH)");
  command.run([&](const Strings& files) -> Result<int> { return start_kit(options, files); });
}

}  // namespace

std::string_view add_linux_tools(Grammar& grammar, const Command& plugins) {
  add_plugin_new(plugins);
  add_plugin_run(plugins);
  add_plugin_test(plugins);
  add_playground_commands(grammar.library_app());
  return kToolExamples;
}

Result<int> inspect_plugin_file(const std::string& path, const ShowReport& show) {
  SKEP_TRY_ASSIGN(const PluginFileReport report, examine_plugin_file(path));
  SKEP_TRY(show(to_json(report), to_text(report)));
  return report.problems.empty() ? 0 : 1;
}

}  // namespace skep::cli
