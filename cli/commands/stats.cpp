// `skep stats`: each service's CPU, memory and I/O usage, summed over all nodes. (`docker stats`
// shows single containers.) The live view requests a new measurement every second.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"

namespace skep::cli {
namespace {

struct StatsOptions {
  bool no_stream = false;
  std::optional<std::string> format;
};

Json stats_row(const std::string& name, const Json& sums) {
  const auto sum = [&sums](std::string_view path) {
    return static_cast<uint64_t>(integer_at(sums, path));
  };
  const auto traffic = [&sum](std::string_view in, std::string_view out) {
    return format_decimal_bytes(sum(in)) + " / " + format_decimal_bytes(sum(out));
  };
  char percent[32];
  std::snprintf(percent, sizeof percent, "%.2f%%", static_cast<double>(sum("/NanoCPUs")) / 1e7);
  return {{"Name", model::printable(name)},
          {"Tasks", std::to_string(sum("/Tasks"))},
          {"Nodes", std::to_string(sum("/Nodes"))},
          {"CPUPerc", std::string(percent)},
          {"MemUsage", format_binary_bytes(sum("/MemoryBytes"))},
          {"NetIO", traffic("/ReceivedBytes", "/SentBytes")},
          {"BlockIO", traffic("/ReadBytes", "/WrittenBytes")},
          {"PIDs", std::to_string(sum("/Pids"))}};
}

// Prints the services in `names`, or all services if `names` is empty.
Status print_stats(const Json& stats, const std::set<std::string>& names,
                   const StatsOptions& options) {
  std::vector<Json> rows;
  for (const auto& service : value_at(stats, "/Services").items()) {
    if (names.empty() || names.contains(service.key())) {
      rows.push_back(stats_row(service.key(), service.value()));
    }
  }
  const std::vector<Column> columns = {{"NAME", "Name"},          {"TASKS", "Tasks"},
                                       {"NODES", "Nodes"},        {"CPU %", "CPUPerc"},
                                       {"MEM USAGE", "MemUsage"}, {"NET I/O", "NetIO"},
                                       {"BLOCK I/O", "BlockIO"},  {"PIDS", "PIDs"}};
  if (!options.no_stream && is_terminal(STDOUT_FILENO)) print_raw("\033[H\033[J");
  SKEP_TRY(print_listing(columns, rows, {.format = options.format}));
  std::fflush(stdout);
  for (const Json& reason : array_at(stats, "/Missing")) {
    std::fprintf(stderr, "Not counted: %s\n", model::printable(text_at(reason, "")).c_str());
  }
  return {};
}

Result<int> show_stats(const StatsOptions& options, const Strings& services, const Daemon& daemon) {
  std::set<std::string> names;
  std::string path = "/skep/v1/stats";
  for (const std::string& reference : services) {
    SKEP_TRY_ASSIGN(const Json service, daemon.get("/services/" + url_escape(reference)));
    path +=
        (names.empty() ? "?service=" : "&service=") + url_escape(text_at(service, "/Spec/Name"));
    names.insert(text_at(service, "/Spec/Name"));
  }
  while (true) {
    SKEP_TRY_ASSIGN(const Json stats, daemon.get(path));
    SKEP_TRY(print_stats(stats, names, options));
    if (options.no_stream) return array_at(stats, "/Missing").empty() ? 0 : 1;
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

}  // namespace

void add_stats_command(Command root, const Daemon& daemon) {
  const Command command = root.command(
      "stats", "Display the live resource usage of services, over all nodes", "[SERVICE...]");
  StatsOptions& options = command.own<StatsOptions>();
  command.flag("--no-stream", options.no_stream, "Print one result and exit");
  command.text("--format", options.format, "string", "Pretty-print services using a Go template");
  command.run([&](const Strings& arguments) { return show_stats(options, arguments, daemon); });
}

}  // namespace skep::cli
