// `skep plugin`: manages a daemon's drivers. The tools for their authors are in linux_tools.cpp.
//
// On a manager, `ls` and `logs` cover all nodes unless --node names one. The other commands here address one
// daemon. features/plugins has those that change the whole cluster.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "cli/commands/commands.hpp"
#include "cli/commands/plugin_view.hpp"
#include "cli/linux_tools.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

// --- inspect
//
// `skep plugin inspect`: inspects a local file, or one of the daemon's plugins by name.
//
// An argument that contains '/' or ends in .so is a file. Its ELF note and ELF tables are read
// without running any of its code, so an untrusted plugin is safe to inspect. Any other name is
// looked up in the daemon.

struct PluginInspectOptions {
  std::optional<std::string> format;
  bool json = false;
};

bool names_a_file(const std::string& argument) {
  return argument.find('/') != std::string::npos || argument.ends_with(".so");
}

// Prints the human-readable `text`, or `document` in the requested format.
Status show(const PluginInspectOptions& options, const Json& document, const std::string& text) {
  if (options.format) return print_objects({document}, options.format);
  const std::string out = options.json ? indented(document) + "\n" : text;
  std::fwrite(out.data(), 1, out.size(), stdout);
  return {};
}

Result<int> inspect_running(const PluginInspectOptions& options, const std::string& name,
                            const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json plugin, daemon.get("/skep/v1/plugins/" + url_escape(name)));
  SKEP_TRY(show(options, plugin, plugin_page(plugin)));
  return 0;
}

void add_plugin_inspect(const Command& group, const Daemon& daemon) {
  const Command command = group.command(
      "inspect", "Show details of a plugin file (without running it) or of a daemon's plugin",
      "FILE|NAME");
  PluginInspectOptions& options = command.own<PluginInspectOptions>();
  command.text("-f,--format", options.format, "string", "Format output: 'json' or a Go template");
  command.flag("--json", options.json, "Print a JSON document");
  command.run([&](const Strings& arguments) -> Result<int> {
    if (options.json && options.format) {
      return fail(ErrorKind::invalid, "--json and --format exclude each other");
    }
    return names_a_file(arguments[0])
               ? inspect_plugin_file(arguments[0], std::bind_front(&show, options))
               : inspect_running(options, arguments[0], daemon);
  });
}

// --- ls, logs, reload and log-level

constexpr size_t kStateCharacters = 60;

struct PluginListOptions {
  std::optional<std::string> format;
  bool quiet = false;
  bool no_trunc = false;
};

// Whether a command covers all nodes.
Result<bool> covers_cluster(const Daemon& daemon) {
  if (daemon.node) return false;
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  return flag_at(info, "/Swarm/ControlAvailable");
}

Result<int> list(const PluginListOptions& options, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const bool is_cluster, covers_cluster(daemon));
  SKEP_TRY_ASSIGN(const Json answer,
                  daemon.get(is_cluster ? "/skep/v1/drivers" : "/skep/v1/plugins"));
  std::vector<Json> rows = is_cluster ? cluster_driver_rows(answer) : plugin_rows(answer);
  // Shorten the state message only in a table. Other formats are for programs, which need it whole.
  const bool as_table = options.format.value_or("table").starts_with("table");
  for (Json& row : rows) {
    if (as_table && !options.no_trunc)
      row["State"] = ellipsis(text_at(row, "/State"), kStateCharacters);
  }
  if (options.quiet && !options.format) {
    std::set<std::string> names;
    for (const Json& row : rows) names.insert(text_at(row, "/Name"));
    for (const std::string& name : names) say(name);
    return 0;
  }
  std::vector<Column> columns = {
      {"NAME", "Name"},           {"ID", "ID"},       {"VERSION", "Version"},  {"KIND", "Kind"},
      {"ISOLATION", "Isolation"}, {"STATE", "State"}, {"RESTARTS", "Restarts"}};
  if (is_cluster) {
    columns = {{"NAME", "Name"},     {"VERSION", "Version"}, {"KIND", "Kind"},
               {"SOURCE", "Source"}, {"NODES", "Nodes"},     {"STATE", "State"}};
  }
  SKEP_TRY(print_listing(columns, rows, {.format = options.format}));
  return 0;
}

void add_plugin_list(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("ls", "List the drivers of all nodes, or of one node in detail").alias("list");
  PluginListOptions& options = command.own<PluginListOptions>();
  command.flag("-q,--quiet", options.quiet, "Only display names");
  command.flag("--no-trunc", options.no_trunc, "Do not truncate the output");
  command.list_format(options.format);
  command.run([&](const Strings&) { return list(options, daemon); });
}

std::string path_of(const std::string& name, const char* action) {
  return "/skep/v1/plugins/" + url_escape(name) + "/" + action;
}

struct PluginLogOptions {
  std::optional<uint64_t> tail;
  bool follow = false;
};

// One node's part in `plugin logs`.
struct LineSource {
  Daemon daemon;
  std::string prefix{};
  int64_t last_number = 0;
  std::string last_time{}, error{};
};

// Adds the node's new lines to `lines`, by their times. A restarted skepd counts from 1 again.
Status read_lines(LineSource& source, const std::string& name,
                  std::multimap<std::string, std::string>& lines) {
  const int64_t after = std::max<int64_t>(source.last_number - 1, 0);
  SKEP_TRY_ASSIGN(const Json answer,
                  source.daemon.get(path_of(name, "logs") + "?after=" + std::to_string(after)));
  if (answer.empty()) source.last_number = 0;
  for (const Json& line : answer) {
    const std::string time = text_at(line, "/time");
    if (std::exchange(source.last_number, integer_at(line, "/number")) ==
            integer_at(line, "/number") &&
        time == source.last_time)
      continue;
    source.last_time = time;
    lines.emplace(time, time.substr(0, 23) + "Z " + source.prefix + text_at(line, "/level") + ": " +
                            text_at(line, "/text"));
  }
  return {};
}

Result<int> show_lines(const PluginLogOptions& options, const std::string& name,
                       const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const bool is_cluster, covers_cluster(daemon));
  std::vector<LineSource> sources;
  SKEP_TRY_ASSIGN(const Json nodes,
                  is_cluster ? daemon.get("/nodes") : Result<Json>(Json::array()));
  for (const Json& node : nodes) {
    if (text_at(node, "/Status/State") == "ready")
      sources.push_back(
          {daemon.on_node(text_at(node, "/ID")), text_at(node, "/Description/Hostname") + " "});
  }
  if (sources.empty()) sources.push_back({daemon});
  for (bool is_first = true;; is_first = false) {
    std::multimap<std::string, std::string> lines;
    std::vector<Error> errors;
    Strings warnings;
    for (LineSource& source : sources) {
      const Status read = read_lines(source, name, lines);
      if (!read) errors.push_back(read.error());
      const std::string error =
          read || read.error().kind == ErrorKind::not_found ? "" : read.error().message;
      if (std::exchange(source.error, error) != error && !error.empty()) warnings.push_back(error);
    }
    if (is_first && errors.size() == sources.size()) return fail(errors.front());
    for (const std::string& warning : warnings) say("WARNING: " + warning, stderr);
    while (is_first && options.tail && lines.size() > *options.tail) lines.erase(lines.begin());
    for (const auto& [time, text] : lines) say(text);
    if (!options.follow) return 0;
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

void add_plugin_logs(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("logs", "Show a driver's latest lines from all nodes", "NAME");
  PluginLogOptions& options = command.own<PluginLogOptions>();
  command.flag("-f,--follow", options.follow, "Keep showing new lines");
  command.number("-n,--tail", options.tail, "Show only this many lines (default: all)");
  command.run([&](const Strings& words) { return show_lines(options, words[0], daemon); });
}

Result<int> reload(const std::string& name, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  SKEP_TRY_ASSIGN(const Json plugin, daemon.post_without_timeout(path_of(name, "reload")));
  std::printf("%s is %s %s now, %s\n", name.c_str(), text_at(plugin, "/id").c_str(),
              text_at(plugin, "/version").c_str(), plugin_state(plugin).c_str());
  return 0;
}

Result<int> reload_all(const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  SKEP_TRY_ASSIGN(const Json answer, daemon.post_without_timeout("/skep/v1/plugins/reload"));
  std::printf("%s is the balancer in use\n", text_at(answer, "/lb/used").c_str());
  return 0;
}

Result<int> set_log_level(const Strings& arguments, const Daemon& daemon) {
  constexpr std::array<std::string_view, 4> kLevels = {"debug", "info", "warning", "error"};
  if (std::find(kLevels.begin(), kLevels.end(), arguments[1]) == kLevels.end()) {
    return fail(ErrorKind::invalid,
                "a log level is debug, info, warning or error, not '" + arguments[1] + "'");
  }
  SKEP_TRY_ASSIGN(const Json plugin,
                  daemon.post(path_of(arguments[0], "log-level"), {{"level", arguments[1]}}));
  std::printf("%s: %s\n", arguments[0].c_str(), text_at(plugin, "/log_level").c_str());
  return 0;
}

}  // namespace

void add_plugin_commands(Command group, const Daemon& daemon) {
  add_plugin_list(group, daemon);
  add_plugin_logs(group, daemon);
  add_plugin_inspect(group, daemon);
  group
      .command("reload",
               "Reload a plugin's file and configuration, or without NAME load what is new in "
               "skepd.toml",
               "[NAME]")
      .run([&](const Strings& arguments) {
        return arguments.empty() ? reload_all(daemon) : reload(arguments[0], daemon);
      });
  group
      .command("log-level", "Set a plugin's log level: debug, info, warning or error", "NAME LEVEL")
      .run([&](const Strings& arguments) { return set_log_level(arguments, daemon); });
}

}  // namespace skep::cli
