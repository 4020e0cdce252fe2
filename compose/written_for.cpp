// Decides whether a Compose file was written for `docker compose` (one machine) or for Swarm.
//
// The same keys mean different things in the two, and no key says which was meant. So we look for keys
// that only Swarm reads.
//
// - Swarm restarts a program that has exited with 0, and hides and kills one that is slow to become
//   healthy. An author has had one tool in mind, so the *file* decides this: skep.startup.
// - On one machine, services reach each other at localhost and through Docker's socket. Each *service*
//   decides whether it stays with those (groups.cpp): skep.written-for.
//
// The file may set both labels. The rest of the translation reads only them.
//
// The rules: docs/reference/compose.md#one-machine-or-a-swarm
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "compose/translator.hpp"
#include "core/base/text.hpp"
#include "core/model/stack.hpp"

namespace skep::compose {
namespace {

// Keys that `docker compose` ignores, so a file that has one was written for Docker Swarm.
// `replicas`, `resources` and `restart_policy` aren't listed, because both tools read them.
constexpr const char* kSwarmKeys[] = {"deploy.mode", "deploy.placement", "deploy.update_config",
                                      "deploy.rollback_config", "deploy.endpoint_mode"};

// Returns a key of the service that only Swarm reads, or "". `deploy.labels` doesn't count here.
std::string key_of_swarm(const Translator& stack, const Node& node) {
  for (const char* key : kSwarmKeys) {
    if (node[key]) return key;
  }
  for (const Node& port : node["ports"]) {
    if (port["mode"].text == "host") return "a port in host mode";
  }
  for (const Node& use : node["networks"]) {
    const Node* network = stack.project.tree["networks"].find(use.key);
    if (network && (*network)["driver"].text == "overlay") return "an overlay network";
  }
  return "";
}

// Returns why the file counts as written for a swarm, such as "deploy.mode of web", or "".
std::string sign_in_file(const Translator& stack) {
  const auto is_foreign = [](const Node& label) { return !label.key.starts_with("skep."); };
  for (const Node& service : stack.project.tree["services"]) {
    std::string key = key_of_swarm(stack, service);
    if (key.empty() && std::ranges::any_of(service["deploy.labels"], is_foreign))
      key = "deploy.labels";
    if (!key.empty()) return key + " of " + service.key;
  }
  return "";
}

// Whether `service` mounts a named volume or writes to a folder that another service of the project mounts.
bool mounts_volume_of_another(const Translator& stack, const Node& service) {
  std::set<std::string> own;
  for (const Node& mount : service["volumes"]) {
    const Node& source = mount["source"];
    if (mount["type"].text == "volume" || (source.was_relative && !mount["read_only"].is_true()))
      own.insert(source.text);
  }
  own.erase("");
  for (const Node& other : stack.project.tree["services"]) {
    for (const Node& mount : other["volumes"]) {
      if (&other != &service && own.contains(mount["source"].text)) return true;
    }
  }
  return false;
}

// Several replicas suggest that the service was written for Swarm, unless it shares a volume with
// another service, as an application's job runners do.
bool is_for_swarm(const ServiceDraft& service) {
  const Node& replicas = service.node["deploy.replicas"];
  return !key_of_swarm(service.stack, service.node).empty() ||
         (replicas.amount > 1 && !replicas.was_scale &&
          !mounts_volume_of_another(service.stack, service.node));
}

}  // namespace

bool is_unattended(const ServiceDraft& service) {
  return service.labels.contains("skep.standby.promote-after");
}

Status decide_written_for(ServiceDraft& service) {
  // Who writes this label means replicas that have a volume on each node, as in Swarm.
  if (service.labels.value(model::kWrittenForLabel, "") == "swarm" &&
      service.node["deploy.replicas"].amount > 1 && service.node["volumes"])
    service.label(model::kVolumesLabel, "pin");
  if (service.labels.contains(model::kWrittenForLabel)) return {};
  Translator& stack = service.stack;
  const bool is_for_machine = !is_for_swarm(service);
  service.label(model::kWrittenForLabel, is_for_machine ? "machine" : "swarm");
  if (!stack.sign_of_swarm) stack.sign_of_swarm = sign_in_file(stack);
  const bool is_swarms_file = !stack.sign_of_swarm->empty();
  if (is_swarms_file == is_for_machine)
    service.label(model::kStartupLabel, is_swarms_file ? "swarm" : "compose");
  if (service.labels.value(model::kStartupLabel, "") == (is_swarms_file ? "compose" : "swarm"))
    return {};
  // Another service's key changes what this one's health check means, which nobody would expect.
  if (is_swarms_file && is_for_machine && service.node["healthcheck"]) {
    service.note(
        "is reached only once it is healthy, because " + *stack.sign_of_swarm +
        " makes the file a swarm's; for Compose's rules, add the label skep.startup=compose");
    return {};
  }
  if (is_unattended(service)) return {};
  service.detail(
      is_swarms_file
          ? "the file is a swarm's, as " + *stack.sign_of_swarm +
                " shows, so a program that exits with 0 starts again; for Compose's rules, add the "
                "label skep.startup=compose"
          : "the file is for one machine, so a slow start isn't cut short, and without a restart "
            "key a program is done when it exits with 0; for Swarm's rules, add the label "
            "skep.startup=swarm");
  return {};
}

}  // namespace skep::compose
