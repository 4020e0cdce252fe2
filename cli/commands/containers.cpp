// The container commands `skep ps`, `stop`, `kill`, `rm` and `wait`.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <future>
#include <nlohmann/json.hpp>

#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/rules/image_reference.hpp"

namespace skep::cli {
namespace {

struct ContainerListOptions : LsOptions {
  bool all = false;
  bool all_nodes = false;
  bool latest = false;
  bool no_trunc = false;
  std::optional<int64_t> last;
};

std::string names_of(const Json& container) {
  std::string out;
  for (const Json& name : array_at(container, "/Names")) {
    std::string text = text_at(name, "");
    if (text.starts_with('/')) text.erase(0, 1);
    model::append_item(out, ",", text);
  }
  return out;
}

std::string ports_of(const Json& container) {
  std::string out;
  for (const Json& port : array_at(container, "/Ports")) {
    if (!out.empty()) out += ", ";
    const int64_t published = integer_at(port, "/PublicPort");
    if (published != 0) out += fmt::format("{}:{}->", text_at(port, "/IP"), published);
    out += fmt::format("{}/{}", integer_at(port, "/PrivatePort"), text_at(port, "/Type"));
  }
  return out;
}

Json row_of(const Json& container, bool truncate) {
  constexpr size_t kCommandCharactersMax = 20;
  constexpr int64_t kSecondNs = 1'000'000'000;
  const std::string id = text_at(container, "/Id");
  const std::string image = text_at(container, "/Image");
  const std::string command = text_at(container, "/Command");
  const model::WallTime created{integer_at(container, "/Created") * kSecondNs};
  return {{"ID", truncate ? short_id(id) : id},
          {"Image", truncate ? model::without_needless_digest(image) : image},
          {"Command", compact(truncate ? ellipsis(command, kCommandCharactersMax) : command)},
          {"CreatedAt", format_time(created)},
          {"RunningFor", human_duration(now() - created) + " ago"},
          {"Status", text_at(container, "/Status")},
          {"State", text_at(container, "/State")},
          {"Ports", ports_of(container)},
          {"Names", names_of(container)},
          {"Labels", labels_text(value_at(container, "/Labels"))}};
}

// Appends the containers of every node to `rows`, with the node's name in the field Node. Returns a
// line of text for each node that failed to answer.
Result<std::string> list_all_nodes(const Daemon& daemon, const std::string& path, bool truncate,
                                   std::vector<Json>& rows) {
  const size_t at_once = daemon.requests_at_once();
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  std::string failures;
  for (size_t first = 0; first < nodes.size(); first += at_once) {
    std::vector<std::future<Result<Json>>> answers;
    for (size_t i = first; i < std::min(first + at_once, nodes.size()); ++i) {
      const Daemon node = daemon.on_node(text_at(nodes[i], "/ID"));
      answers.push_back(std::async(std::launch::async, [node, &path] { return node.get(path); }));
    }
    for (size_t i = 0; i < answers.size(); ++i) {
      const std::string name = text_at(nodes[first + i], "/Description/Hostname");
      const Result<Json> containers = answers[i].get();
      if (!containers) {
        model::append_item(failures, "\n", name + " isn't listed. " + containers.error().message);
        continue;
      }
      for (const Json& container : *containers) {
        rows.push_back(row_of(container, truncate));
        rows.back()["Node"] = name;
      }
    }
  }
  sort_rows(rows, "/Node");
  return failures;
}

Result<int> list(const ContainerListOptions& options, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  std::string path = "/containers/json?filters=" + filters;
  if (options.all) path += "&all=1";
  const int64_t limit = options.latest ? 1 : options.last.value_or(-1);
  if (limit > 0) path += "&limit=" + std::to_string(limit);
  std::vector<Column> columns = {
      {"CONTAINER ID", "ID"}, {"IMAGE", "Image"}, {"COMMAND", "Command"}, {"CREATED", "RunningFor"},
      {"STATUS", "Status"},   {"PORTS", "Ports"}, {"NAMES", "Names"}};
  std::vector<Json> rows;
  std::string failures;
  if (options.all_nodes) {
    columns.push_back({"NODE", "Node"});
    SKEP_TRY_ASSIGN(failures, list_all_nodes(daemon, path, !options.no_trunc, rows));
  } else {
    SKEP_TRY_ASSIGN(const Json containers, daemon.get(path));
    for (const Json& container : containers) rows.push_back(row_of(container, !options.no_trunc));
  }
  SKEP_TRY(print_listing(columns, rows, options.listing));
  if (!failures.empty()) return fail(ErrorKind::unavailable, failures);
  return 0;
}

std::string container_path(const std::string& name) {
  return "/containers/" + url_escape(name);
}

const std::string_view kContainers = "CONTAINER [CONTAINER...]";

void add_stop(const Command& parent, const Daemon& daemon) {
  struct Options {
    std::optional<std::string> signal;
    std::optional<int64_t> timeout;
  };
  const Command command =
      parent.command("stop", "Stop one or more running containers", kContainers);
  Options& options = command.own<Options>();
  command.text("-s,--signal", options.signal, "string", "Signal to send to the container");
  command.integer("-t,--timeout", options.timeout, "Seconds to wait before killing the container");
  command.run([&](const Strings& names) -> Result<int> {
    SKEP_TRY(daemon.stay_on_machine());
    return request_each(names, [&](const std::string& name) {
      std::string query;
      if (options.timeout) query += "?t=" + std::to_string(*options.timeout);
      if (options.signal)
        query += (query.empty() ? "?" : "&") + ("signal=" + url_escape(*options.signal));
      return daemon.post_without_timeout(container_path(name) + "/stop" + query);
    });
  });
}

void add_remove(const Command& parent, const Daemon& daemon) {
  struct Options {
    bool force = false;
    bool volumes = false;
  };
  const Command command =
      parent.command("rm", "Remove one or more containers", kContainers).alias("remove");
  Options& options = command.own<Options>();
  command.flag("-f,--force", options.force,
               "Force the removal of a running container (uses SIGKILL)");
  command.flag("-v,--volumes", options.volumes,
               "Remove anonymous volumes associated with the container");
  command.run([&](const Strings& names) -> Result<int> {
    SKEP_TRY(daemon.stay_on_machine());
    return remove_each(
        daemon, "/containers", names,
        fmt::format("?force={}&v={}", options.force ? 1 : 0, options.volumes ? 1 : 0));
  });
}

Result<int> wait_for(const Strings& names, const Daemon& daemon) {
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(const Json ended, daemon.post_without_timeout(container_path(name) + "/wait"));
    std::printf("%lld\n", static_cast<long long>(integer_at(ended, "/StatusCode")));
    std::fflush(stdout);
  }
  return 0;
}

}  // namespace

void add_container_list(Command parent, std::string_view name, const Daemon& daemon) {
  const Command command = parent.command(name, "List containers");
  if (name == "ls") command.alias("list").alias("ps");
  ContainerListOptions& options = command.own<ContainerListOptions>();
  command.flag("-a,--all", options.all, "Show all containers (default shows just running)");
  command.flag("--all-nodes", options.all_nodes, "Show the containers of all nodes");
  options.declare(command, "Only display container IDs");
  command.flag("-l,--latest", options.latest, "Show the latest created container");
  command.flag("--no-trunc", options.no_trunc, "Don't truncate output");
  command.integer("-n,--last", options.last, "Show n last created containers");
  command.run([&](const Strings&) { return list(options, daemon); });
}

void add_container_commands(Command parent, const Daemon& daemon) {
  add_stop(parent, daemon);
  add_remove(parent, daemon);
  const Command kill = parent.command("kill", "Kill one or more running containers", kContainers);
  auto& signal = kill.own<std::optional<std::string>>();
  kill.text("-s,--signal", signal, "string", "Signal to send to the container");
  kill.run([&](const Strings& names) -> Result<int> {
    SKEP_TRY(daemon.stay_on_machine());
    return request_each(names, [&](const std::string& name) {
      const std::string query = signal ? "?signal=" + url_escape(*signal) : "";
      return daemon.post(container_path(name) + "/kill" + query);
    });
  });
  parent
      .command("wait", "Block until one or more containers stop, then print their exit codes",
               kContainers)
      .run([&](const Strings& names) { return wait_for(names, daemon); });
}

}  // namespace skep::cli
