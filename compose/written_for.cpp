// Guesses whether a Compose service was written for `docker compose` (one machine) or for Swarm.
//
// The same keys mean different things in the two: three replicas with a named volume share one
// folder under Compose, and have a folder on each node under `docker stack`. Swarm also restarts a
// program that has exited with 0, and kills one that is slow to become healthy. No key says which was
// meant, so we look for keys that only Swarm reads. The guess is stored in a service
// label, which the file may set to override it. The rest of the translation reads only that label.
//
// The rules: docs/reference/compose.md#one-machine-or-a-swarm
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "compose/translator.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"

namespace skep::compose {
namespace {

// Keys that `docker compose` ignores, so a file that has one was written for Docker Swarm.
// `replicas`, `resources` and `restart_policy` aren't listed, because both tools read them.
constexpr const char* kSwarmKeys[] = {"deploy.mode", "deploy.placement", "deploy.update_config",
                                      "deploy.rollback_config", "deploy.endpoint_mode"};

// Names the setting that shows that the service was written for a swarm; "" if there is none.
std::string sign_of_swarm(const ServiceDraft& service) {
  const Node& node = service.node;
  for (const char* key : kSwarmKeys) {
    if (node[key]) return key;
  }
  for (const Node& port : node["ports"]) {
    if (port["mode"].text == "host") return "a port in host mode";
  }
  for (const Node& use : node["networks"]) {
    const Node* network = service.stack.project.tree["networks"].find(use.key);
    if (network && (*network)["driver"].text == "overlay") return "an overlay network";
  }
  // Several replicas suggest that the service was written for Swarm, unless it shares a volume with
  // another service. Then the replicas probably need that service's files, as an application's job
  // runners do, and so expect to run on one machine.
  const Node& replicas = node["deploy.replicas"];
  if (replicas.amount > 1 && !replicas.was_scale && !mounts_volume_of_another(service.stack, node))
    return "deploy.replicas";
  return "";
}

// Whether the service mounts something that may hold its data.
bool mounts_data(const Node& service) {
  for (const Node& mount : service["volumes"]) {
    if (mount["type"].text == "volume") return true;
    if (mount["type"].text != "bind" || mount["read_only"].is_true()) continue;
    if (mount["source"].was_relative || model::is_data_path(mount["source"].text)) return true;
  }
  return false;
}

}  // namespace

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

Status decide_written_for(ServiceDraft& service) {
  if (service.labels.contains(model::kWrittenForLabel)) return {};
  const std::string sign = sign_of_swarm(service);
  service.label(model::kWrittenForLabel, sign.empty() ? "machine" : "swarm");
  if (sign.empty()) {
    service.note(
        "written for one machine, so its local data stays on one node, a slow start isn't cut "
        "short, and without a restart key it is done when it exits with 0; for Swarm's rules, add "
        "the label skep.written-for=swarm");
  } else if (mounts_data(service.node)) {
    service.note("written for a swarm, as " + sign +
                 " shows, so replicas on different nodes have separate local data; to keep it on "
                 "one node, add the label skep.written-for=machine");
  }
  return {};
}

}  // namespace skep::compose
