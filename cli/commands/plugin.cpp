// `skep plugin`: manages a daemon's drivers, and has tools for driver authors.
//
// This file has the daemon commands: listing loaded drivers, loading a new file, and setting a
// driver's log level. They always address the node's own daemon, because plugins are per machine.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/plugin/daemon_view.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

constexpr size_t kStateCharacters = 60;

struct PluginListOptions {
  std::optional<std::string> format;
  bool quiet = false;
  bool no_trunc = false;
};

Result<int> list(const PluginListOptions& options, const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json answer, daemon.get("/skep/v1/plugins"));
  std::vector<Json> rows = plugin_rows(answer);
  // Templates and programs need the full message.
  const bool as_table = options.format.value_or("table").starts_with("table");
  for (Json& row : rows) {
    if (as_table && !options.no_trunc)
      row["State"] = ellipsis(text_at(row, "/State"), kStateCharacters);
  }
  if (options.quiet && !options.format) {
    for (const Json& row : rows) std::printf("%s\n", text_at(row, "/Name").c_str());
    return 0;
  }
  const std::vector<Column> columns = {
      {"NAME", "Name"},           {"ID", "ID"},       {"VERSION", "Version"},  {"KIND", "Kind"},
      {"ISOLATION", "Isolation"}, {"STATE", "State"}, {"RESTARTS", "Restarts"}};
  SKEP_TRY(print_listing(columns, rows, {.format = options.format}));
  return 0;
}

void add_plugin_list(const Command& group, const Session& session) {
  const Command command =
      group.command("ls", "List the plugins of the node's daemon").alias("list");
  PluginListOptions& options = command.own<PluginListOptions>();
  command.flag("-q,--quiet", options.quiet, "Only display names");
  command.flag("--no-trunc", options.no_trunc, "Do not truncate the output");
  command.list_format(options.format);
  command.run([&](const Words&) { return list(options, session); });
}

std::string path_of(const std::string& name, const char* action) {
  return "/skep/v1/plugins/" + url_escape(name) + "/" + action;
}

Result<int> reload(const std::string& name, const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json plugin, daemon.post_without_timeout(path_of(name, "reload")));
  std::printf("%s is %s %s now, %s\n", name.c_str(), text_at(plugin, "/id").c_str(),
              text_at(plugin, "/version").c_str(), plugin_state(plugin).c_str());
  return 0;
}

Result<int> reload_balancers(const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json answer, daemon.post_without_timeout("/skep/v1/plugins/reload"));
  std::printf("%s is the balancer in use\n", text_at(answer, "/lb/used").c_str());
  return 0;
}

Result<int> set_log_level(const Words& words, const Session& session) {
  constexpr std::array<std::string_view, 4> kLevels = {"debug", "info", "warning", "error"};
  if (std::find(kLevels.begin(), kLevels.end(), words[1]) == kLevels.end()) {
    return fail(ErrorKind::invalid,
                "a log level is debug, info, warning or error, not '" + words[1] + "'");
  }
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json plugin,
                  daemon.post(path_of(words[0], "log-level"), {{"level", words[1]}}));
  std::printf("%s: %s\n", words[0].c_str(), text_at(plugin, "/log_level").c_str());
  return 0;
}

}  // namespace

void add_plugin_commands(Command root, const Session& session) {
  const Command group = root.group("plugin", "Manage and develop plugins");
  add_plugin_list(group, session);
  add_plugin_inspect(group, session);
  group
      .command("reload",
               "Reload a plugin's file and configuration, or without NAME the list of balancers",
               "[NAME]")
      .run([&](const Words& words) {
        return words.empty() ? reload_balancers(session) : reload(words[0], session);
      });
  group
      .command("log-level", "Set a plugin's log level: debug, info, warning or error", "NAME LEVEL")
      .run([&](const Words& words) { return set_log_level(words, session); });
  add_plugin_new(group);
  add_plugin_run(group);
  add_plugin_test(group);
}

}  // namespace skep::cli
