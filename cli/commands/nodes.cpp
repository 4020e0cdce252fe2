// `skep node`: lists and configures the cluster's machines.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/ssh.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/spec_lists.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"

namespace skep::cli {
namespace {

// Resolves "self" to the id of the node that we are talking to. Returns any other name unchanged.
Result<std::string> node_id(const Daemon& daemon, const std::string& name) {
  if (name != "self") return name;
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  const std::string id = text_at(info, "/Swarm/NodeID");
  // A node without an id is in no cluster. GET /nodes then fails with a message that says so.
  if (id.empty()) SKEP_TRY(daemon.get("/nodes"));
  return id;
}

std::string manager_status(const Json& node) {
  if (value_at(node, "/ManagerStatus").is_null()) return {};
  if (flag_at(node, "/ManagerStatus/Leader")) return "Leader";
  return capitalized(text_at(node, "/ManagerStatus/Reachability"));
}

// The node's TLS status for `node ls`. "Ready" means that it trusts the cluster's root CA, and has
// a certificate from that CA (from the new CA, during a rotation).
std::string tls_status(const Json& node, const Json& info) {
  const Json theirs = value_at(node, "/Description/TLSInfo");
  if (text_at(theirs, "/CertIssuerSubject").empty() ||
      text_at(theirs, "/CertIssuerPublicKey").empty()) {
    return "Unknown";
  }
  return theirs == value_at(info, "/Swarm/Cluster/TLSInfo") ? "Ready" : "Needs Rotation";
}

// Whether the listing would print a node's load, for which the manager must ask the nodes.
bool shows_load(const ListingOptions& listing) {
  const std::string format = listing.format.value_or("");
  if (format.empty() || format == "table") return !listing.quiet;
  return std::ranges::any_of(Strings{".CPU", ".Memory", "json"}, [&](const std::string& word) {
    return format.find(word) != format.npos;
  });
}

// The nodes' loads by their ids. Null if the manager gives none; the nodes are still listed.
Json node_loads(const Daemon& daemon, const Json& nodes) {
  constexpr size_t kLoadsShownMax =
      64;  // the route's limit: each node costs the manager a handshake
  if (nodes.size() > kLoadsShownMax) {
    std::fprintf(stderr,
                 "CPU and memory are shown for up to %zu nodes; choose some with --filter.\n",
                 kLoadsShownMax);
    return {};
  }
  std::string query;
  for (const Json& node : nodes) model::append_item(query, "&", "node=" + text_at(node, "/ID"));
  const Result<Json> loads = daemon.get("/skep/v1/load?" + query);
  if (loads) return *loads;
  // A user of some stacks may not ask, and an older manager doesn't know the route.
  if (loads.error().kind != ErrorKind::denied && loads.error().kind != ErrorKind::not_found)
    std::fprintf(stderr, "WARNING: no CPU and memory: %s\n",
                 model::printable(loads.error().message).c_str());
  return {};
}

// Adds "12% of 4" cores and "31% of 7.8GiB" to the node's row, or "-" if it gave no answer.
void add_node_load(const Json& node, const Json& loads, Json& row) {
  const Json& load = value_at(loads, "/" + text_at(node, "/ID"));
  const auto text = [&](const std::string& field, const auto& format_size) -> std::string {
    const int64_t size = integer_at(node, "/Description/Resources" + field);
    if (size <= 0 || value_at(load, field).is_null()) return "-";
    const double share = static_cast<double>(integer_at(load, field)) / static_cast<double>(size);
    return fmt::format("{:.0f}% of {}", 100 * share, format_size(size));
  };
  row["CPU"] = text("/NanoCPUs", [](int64_t nano_cpus) { return nano_cpus / 1'000'000'000; });
  row["Memory"] = text("/MemoryBytes", &format_binary_bytes);
}

Result<int> list_nodes(const LsOptions& options, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes?filters=" + filters));
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  const std::string self = text_at(info, "/Swarm/NodeID");
  const Json loads = shows_load(options.listing) ? node_loads(daemon, nodes) : Json();
  std::vector<Json> rows;
  bool any_error = false;
  for (const Json& node : nodes) {
    const std::string error =
        text_at(node, "/Status/State") == "ready" ? text_at(node, "/Status/Message") : "";
    any_error = any_error || !error.empty();
    const std::string id = text_at(node, "/ID");
    const bool is_self = id == self;
    const bool marks = !options.listing.quiet && !options.listing.format;
    rows.push_back({{"ID", marks ? id + (is_self ? " *" : "  ") : id},
                    {"Hostname", text_at(node, "/Description/Hostname")},
                    {"Status", capitalized(text_at(node, "/Status/State"))},
                    {"Availability", capitalized(text_at(node, "/Spec/Availability"))},
                    {"ManagerStatus", manager_status(node)},
                    {"EngineVersion", text_at(node, "/Description/Engine/EngineVersion")},
                    {"Self", is_self},
                    {"TLSStatus", tls_status(node, info)}});
    add_node_load(node, loads, rows.back());
    if (!error.empty()) rows.back()["Error"] = error;
  }
  sort_rows(rows, "/Hostname");
  std::vector<Column> columns = {{"ID", "ID"},
                                 {"HOSTNAME", "Hostname"},
                                 {"STATUS", "Status"},
                                 {"AVAILABILITY", "Availability"},
                                 {"MANAGER STATUS", "ManagerStatus"},
                                 {"ENGINE VERSION", "EngineVersion"}};
  if (!loads.is_null()) columns.insert(columns.end(), {{"CPU", "CPU"}, {"MEMORY", "Memory"}});
  if (any_error) columns.push_back({"ERROR", "Error"});
  SKEP_TRY(print_listing(columns, rows, options.listing));
  return 0;
}

void print_labels(const char* heading, const Json& labels) {
  if (!labels.is_object() || labels.empty()) return;
  std::printf("%s\n", heading);
  for (const auto& [key, value] : labels.items()) {
    const std::string text = value.is_string() ? value.get<std::string>() : compact(value);
    std::printf(" - %s=%s\n", key.c_str(), text.c_str());
  }
}

void print_pretty(const Json& node) {
  const auto text = [&](std::string_view path) { return text_at(node, path); };
  std::printf("ID:\t\t\t%s\n", text("/ID").c_str());
  if (!text("/Spec/Name").empty()) std::printf("Name:\t\t\t%s\n", text("/Spec/Name").c_str());
  print_labels("Labels:", value_at(node, "/Spec/Labels"));
  std::printf("Hostname:              \t%s\n", text("/Description/Hostname").c_str());
  const auto joined = model::time_or_unset(text("/CreatedAt"));
  std::printf("Joined at:             \t%s\n", joined ? format_time(joined).c_str() : "");
  std::printf("Status:\n State:\t\t\t%s\n", capitalized(text("/Status/State")).c_str());
  if (!text("/Status/Message").empty()) {
    std::printf(" Message:\t\t%s\n", text("/Status/Message").c_str());
  }
  std::printf(" Availability:         \t%s\n", capitalized(text("/Spec/Availability")).c_str());
  std::printf(" Address:\t\t%s\n", text("/Status/Addr").c_str());
  if (const std::string address = text("/Status/DataPathAddr"); !address.empty())
    std::printf(" Data Path Address:\t%s\n", address.c_str());
  if (value_at(node, "/ManagerStatus").is_object()) {
    std::printf("Manager Status:\n Address:\t\t%s\n", text("/ManagerStatus/Addr").c_str());
    std::printf(" Raft Status:\t\t%s\n", capitalized(text("/ManagerStatus/Reachability")).c_str());
    std::printf(" Leader:\t\t%s\n", flag_at(node, "/ManagerStatus/Leader") ? "Yes" : "No");
  }
  std::printf("Platform:\n Operating System:\t%s\n Architecture:\t\t%s\n",
              text("/Description/Platform/OS").c_str(),
              text("/Description/Platform/Architecture").c_str());
  constexpr int64_t kNanoCpus = 1'000'000'000;
  std::printf(
      "Resources:\n CPUs:\t\t\t%lld\n Memory:\t\t%s\n",
      static_cast<long long>(integer_at(node, "/Description/Resources/NanoCPUs") / kNanoCpus),
      format_binary_bytes(
          static_cast<uint64_t>(integer_at(node, "/Description/Resources/MemoryBytes")))
          .c_str());
  std::printf("Engine Version:\t\t%s\n", text("/Description/Engine/EngineVersion").c_str());
  print_labels("Engine Labels:", value_at(node, "/Description/Engine/Labels"));
}

struct NodeInspectOptions {
  bool pretty = false;
  std::optional<std::string> format;
};

Result<int> inspect(const NodeInspectOptions& options, const Strings& names, const Daemon& daemon) {
  if (options.pretty && options.format) {
    return fail(
        ErrorKind::invalid,
        "--format is incompatible with human friendly format; leave out --format or --pretty");
  }
  std::vector<Json> nodes;
  std::string failures;
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(const std::string id, node_id(daemon, name));
    Result<Json> node = daemon.get("/nodes/" + url_escape(id));
    if (node) {
      nodes.push_back(std::move(*node));
    } else {
      model::append_item(failures, "\n", node.error().message);
    }
  }
  if (!options.pretty) SKEP_TRY(print_objects(nodes, options.format));
  for (size_t i = 0; i < nodes.size() && options.pretty; ++i) {
    if (i > 0) std::printf("\n");
    print_pretty(nodes[i]);
  }
  if (!failures.empty()) return fail(ErrorKind::not_found, failures);
  return 0;
}

// Reads the node's spec, lets `change` alter it, and sends it back with the version that was read.
template <class Change>
Status change_spec(const Daemon& daemon, const std::string& name, Change change) {
  SKEP_TRY_ASSIGN(const Json node, daemon.get("/nodes/" + url_escape(name)));
  Json spec = value_at(node, "/Spec");
  SKEP_TRY(change(spec));
  const std::string path =
      fmt::format("/nodes/{}/update?version={}", url_escape(text_at(node, "/ID")),
                  integer_at(node, "/Version/Index"));
  SKEP_TRY_ASSIGN(const Json answer, daemon.post(path, spec));
  print_warnings_of(answer);
  return {};
}

struct UpdateOptions {
  std::optional<std::string> availability;
  std::optional<std::string> role;
  std::optional<std::string> ssh_target;
  Strings labels_added;
  Strings labels_removed;
};

Result<int> update(const UpdateOptions& options, const std::string& name, const Daemon& daemon) {
  SKEP_TRY(change_spec(daemon, name, [&](Json& spec) -> Status {
    if (options.availability) spec["Availability"] = *options.availability;
    if (options.role) spec["Role"] = *options.role;
    if (options.ssh_target) {
      SKEP_TRY_ASSIGN(const SshTarget target, SshTarget::parse(*options.ssh_target));
      spec["SSHTarget"] = target.str();
    }
    add_pairs(spec["Labels"], options.labels_added);
    for (const std::string& key : options.labels_removed) {
      if (spec["Labels"].erase(key) == 0) {
        return fail(
            ErrorKind::not_found,
            "key " + key + " doesn't exist in node's labels; `skep node inspect` shows the labels");
      }
    }
    return {};
  }));
  std::printf("%s\n", name.c_str());
  return 0;
}

Result<int> set_role(const std::string& role, const Strings& names, const Daemon& daemon) {
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(const Json node, daemon.get("/nodes/" + url_escape(name)));
    if (text_at(node, "/Spec/Role") == role) {
      std::printf("Node %s is already a %s.\n", name.c_str(), role.c_str());
      continue;
    }
    SKEP_TRY(change_spec(daemon, name, [&](Json& spec) -> Status {
      spec["Role"] = role;
      return {};
    }));
    if (role == "manager") {
      std::printf("Node %s promoted to a manager in the swarm.\n", name.c_str());
    } else {
      std::printf("Manager %s demoted in the swarm.\n", name.c_str());
    }
  }
  return 0;
}

Result<int> list_node_tasks(const TaskListOptions& options, Strings names, const Daemon& daemon) {
  if (names.empty()) names.emplace_back("self");
  Json tasks = Json::array();
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(const std::string wanted, node_id(daemon, name));
    SKEP_TRY_ASSIGN(const Json node, daemon.get("/nodes/" + url_escape(wanted)));
    SKEP_TRY_ASSIGN(const std::string filters,
                    task_filters(options.filters, "node", {text_at(node, "/ID")}));
    SKEP_TRY_ASSIGN(const Json of_node, daemon.get("/tasks?filters=" + filters));
    for (const Json& task : of_node) tasks.push_back(task);
  }
  SKEP_TRY(print_tasks(daemon, tasks, options));
  return 0;
}

void add_node_list(const Command& group, const Daemon& daemon) {
  const Command command = group.command("ls", "List nodes in the swarm").alias("list");
  LsOptions& options = command.own<LsOptions>();
  options.declare(command);
  command.run([&](const Strings&) { return list_nodes(options, daemon); });
}

void add_update(const Command& group, const Daemon& daemon) {
  const Command command = group.command("update", "Update a node", "NODE");
  UpdateOptions& options = command.own<UpdateOptions>();
  command.text("--availability", options.availability, "string",
               "Availability of the node (\"active\", \"pause\", \"drain\")");
  command.text("--role", options.role, "string", "Role of the node (\"worker\", \"manager\")");
  command.text("--ssh-target", options.ssh_target, "string",
               "Where `skep machine` logs in ([USER@]HOST[:PORT])");
  command.list("--label-add", options.labels_added, "list",
               "Add or update a node label (\"key=value\")");
  command.list("--label-rm", options.labels_removed, "list", "Remove a node label if exists");
  command.run([&](const Strings& arguments) { return update(options, arguments[0], daemon); });
}

void add_node_remove(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("rm", "Remove one or more nodes from the swarm", "NODE [NODE...]")
          .alias("remove");
  bool& force = command.own<bool>();
  command.flag("-f,--force", force, "Force remove a node from the swarm");
  command.run([&](const Strings& names) -> Result<int> {
    for (const std::string& name : names) {
      SKEP_TRY_ASSIGN(const Json answer,
                      daemon.del("/nodes/" + url_escape(name) + (force ? "?force=1" : "")));
      print_warnings_of(answer);
      std::printf("%s\n", name.c_str());
    }
    return 0;
  });
}

}  // namespace

void add_node_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("node", "Manage Swarm nodes");
  add_node_list(group, daemon);
  add_update(group, daemon);
  add_node_remove(group, daemon);

  const Command show = group.command("inspect", "Display detailed information on one or more nodes",
                                     "self|NODE [NODE...]");
  NodeInspectOptions& show_options = show.own<NodeInspectOptions>();
  show.flag("--pretty", show_options.pretty, "Print the information in a human friendly format");
  show.text("-f,--format", show_options.format, "string", "Format output: 'json' or a Go template");
  show.run([&](const Strings& names) { return inspect(show_options, names, daemon); });

  const Command tasks = group.command(
      "ps", "List tasks running on one or more nodes, defaults to current node", "[NODE...]");
  TaskListOptions& task_options = tasks.own<TaskListOptions>();
  task_options.declare(tasks);
  tasks.run([&](const Strings& names) { return list_node_tasks(task_options, names, daemon); });

  const std::string_view nodes = "NODE [NODE...]";
  group.command("promote", "Promote one or more nodes to manager in the swarm", nodes)
      .run([&](const Strings& names) { return set_role("manager", names, daemon); });
  group.command("demote", "Demote one or more nodes from manager in the swarm", nodes)
      .run([&](const Strings& names) { return set_role("worker", names, daemon); });
}

}  // namespace skep::cli
