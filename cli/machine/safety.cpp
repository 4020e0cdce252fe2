// The rules of `skep machine upgrade`, `reboot` and `rm`.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/safety.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <tuple>

#include "cli/client/volume_data.hpp"
#include "cli/values.hpp"
#include "core/base/ids.hpp"
#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"

namespace skep::cli::machine {
namespace {

// A service whose restart delay is at least this long is treated as one that runs periodically.
// `skep status` uses the same rule.
constexpr model::Nanoseconds kPeriodicDelayMin = std::chrono::minutes(1);

int64_t count_members(const Nodes& nodes) {
  return std::ranges::count_if(nodes, [](const Node& one) { return !one.manager_address.empty(); });
}

}  // namespace

bool is_up(const Node& node) {
  return node.is_ready && (!node.is_manager || node.is_reachable);
}

Nodes in_safe_order(Nodes nodes) {
  std::ranges::sort(nodes, {}, [](const Node& node) {
    return std::tuple(is_up(node), node.is_manager, node.is_leader, node.name);
  });
  return nodes;
}

bool has_few_managers(const Nodes& nodes) {
  return count_members(nodes) < 3;
}

std::string advice_on_few_managers(const Nodes& nodes) {
  int64_t lacking = 3 - count_members(nodes);
  std::string workers;
  for (const Node& node : nodes) {
    if (!node.is_manager && node.is_ready && lacking-- > 0) workers += " " + node.name;
  }
  return "If a manager dies, no task is replaced and no standby copy takes over. For three "
         "managers, " +
         (lacking > 0 ? "add a machine with `skep machine add`."
                      : "run `skep node promote" + workers + "`.");
}

Status keeps_quorum(const Nodes& nodes, const std::string& id) {
  const int64_t others = std::ranges::count_if(
      nodes, [&](const Node& node) { return node.is_reachable && node.id != id; });
  if (others > count_members(nodes) / 2) return {};
  return fail(ErrorKind::precondition,
              fmt::format("without it only {} of {} managers are reachable, which is no quorum: {}",
                          others, count_members(nodes),
                          has_few_managers(nodes)
                              ? "add managers, or accept with --force that no task moves meanwhile"
                              : "bring the other managers back first"));
}

Status is_same_node(const Node& node, const Facts& machine) {
  // A stopped or locked daemon doesn't report its node id, so also look for the id in the machine's
  // certificate.
  if (!model::NodeId::parse(node.id))  // any certificate contains a short one
    return fail(ErrorKind::precondition, "the manager has answered with a malformed id of a node");
  if (machine.node == node.id || machine.certificate.find(node.id) != std::string::npos) return {};
  if (node.is_absent && !machine.is_member()) return {};
  return fail(
      ErrorKind::precondition,
      fmt::format("{} doesn't answer as this node: check that skepd runs there, or run `skep "
                  "node update --ssh-target USER@HOST {}`",
                  node.ssh_target, node.id));
}

bool is_older(const std::string& version, const std::string& other) {
  if (version.starts_with(other + "-")) return true;
  return !other.starts_with(version + "-") && natural_less(version, other);
}

Health parse_health(const Json& services, const Json& status) {
  Health health;
  for (const Json& service : services) {
    if (!value_at(service, "/JobStatus").is_null()) continue;
    const Json& policy = value_at(service, "/Spec/TaskTemplate/RestartPolicy");
    const std::string condition = text_at(policy, "/Condition");
    health.services[text_at(service, "/ID")] = {
        text_at(service, "/Spec/Name"), integer_at(service, "/ServiceStatus/RunningTasks"),
        integer_at(service, "/ServiceStatus/DesiredTasks") -
            integer_at(service, "/ServiceStatus/CompletedTasks"),
        condition == "none" || condition == "on-failure" ||
            integer_at(policy, "/Delay") >= kPeriodicDelayMin.count()};
  }
  for (const Json& problem : array_at(status, "/Problems")) {
    const std::string check = text_at(problem, "/Check"), why = text_at(problem, "/Why");
    if (!model::is_among(check, "quorum nodes services volumes networks")) continue;
    health.problems.emplace(check + " " + text_at(problem, "/ID"),
                            text_at(problem, "/What") + (why.empty() ? "" : " (" + why + ")"));
  }
  return health;
}

Status is_healthy(const Health& now, const Health& start, OldProblems old) {
  const bool ignores = old == OldProblems::ignore;
  for (const auto& [key, text] : now.problems) {
    if (!ignores || !start.problems.contains(key)) return fail(ErrorKind::unavailable, text);
  }
  for (const auto& [id, service] : now.services) {
    int64_t needed = service.desired;
    if (ignores || service.may_end)
      needed = std::min(needed, start.services.contains(id) ? start.services.at(id).running : 0);
    if (service.running >= needed) continue;
    return fail(ErrorKind::unavailable, fmt::format("{} runs {} of {} tasks", service.name,
                                                    service.running, service.desired));
  }
  return {};
}

std::vector<std::string> volumes_at_stake(const Json& records, const Json& volumes) {
  std::vector<std::string> names;
  for (const Json& record : records) {
    const std::string name = text_at(record, "/Name");
    if (model::names_a_bind(name) && text_at(record, "/State") != "lost" &&
        !flag_at(record, "/Unwritten"))
      names.push_back(name);
  }
  // Volumes can be made and removed on the node itself, so its list says which exist.
  for (const Json& volume : array_at(volumes, "/Volumes")) {
    const std::string name = text_at(volume, "/Name");
    const auto record = std::find_if(records.begin(), records.end(), [&](const Json& one) {
      return text_at(one, "/Name") == name;
    });
    const VolumeSite::Kind kind = volume_kind(volume);
    if (record == records.end() ? kind == VolumeSite::Kind::local
                                : !flag_at(*record, "/Shared") && !flag_at(*record, "/Unwritten") &&
                                      kind != VolumeSite::Kind::shared)
      names.push_back(name);
  }
  return names;
}

}  // namespace skep::cli::machine
