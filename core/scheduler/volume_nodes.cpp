// Finds a slot's volume node, and explains why a task waits for it. All results are computed from
// the stored rows, so a wait doesn't start over when the leader changes.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/volume_nodes.hpp"

#include <algorithm>

#include "core/store/tags.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

bool has_left(const store::Row<model::Node>& node) {
  return !node || node->has_left();
}

std::string reason_against(const VolumeNode& volume_node, const std::string& refusal) {
  if (volume_node.is_split())
    return "volume " + volume_node.apart->volume + " is on " + volume_node.apart->hostname;
  return obstacle_at(volume_node.node, refusal);
}

// If the node that has a task's local volumes is down, and a newer node reports the same host name,
// both may be the same machine. In that case, returns advice for the operator on how to make the
// new node replace the old one. Otherwise returns "".
std::string same_hostname_advice(const store::View& view, const VolumeNode& volume_node) {
  if (!volume_node.node || !volume_node.node->is_down()) return {};
  const std::string& name = volume_node.claim->hostname;
  const std::string old = volume_node.node->id.str();
  for (const auto& nodes :
       {view.nodes_by_name(name), view.tagged<model::Node>(store::suffixed_tag(name))}) {
    for (const store::Row<model::Node>& node : nodes) {
      if (!node->is_ready() || node->meta.created_at <= volume_node.claim->meta.updated_at)
        continue;
      return "; if the ready node " + node->description.hostname + " is that machine: " +
             (volume_node.node->manager ? "skep node demote " + old + ", then " : "") +
             "skep node rm " + old;
    }
  }
  return {};
}

// Completes `volume_node`, in which the caller has set only the records of where the task's local
// volumes are (`claim` and `apart`). Adds the Node object, the service's volume policy, and how
// long the service waits for a lost node. Returns nullopt if `claim` is null or the service is
// gone.
std::optional<VolumeNode> completed(const store::View& view, const model::Task& task,
                                    VolumeNode volume_node) {
  const store::Row<model::Service> service =
      volume_node.claim ? view.service(task.service) : nullptr;
  if (!service) return std::nullopt;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  volume_node.node = node_of(view, *volume_node.claim);
  volume_node.policy = model::volume_policy(*spec);
  volume_node.grace_label = spec->settings.node_loss_grace;
  return volume_node;
}

}  // namespace

// `claim` records which node has a volume. If that node has left the cluster and its machine has
// rejoined as a new node, returns the new node instead. The new node must have the recorded host
// name, and must have joined after `claim` last changed. An older node of that name is a different
// machine, and one to which another replica's volume was moved has that replica's data under the name.
store::Row<model::Node> node_of(const store::View& view, const model::VolumeClaim& claim) {
  store::Row<model::Node> node = view.node(claim.node);
  if (!has_left(node)) return node;
  for (const store::Row<model::Node>& other : view.nodes_by_name(claim.hostname)) {
    const auto was_moved_there = [&](const store::Row<model::VolumeClaim>& one) {
      return one->node == other->id && one->service == claim.service && one->slot != claim.slot &&
             !one->former_hostname.empty() && one->former_hostname != claim.hostname;
    };
    if (!has_left(other) && other->meta.created_at > claim.meta.updated_at &&
        std::ranges::none_of(view.tagged<model::VolumeClaim>(store::claim_tag(claim.volume)),
                             was_moved_there))
      return other;
  }
  return node;
}

std::optional<VolumeNode> volume_node_of(const store::View& view, const model::Task& task) {
  VolumeNode volume_node;
  for (const std::string& volume : store::slot_volumes(view, task)) {
    if (store::volume_named(view, volume)) continue;
    const store::Row<model::VolumeClaim> claim = view.get(model::claim_id(task, volume));
    if (!volume_node.claim) volume_node.claim = claim;
    if (claim && node_of(view, *claim) != node_of(view, *volume_node.claim))
      volume_node.apart = claim;
  }
  return completed(view, task, std::move(volume_node));
}

std::optional<VolumeNode> inherited_volume_node(const store::View& view, const model::Task& task,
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
  const model::Nanoseconds grace =
      node.may_be_rebooting ? model::kRebootGraceDefault : model::kNodeLossGraceDefault;
  return std::max(node.away_until, node.down_since + grace);
}

// When the node that has a task's local volumes can't take the task now, returns the time until
// which the task waits for that node. Returns zero (no wait) if the node has left, isn't active or
// violates the task's constraints. Any other obstacle may be temporary: for example, a node that
// has just booted has no drivers or tunnels yet.
model::WallTime end_of_wait(const VolumeNode& volume_node, const Demand& demand,
                            const model::Task& task, model::WallTime now) {
  if (has_left(volume_node.node) ||
      volume_node.node->spec.availability != model::NodeAvailability::active ||
      !model::matches_all(demand.constraints, *volume_node.node)) {
    return {};
  }
  if (volume_node.node->status.down_since)
    return end_of_grace(volume_node.node->status, volume_node.grace_label, /*has_data=*/true);
  return (task.meta.created_at ? task.meta.created_at : now) +
         volume_node.grace_label.value_or(model::kNodeLossGraceDefault);
}

std::string wait_reason(const store::View& view, const VolumeNode& volume_node,
                        const std::string& refusal) {
  if (volume_node.is_split() && volume_node.apart->volume == volume_node.claim->volume) {
    return "waiting for volume " + volume_node.claim->volume + ", which has data on both " +
           volume_node.claim->hostname + " and " + volume_node.apart->hostname +
           "; remove it on one node and move the other there (skep volume move --node), or keep "
           "both with the label skep.volumes=pin";
  }
  std::string text = "waiting for " + volume_node.claim->hostname + " (" +
                     reason_against(volume_node, refusal) + "), where volume " +
                     volume_node.claim->volume + " was last used" +
                     same_hostname_advice(view, volume_node);
  if (volume_node.policy == model::VolumePolicy::move) return text;
  if (model::names_a_bind((volume_node.apart ? volume_node.apart : volume_node.claim)->volume)) {
    return text +
           "; to run elsewhere, copy the bind's files there and add the service label "
           "skep.volumes=move";
  }
  const auto standby = store::standby_of(view, volume_node.claim->node, volume_node.claim->volume);
  if (standby && !volume_node.is_split() &&
      std::ranges::any_of(standby->copies, &model::StandbyCopy::snapshot))
    return text + "; it has a standby copy: see skep standby ls";
  if (volume_node.node && volume_node.node->is_ready()) {
    text += "; to take the data along: skep volume move " + volume_node.claim->volume + " NODE";
  } else {
    text += "; to start from a backup: skep volume restore, then move --no-copy";
  }
  // If several services share the volume, don't suggest the label skep.volumes=move: one service
  // would move to another node and stop sharing data with the others.
  if (volume_node.claim->service.empty()) return text;
  return text + "; to start without that data: skep service update --label-add skep.volumes=move " +
         volume_node.claim->service;
}

std::string obstacle_at(const store::Row<model::Node>& node, const std::string& refusal) {
  if (has_left(node)) return "it has left the cluster";
  if (node->is_down()) return "it is down";
  if (node->is_shutting_down()) return "it is shutting down";
  if (node->is_drained()) return "it is drained";
  if (node->spec.availability == model::NodeAvailability::pause) return "it is paused";
  return refusal;
}

store::Row<model::VolumeClaim> nearest_claim(const store::View& view, const model::Task& task,
                                             const std::string& volume, store::Budget& budget) {
  store::Row<model::VolumeClaim> found = view.get(model::claim_id(task, volume));
  if (found) return found;
  for (const auto& claim :
       view.tagged<model::VolumeClaim>(store::claim_tag(volume, task.slot.number))) {
    budget.charge(1);
    if (!found || claim->meta.version > found->meta.version) found = claim;
  }
  return found;
}

store::Row<model::VolumeClaim> claim_on_filled(const store::View& view, const std::string& volume) {
  constexpr size_t kRecordsReadMax = 16;  // a name that is on more nodes is in use
  if (view.tagged_ids(store::Kind::volume_record, store::name_tag(volume)).size() > kRecordsReadMax)
    return nullptr;
  auto records = store::records_named(view, volume);
  std::erase_if(records, [&](const store::Row<model::VolumeRecord>& one) {
    return !one->filled || one->unwritten || one->shared || store::is_lost(view, *one);
  });
  if (records.size() != 1) return nullptr;
  return std::make_shared<model::VolumeClaim>(model::VolumeClaim{
      .volume = volume, .node = records[0]->node, .hostname = records[0]->hostname});
}

bool may_await_volume(const model::Task& task, const std::string& volume) {
  return task.awaits_expected_volumes && task.status.state < model::TaskState::ready &&
         std::ranges::count(task.expected_volumes, volume) > 0;
}

std::vector<std::string> volumes_shared_by(const store::View& view, const model::Task& task) {
  const store::Row<model::Service> service = view.service(task.service);
  if (!service || !model::shares_volumes(*view.spec_of(*service))) return {};
  return model::shareable_volumes(*view.spec_of(task));
}

}  // namespace skep::scheduler
