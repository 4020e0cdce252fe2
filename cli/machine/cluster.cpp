// Reads and changes nodes through a manager's API.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/cluster.hpp"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "cli/client/contexts.hpp"
#include "cli/machine/known_machines.hpp"
#include "core/base/text.hpp"

namespace skep::cli::machine {

namespace {

// Finds a node by its name, its id or its ssh target. A name of the form USER@HOST, like `skep machine
// add`, also confirms that this host belongs to the cluster. A bare word may be meant as a node's name.
Result<Node> find_named_node(const Daemon& manager, const std::string& name) {
  const Result<SshTarget> asked = SshTarget::parse(name);
  SKEP_TRY_ASSIGN(const Nodes nodes, read_nodes(manager));
  for (const Node& node : nodes) {
    const Result<SshTarget> target = SshTarget::parse(node.ssh_target);
    if (!asked || !target || target->url() != asked->url()) continue;
    if (node.is_absent && std::ranges::count(nodes, node.ssh_target, &Node::ssh_target) > 1)
      continue;
    SKEP_TRY_ASSIGN(const Context context, manager.context());
    if (name.find('@') != name.npos) SKEP_TRY(remember_machines(context, {asked->url()}));
    return node;
  }
  return read_node(manager, name);
}

}  // namespace

Result<bool> is_skepd(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json version, daemon.get("/version"));
  return text_at(version, "/Platform/Name") == "skep";
}

Result<Nodes> read_nodes(const Daemon& manager) {
  SKEP_TRY_ASSIGN(const Json listed, manager.get("/nodes"));
  Nodes nodes;
  for (const Json& node : listed) nodes.push_back(parse_node(node));
  return nodes;
}

Result<Node> read_node(const Daemon& manager, const std::string& name) {
  return manager.get("/nodes/" + url_escape(name)).map(parse_node);
}

Result<Json> read_tasks(const Daemon& manager, const Node& node) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value({"node=" + node.id}));
  return manager.get("/tasks?filters=" + filters);
}

Result<Health> read_health(const Daemon& manager) {
  SKEP_TRY_ASSIGN(const Json status, manager.get("/skep/v1/status"));
  SKEP_TRY_ASSIGN(const Json services, manager.get("/services?status=1"));
  return parse_health(services, status);
}

Status set_node_field(const Daemon& manager, const std::string& id, const char* field,
                      const std::string& value) {
  const std::string path = "/nodes/" + url_escape(id);
  SKEP_TRY_ASSIGN(const Json node, manager.get(path));
  Json spec = value_at(node, "/Spec");
  if (!spec.is_object())
    return fail(ErrorKind::internal,
                "the manager's answer doesn't describe a node: check that the context names a "
                "manager of skep");
  if (std::exchange(spec[field], value) == value) return {};
  SKEP_TRY(manager.post(
      fmt::format("{}/update?version={}", path, integer_at(node, "/Version/Index")), spec));
  return {};
}

Result<Nodes> select_nodes(const Daemon& manager, const std::vector<std::string>& names) {
  SKEP_TRY_ASSIGN(const bool is_ours, is_skepd(manager));
  if (!is_ours)
    return fail(ErrorKind::precondition,
                "this daemon isn't skepd: select a cluster with --context");
  Nodes nodes;
  if (names.empty()) {
    SKEP_TRY_ASSIGN(nodes, read_nodes(manager));
    std::erase_if(nodes, [](const Node& node) { return node.is_absent; });
  }
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(const Node node, find_named_node(manager, name));
    if (!find_node(nodes, node.id)) nodes.push_back(node);
  }
  return in_safe_order(std::move(nodes));
}

Result<Machines> reach_nodes(const Context& context, const Nodes& nodes,
                             model::Nanoseconds timeout) {
  SKEP_TRY_ASSIGN(const std::set<std::string> known, known_machines(context));
  Machines machines;
  std::vector<std::string> problems, unknown;
  for (const Node& node : nodes) {
    if (const Result<SshTarget> target = SshTarget::parse(node.ssh_target)) {
      machines.emplace_back(node.name, *target, timeout);
      if (!known.contains(target->url())) unknown.push_back(target->str());
    } else {
      problems.push_back(node.name +
                         ": it has no ssh target: record one with `skep machine add USER@HOST`");
    }
  }
  if (!unknown.empty()) {
    problems.push_back(
        fmt::format("the manager names hosts that this computer doesn't know as that cluster's: if "
                    "they are, run "
                    "`skep machine add {}` once",
                    model::join(unknown, " ")));
  }
  SKEP_TRY(refuse_if_any(problems));
  SKEP_TRY(survey_all(machines, [&](Machine& machine, size_t i) {
    return is_same_node(nodes[i], machine.facts());
  }));
  return machines;
}

Status refresh_context(const std::string& name, const Nodes& nodes) {
  if (name == kDefaultContext) return {};
  SKEP_TRY_ASSIGN(Context context, read_context(name));
  if (!context.made_by_skep || !context.hosts.front().starts_with("ssh://")) return {};
  SKEP_TRY_ASSIGN(const std::set<std::string> known, known_machines(context));
  for (const Node& node : nodes) {
    const Result<SshTarget> target = SshTarget::parse(node.ssh_target);
    if (!target || !known.contains(target->url())) continue;
    if (!node.is_manager) {
      std::erase(context.hosts, target->url());
    } else if (std::ranges::count(context.hosts, target->url()) == 0) {
      context.hosts.push_back(target->url());
    }
  }
  if (context.hosts.empty()) return {};
  SKEP_TRY(remember_machines(context, known));
  return save_context(context);
}

}  // namespace skep::cli::machine
