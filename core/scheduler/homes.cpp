// Finds a slot's volume node, and explains why a task waits for it. Everything follows from the
// rows, so a new leader continues each wait where it stands.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/homes.hpp"

#include <set>

#include "core/model/validate.hpp"
#include "core/model/words.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

bool has_left(const store::Row<model::Node>& node) {
  return !node || node->has_left();
}

std::string obstacle_of(const Home& home, const std::string& refusal) {
  if (home.is_split()) return "volume " + home.apart->volume + " is on " + home.apart->hostname;
  if (has_left(home.node)) return "it has left the cluster";
  if (home.node->is_down()) return "it is down";
  if (home.node->is_drained()) return "it is drained";
  if (home.node->spec.availability == model::NodeAvailability::pause) return "it is paused";
  return refusal;
}

// How to replace a volume node that is down by a ready node that has its host name, or asks for it.
std::string namesake_advice(const store::View& view, const Home& home) {
  if (!home.node || !home.node->is_down()) return {};
  const std::string& name = home.claim->hostname;
  const std::string old = home.node->id.str();
  for (const auto& nodes :
       {view.nodes_by_name(name), view.tagged<model::Node>(store::suffixed_tag(name))}) {
    for (const store::Row<model::Node>& node : nodes) {
      if (!node->is_ready() || node->meta.created_at <= home.claim->meta.updated_at) continue;
      return "; if the ready node " + node->description.hostname + " is that machine: " +
             (home.node->manager ? "docker node demote " + old + ", then " : "") +
             "docker node rm " + old;
    }
  }
  return {};
}

// Adds the node and the policy to a volume node that has only its claims.
std::optional<Home> completed(const store::View& view, const model::Task& task, Home home) {
  const store::Row<model::Service> service = home.claim ? view.service(task.service) : nullptr;
  if (!service) return std::nullopt;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  home.node = node_of(view, *home.claim);
  home.policy = model::volume_policy(*spec);
  home.grace_label = spec->settings.node_loss_grace;
  return home;
}

}  // namespace

// A node with the same host name counts only if it joined after the claim was last changed. An
// older node is another machine.
store::Row<model::Node> node_of(const store::View& view, const model::VolumeClaim& claim) {
  store::Row<model::Node> node = view.node(claim.node);
  if (!has_left(node)) return node;
  for (const store::Row<model::Node>& other : view.nodes_by_name(claim.hostname)) {
    if (!has_left(other) && other->meta.created_at > claim.meta.updated_at) return other;
  }
  return node;
}

std::optional<Home> home_of(const store::View& view, const model::Task& task) {
  Home home;
  for (const std::string& volume : store::slot_volumes(view, task)) {
    if (store::volume_named(view, volume)) continue;
    const store::Row<model::VolumeClaim> claim = view.get(model::claim_id(task, volume));
    if (!home.claim) home.claim = claim;
    if (claim && node_of(view, *claim) != node_of(view, *home.claim)) home.apart = claim;
  }
  return completed(view, task, std::move(home));
}

std::optional<Home> inherited_home(const store::View& view, const model::Task& task,
                                   const Demand& demand, model::VolumeClaim claim) {
  const store::Row<model::Node> node = node_of(view, claim);
  if (view.service_by_name(claim.service) || store::volume_named(view, claim.volume) ||
      has_left(node) || !model::matches_all(demand.constraints, *node))
    return std::nullopt;
  claim.service = task.service_name;
  return completed(view, task, {.claim = std::make_shared<model::VolumeClaim>(std::move(claim))});
}

model::WallTime end_of_grace(const model::NodeStatus& node, std::optional<model::Nanoseconds> label,
                             bool has_data) {
  if (label) return node.down_since + *label;
  if (!has_data) return node.away_until;
  return std::max(node.away_until, node.down_since + model::kNodeLossGraceDefault);
}

// A task doesn't wait if the operator has ruled out the node. Any other refusal may pass by itself:
// a node that has just booted lacks drivers and tunnels for a moment.
model::WallTime end_of_wait(const Home& home, const Demand& demand, const model::Task& task,
                            model::WallTime now) {
  if (has_left(home.node) || home.node->spec.availability != model::NodeAvailability::active ||
      !model::matches_all(demand.constraints, *home.node)) {
    return {};
  }
  if (home.node->status.down_since)
    return end_of_grace(home.node->status, home.grace_label, /*has_data=*/true);
  return (task.meta.created_at ? task.meta.created_at : now) +
         home.grace_label.value_or(model::kNodeLossGraceDefault);
}

std::string wait_reason(const store::View& view, const Home& home, const std::string& refusal) {
  if (home.is_split() && home.apart->volume == home.claim->volume) {
    return "waiting for volume " + home.claim->volume + ", which has data on both " +
           home.claim->hostname + " and " + home.apart->hostname +
           "; remove it on one node and move the other there (skep volume move --node), or keep "
           "both with the label skep.volumes=pin";
  }
  std::string text = "waiting for " + home.claim->hostname + " (" + obstacle_of(home, refusal) +
                     "), where volume " + home.claim->volume + " was last used" +
                     namesake_advice(view, home);
  if (home.policy == model::VolumePolicy::move) return text;
  if (model::names_a_bind((home.apart ? home.apart : home.claim)->volume)) {
    return text +
           "; to run elsewhere, copy the bind's files there and add the service label "
           "skep.volumes=move";
  }
  if (home.node && home.node->is_ready()) {
    text += "; to take the data along: skep volume move " + home.claim->volume + " NODE";
  } else {
    text += "; to start from a backup: skep volume restore, then move --no-copy";
  }
  // The label would separate the service from the others that share the volume.
  if (home.claim->service.empty()) return text;
  return text +
         "; to start without that data: docker service update --label-add skep.volumes=move " +
         home.claim->service;
}

std::string drain_warning(const store::View& view, const model::Node& node) {
  std::set<std::string> services;
  view.each_task_of_node(node.id, [&](const store::Row<model::Task>& task) {
    if (task->ended() || task->desired == model::TaskState::remove) return;
    const std::optional<Home> home = home_of(view, *task);
    if (home && home->policy == model::VolumePolicy::pin && home->claim->node == node.id)
      services.insert(task->service_name);
  });
  if (services.empty()) return {};
  return "the tasks of " + model::join({services.begin(), services.end()}, ", ") + " stop until " +
         node.description.hostname +
         " is active again, because their local volumes are there (see skep volume move)";
}

}  // namespace skep::scheduler
