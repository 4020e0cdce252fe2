// `skep plugin inspect`: inspects a local file, or one of the daemon's plugins by name.
//
// An argument that contains '/' or ends in .so is a file. Its note and tables are read without
// running any of its code, so an untrusted plugin is safe to inspect. Any other name is looked up
// in the daemon.
// SPDX-License-Identifier: Apache-2.0
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/plugin/daemon_view.hpp"
#include "cli/plugin/file_report.hpp"

namespace skep::cli {
namespace {

struct PluginInspectOptions {
  std::optional<std::string> format;
  bool json = false;
};

bool names_a_file(const std::string& word) {
  return word.find('/') != std::string::npos || word.ends_with(".so");
}

// Prints the human-readable `text`, or `document` in the requested format.
Status show(const PluginInspectOptions& options, const Json& document, const std::string& text) {
  if (options.format) return print_objects({document}, options.format);
  const std::string out = options.json ? indented(document) + "\n" : text;
  std::fwrite(out.data(), 1, out.size(), stdout);
  return {};
}

Result<int> inspect_file(const PluginInspectOptions& options, const std::string& path) {
  SKEP_TRY_ASSIGN(const PluginFileReport report, examine_plugin_file(path));
  SKEP_TRY(show(options, to_json(report), to_text(report)));
  return report.problems.empty() ? 0 : 1;
}

Result<int> inspect_running(const PluginInspectOptions& options, const std::string& name,
                            const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json plugin, daemon.get("/skep/v1/plugins/" + url_escape(name)));
  SKEP_TRY(show(options, plugin, plugin_page(plugin)));
  return 0;
}

}  // namespace

void add_plugin_inspect(const Command& group, const Session& session) {
  const Command command = group.command(
      "inspect", "Show details of a plugin file (without running it) or of a daemon's plugin",
      "FILE|NAME");
  PluginInspectOptions& options = command.own<PluginInspectOptions>();
  command.text("-f,--format", options.format, "string", "Format output: 'json' or a Go template");
  command.flag("--json", options.json, "Print a JSON document");
  command.run([&](const Words& words) -> Result<int> {
    if (options.json && options.format) {
      return fail(ErrorKind::invalid, "--json and --format exclude each other");
    }
    return names_a_file(words[0]) ? inspect_file(options, words[0])
                                  : inspect_running(options, words[0], session);
  });
}

}  // namespace skep::cli
