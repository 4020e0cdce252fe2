// Finds a slot's volume node, and explains why a task waits for it. All results are computed from
// the stored rows, so a wait doesn't start over when the leader changes.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/volume_nodes.hpp"

#include <algorithm>

#include "core/data/adopt.hpp"
#include "core/data/owners.hpp"
#include "core/data/usage.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/features.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

bool has_left(const store::Row<model::Node>& node) {
  return !node || node->has_left();
}

std::string reason_against(const VolumeNode& volume_node, const std::string& refusal) {
  if (volume_node.is_split())
    return "volume " + volume_node.apart->name + " is on " + volume_node.apart->hostname;
  return obstacle_at(volume_node.node, refusal);
}

// Completes `volume_node`, in which the caller has set only the records of where the task's local
// volumes are (`data` and `apart`). Adds the Node object, the service's volume policy, and how
// long the service waits for a lost node. Returns nullopt if `data` is null or the service is
// gone.
std::optional<VolumeNode> completed(const store::View& view, const model::Task& task,
                                    VolumeNode volume_node) {
  const store::Row<model::Service> service =
      volume_node.data ? view.service(task.service) : nullptr;
  if (!service) return std::nullopt;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  volume_node.node = data::node_of(view, *volume_node.data);
  volume_node.service = service->name;
  volume_node.policy = model::volume_policy(*spec);
  volume_node.grace_label = spec->settings.node_loss_grace;
  return volume_node;
}

// The service whose data a task of `service` uses: that of a one-off command, or else itself.
std::string principal_of(const store::View& view, const model::Service& service) {
  const std::string attended =
      model::label_value(view.spec_of(service)->labels, model::kAttendedLabel);
  return attended.empty() ? service.name : attended;
}

// A first replica and its service's one-off commands use the same data. Returns that which another of them has
// claimed, or has been placed for; or null.
data::DataRow data_of_partner(const store::View& view, const model::Task& task,
                              const std::string& volume, size_t& reads) {
  constexpr size_t kRowsReadMax = 16;  // a name that is on more nodes has had a first replica
  const store::Row<model::Service> own = view.service(task.service);
  const std::string name = model::data_name(volume);
  if (!own || task.slot.number > 1 ||
      view.tagged_ids(store::Kind::data, store::name_tag(name)).size() > kRowsReadMax)
    return nullptr;
  for (const data::DataRow& row : data::named(view, name)) {
    reads += row->mounts.size();
    for (const model::ServiceMount& mount : row->mounts) {
      const store::Row<model::Service> other = view.service_by_name(mount.service);
      if (row->shared || row->reported_shared || !other || other->id == own->id ||
          principal_of(view, *other) != principal_of(view, *own))
        continue;
      const model::Task first{.service_name = other->name, .slot = other->job ? 0U : 1U};
      if (const data::ClaimRow claim = view.get(model::claim_id(first, volume)))
        return data::of(view, *claim);
      for (const store::Row<model::Task>& placed : view.tasks_of_slot(other->id, first.slot)) {
        if (placed->node == row->node && !placed->ended() &&
            !(row->unwritten && store::is_silent(view, row->node)))
          return row;
      }
    }
  }
  return nullptr;
}

// Data in the tree of a bind's path, if only one node has any, for a service that shares it; or null. A volume's
// is found by its placement group.
data::DataRow only_folder(const store::View& view, const model::Task& task, const std::string& path,
                          size_t& reads) {
  const store::Row<model::Service> service = view.service(task.service);
  const std::string name = model::data_name(path);
  if (!model::names_a_bind(path) || !service || !model::shares_volumes(*view.spec_of(*service)))
    return nullptr;
  const std::vector<data::DataRow> rows = data::in_tree_of(view, name);
  reads += rows.size();
  const auto is_with_first = [&](const auto& row) { return row->node == rows.front()->node; };
  return !rows.empty() && std::ranges::all_of(rows, is_with_first) &&
                 !data::is_known_as_share(view, name)
             ? rows.front()
             : nullptr;
}

// The only data of this name, if a service that shares it has it or is about to; or null. The first of several
// replicas that run apart goes there, or nobody would see the files of that service.
data::DataRow data_of_sharer(const store::View& view, const model::Task& task,
                             const std::string& volume, size_t& reads) {
  const store::Row<model::Service> own = view.service(task.service);
  const std::string name = model::data_name(volume);
  if (!own || task.slot.number > 1 || model::shares_volumes(*view.spec_of(*own)) ||
      model::volume_policy(*view.spec_of(*own)) == model::VolumePolicy::move ||
      view.tagged_ids(store::Kind::data, store::name_tag(name)).size() != 1)
    return nullptr;
  for (const data::DataRow& row : data::named(view, name)) {
    reads += row->mounts.size();
    const auto shares_it = [&](const model::ServiceMount& mount) {
      return data::is_still_mounted(view, mount) &&
             model::shares_volumes(*view.spec_of(*data::service_of(view, mount)));
    };
    if (!row->shared && !row->reported_shared && !row->unwritten && !data::is_lost(view, *row) &&
        std::ranges::count(row->mounts, task.service_name, &model::ServiceMount::service) == 0 &&
        std::ranges::any_of(row->mounts, shares_it))
      return row;
  }
  return nullptr;
}

data::DataRow inherited_data(const store::View& view, const model::Task& task,
                             const std::string& volume, size_t& reads) {
  if (data::DataRow shared = data_of_partner(view, task, volume, reads)) return shared;
  const data::ClaimRow claim = data::nearest_claim(view, task, volume, reads);
  data::DataRow row = claim && !data::is_current(view, *claim) ? data::of(view, *claim) : nullptr;
  if (!claim && task.slot.number <= 1) row = data::only_prepared(view, model::data_name(volume));
  if (!claim && row &&
      std::ranges::count(data::claims_on(view, row->id), task.service_name,
                         &model::VolumeClaim::service) > 0)
    row = nullptr;  // it was filled for another replica
  if (!row) row = only_folder(view, task, volume, reads);
  if (!row) row = data_of_sharer(view, task, volume, reads);
  if (!row || store::volume_named(view, volume)) return nullptr;
  const store::Row<model::Node> node = data::node_of(view, *row);
  return !has_left(node) && model::satisfies_constraints(*node, view.spec_of(task)->task) ? row
                                                                                          : nullptr;
}

}  // namespace

std::optional<VolumeNode> volume_node_of(const store::View& view, const model::Task& task) {
  VolumeNode volume_node;
  for (const std::string& volume : data::slot_volumes(view, task)) {
    if (store::volume_named(view, volume)) continue;
    const store::Row<model::VolumeClaim> claim = view.get(model::claim_id(task, volume));
    const data::DataRow row = claim ? data::of(view, *claim) : nullptr;
    if (!volume_node.data) volume_node.data = row;
    if (row && data::node_of(view, *row) != data::node_of(view, *volume_node.data))
      volume_node.apart = row;
  }
  return completed(view, task, std::move(volume_node));
}

std::optional<VolumeNode> sought_node_of(const store::View& view, const model::Task& task,
                                         const std::vector<std::string>& ignored, size_t& reads) {
  std::optional<VolumeNode> found = volume_node_of(view, task);
  const auto has_run = [](const auto& one) { return data::has_used_volumes(*one); };
  if (task.node ||
      (found && (found->policy == model::VolumePolicy::move ||
                 std::ranges::any_of(view.tasks_of_slot(task.service, task.slot), has_run))))
    return found;
  for (const std::string& volume : model::slot_volumes(task, *view.spec_of(task))) {
    if (std::ranges::count(ignored, volume) > 0 || view.get(model::claim_id(task, volume)))
      continue;
    const auto next = completed(view, task, {.data = inherited_data(view, task, volume, reads)});
    if (!found) found = next;
    if (next && next->node != found->node) found->apart = next->data;
  }
  return found;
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
  if (volume_node.is_split() && volume_node.apart->name == volume_node.data->name) {
    return "waiting for volume " + volume_node.data->name + ", which has data on both " +
           volume_node.data->hostname + " and " + volume_node.apart->hostname +
           "; remove it on one node and move the other there (skep volume move --node), or keep "
           "both with the label skep.volumes=pin";
  }
  // No move can join the two, because the first node has other data under that name.
  if (volume_node.is_split() && data::at(view, volume_node.data->node, volume_node.apart->name)) {
    return "waiting for volume " + volume_node.data->name + " on " + volume_node.data->hostname +
           ", but this replica has its own " + volume_node.apart->name + " on " +
           volume_node.apart->hostname + "; with the label skep.volumes=pin, each gets its own " +
           volume_node.data->name;
  }
  std::string text = "waiting for " + volume_node.data->hostname + " (" +
                     reason_against(volume_node, refusal) + "), where volume " +
                     volume_node.data->name + " was last used" +
                     data::advice_on_namesake(view, *volume_node.data);
  if (volume_node.policy == model::VolumePolicy::move) return text;
  if (model::names_a_bind((volume_node.apart ? volume_node.apart : volume_node.data)->name)) {
    return text +
           "; to run elsewhere, copy the bind's files there and add the service label "
           "skep.volumes=move";
  }
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (!feature->way_to_data || volume_node.is_split()) continue;
    if (const std::string way = feature->way_to_data(view, *volume_node.data); !way.empty())
      return text + "; " + way;
  }
  if (volume_node.node && volume_node.node->is_ready()) {
    // A bind can't be moved, so the replica's volume must come to it.
    text += "; to take the data along: skep volume move " +
            (model::names_a_bind(volume_node.data->name)
                 ? volume_node.apart->name + " " + volume_node.data->hostname
                 : volume_node.data->name + " NODE");
  } else {
    text += "; to start from a backup: skep volume restore, then move --no-copy";
  }
  // If several services share the volume, don't suggest the label skep.volumes=move: one service
  // would move to another node and stop sharing data with the others.
  if (volume_node.service.empty()) return text;
  return text +
         "; to start without any of its data: skep service update --label-add skep.volumes=move " +
         volume_node.service;
}

std::string obstacle_at(const store::Row<model::Node>& node, const std::string& refusal) {
  if (has_left(node)) return "it has left the cluster";
  if (node->is_down()) return "it is down";
  if (node->is_shutting_down()) return "it is shutting down";
  if (node->is_drained()) return "it is drained";
  if (node->spec.availability == model::NodeAvailability::pause) return "it is paused";
  return refusal;
}

data::DataRow nearest_data(const store::View& view, const model::Task& task,
                           const std::string& volume, store::Budget& budget) {
  size_t reads = 0;
  const data::ClaimRow claim = data::nearest_claim(view, task, volume, reads);
  budget.charge(reads);
  return claim ? data::of(view, *claim) : nullptr;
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
