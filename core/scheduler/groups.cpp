// Finds the node of a placement group, from its data and then from its tasks.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/groups.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>

#include "core/base/text.hpp"
#include "core/data/bound_paths.hpp"
#include "core/data/owners.hpp"
#include "core/data/usage.hpp"
#include "core/rules/features.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

using model::Task;
using model::Tie;
using model::VolumeClaim;
using Claims = std::vector<store::Row<VolumeClaim>>;

// Adds the node of `row`, unless that is null, to `place`. A second node makes `place` split.
void add_data(const store::View& view, const data::DataRow& row, std::optional<VolumeNode>& place) {
  if (!row) return;
  const store::Row<model::Node> node = data::node_of(view, *row);
  if (place && (place->apart || place->node == node)) return;
  if (!place) place = VolumeNode{.node = node, .policy = model::VolumePolicy::pin};
  (place->data ? place->apart : place->data) = row;
}

// The node of the data that the task's slot has for itself, or is to inherit.
std::optional<VolumeNode> own_node_of(const store::View& view, const Task& task) {
  size_t reads = 0;
  return sought_node_of(view, task, volumes_shared_by(view, task), reads);
}

// Works out a GroupSite.
class SiteSurvey {
 public:
  SiteSurvey(const store::View& view, const PlacementGroup& group) : view_(view), group_(group) {}

  GroupSite run() {
    for (const auto& entry : group_.members) {
      const model::Service& service = *entry.second.service;
      view_.each_task_of_service(service.id, [&](const store::Row<Task>& task) { add_task(task); });
      // A member that is scaled to zero will need its pinned data again.
      const auto idle = volume_node_of(view_, Task{.service = service.id,
                                                   .service_name = service.name,
                                                   .slot = model::Slot(1),
                                                   .spec_version = service.spec_version});
      if (idle && idle->policy == model::VolumePolicy::pin) pins_.push_back(*idle);
    }
    std::vector<VolumeNode> pins;
    for (const auto& [tie, users] : group_.ties) {
      if (tie.kind == Tie::Kind::volume) locate(tie.name, users);
      if (tie.is_bind()) locate_tree(tie, users);
    }
    for (const auto& [name, volume] : site_.volumes) pins.push_back(volume.place);
    pins.insert(pins.end(), pins_.begin(), pins_.end());
    choose_node(pins);
    site_.gathers = !group_.only_shares_volumes();
    return std::move(site_);
  }

 private:
  // What one node has of the group.
  struct Part {
    std::set<std::pair<model::ServiceId, model::Slot>> slots_with_data;
    std::set<model::ServiceId> services;
    size_t tasks = 0;
  };

  void add_task(const store::Row<Task>& task) {
    if (task->ended()) return;
    const store::Row<model::Node> node = view_.node(task->node);
    if (node) placed_[task->service_name].push_back(task);
    if (!task->wanted()) return;
    if (!task->node && task->returns_to) site_.returning = task;
    if (node && !node->is_drained() && !node->is_shutting_down()) {
      site_.tasks.push_back(task);
      parts_[node->id].services.insert(task->service);
      ++parts_[node->id].tasks;
    }
    if (task->node && data::slot_claims(view_, *task).empty()) return;
    const std::optional<VolumeNode> own = own_node_of(view_, *task);
    if (own && own->policy == model::VolumePolicy::pin) pins_.push_back(*own);
    if (own && own->node &&
        (own->node == node ? parts_.contains(node->id) : takes_tasks(*own->node)))
      parts_[own->node->id].slots_with_data.emplace(task->service, task->slot);
  }

  // Finds the node of a shared volume, from the first of these sources that exists:
  //  1. the claims of the slots of `users`;
  //  2. their tasks that have a node and haven't ended, since they may have written to the volume;
  //  3. the other data of that name, such as that of a service that was removed.
  void locate(const std::string& volume, const std::set<std::string>& users) {
    Claims claims = view_.tagged<VolumeClaim>(store::claim_tag(volume));
    std::ranges::stable_sort(claims, {}, &VolumeClaim::slot);
    std::optional<VolumeNode> place;
    for (const auto& claim : claims) {
      if (is_claim_of(view_, *claim, users)) add_data(view_, data::of(view_, *claim), place);
    }
    if (!place) place = locate_by_tasks(volume, users);
    if (!place) {
      for (const data::DataRow& row : data_to_take_over(volume, users, claims))
        add_data(view_, row, place);
    }
    if (!place) return;
    if (users.size() == 1) place->service = *users.begin();
    // Data that is on the node is better than data whose heir it is.
    data::DataRow best;
    for (const auto& claim : claims) {
      const data::DataRow row = data::of(view_, *claim);
      if (!row || !place->node || data::node_of(view_, *row) != place->node) continue;
      if (!best || !best->node || row->node == place->node->id) best = row;
    }
    site_.volumes[volume] = {*place, best};
  }

  // Finds the node on which `users` have written to the path of `tie`, or to one inside or around it.
  void locate_tree(const Tie& tie, const std::set<std::string>& users) {
    std::optional<VolumeNode> place;
    for (const std::string& user : users) {
      for (const std::string& name : claimed_names(*group_.members.at(user).spec, tie)) {
        for (const auto& claim : view_.tagged<VolumeClaim>(store::claim_tag(name))) {
          if (claim->service == user) add_data(view_, data::of(view_, *claim), place);
        }
      }
    }
    if (!place) place = locate_first_writer(tie, users);
    if (!place) return;
    if (users.size() == 1) place->service = *users.begin();
    site_.volumes[tie.name] = {*place, nullptr};
  }

  // Until the first writer of a path has started, only its node says where the files will be.
  std::optional<VolumeNode> locate_first_writer(const Tie& tie,
                                                const std::set<std::string>& users) {
    std::optional<VolumeNode> place;
    for (const std::string& user : users) {
      for (const std::string& name : claimed_names(*group_.members.at(user).spec, tie)) {
        for (const store::Row<Task>& task : placed_[user]) {
          const data::DataRow row = data::at(view_, task->node, model::data_name(name));
          if (!place && row && !data::has_used_volumes(*task) && task->wanted() &&
              data::mounts_volume(view_, *task, row->name))
            add_data(view_, row, place);
        }
      }
    }
    return place;
  }

  // Requires: the service of `mount` is a member.
  bool is_folder(const model::ServiceMount& mount) const {
    const model::Mount* own = data::mount_in(*group_.members.at(mount.service).spec, mount);
    return own != nullptr && model::is_observed(*own);
  }

  // The data that `users` are to get under this name, while none of their slots has any. Several rows
  // mean that a person must choose.
  std::vector<data::DataRow> data_to_take_over(const std::string& volume,
                                               const std::set<std::string>& users,
                                               const Claims& claims) const {
    std::vector<data::DataRow> own, left, in_use, unused;
    for (const auto& claim : claims) {
      const data::DataRow row = data::of(view_, *claim);
      if (!row) continue;
      if (users.contains(claim->service)) {
        own.push_back(row);
      } else if (!row->is_removed() && row->state != model::Data::State::lost) {
        (data::is_current(view_, *claim) ? in_use : left).push_back(row);
      }
    }
    if (!own.empty()) return own;
    std::erase_if(left, [&](const auto& row) { return std::ranges::count(in_use, row) > 0; });
    const std::vector<data::DataRow> with_files = data::with_files(view_, volume);
    for (const data::DataRow& row : with_files) {
      // A task of the users may have been placed there, and have ended before it could start. A project's
      // folder without a claim is one that a promotion has left behind.
      const auto is_mounted = [&](const model::ServiceMount& one) {
        return data::is_still_mounted(view_, one) &&
               (with_files.size() > 1 || !users.contains(one.service) || is_folder(one));
      };
      if (std::ranges::none_of(row->mounts, is_mounted)) unused.push_back(row);
    }
    for (const data::DataRow& row : data::named(view_, volume)) {
      const auto has_slot = [](const store::Row<Task>& task) { return !task->slot.node; };
      if (row->state == model::Data::State::expected &&
          std::ranges::any_of(data::tasks_using(view_, *row), has_slot))
        in_use.push_back(row);
    }
    const auto is_ruled_out = [&](const data::DataRow& row) {
      const store::Row<model::Node> node = data::node_of(view_, *row);
      return !node || !group_.allows(*node);
    };
    // Those who run apart have their own data in each place, so any of those places will do, or a new one.
    std::erase_if(in_use, is_ruled_out);
    const auto is_open = [&](const data::DataRow& row) {
      return takes_tasks(*data::node_of(view_, *row));
    };
    std::ranges::stable_partition(in_use, is_open);
    if (left.empty() && !in_use.empty()) return {in_use.front()};
    std::vector<data::DataRow>& rows = left.empty() ? unused : left;
    if (!std::ranges::all_of(rows, is_ruled_out)) std::erase_if(rows, is_ruled_out);
    return rows;
  }

  // False for a project's folder that the task has found unwritten, or hasn't been let at yet, or
  // that a promotion has left behind with the task.
  bool may_have_written(const Task& task, const std::string& volume) const {
    const auto is_observed = [&](const model::Mount& mount) {
      return mount.source == volume && model::is_observed(mount);
    };
    const auto home = task.wanted() ? std::nullopt : volume_node_of(view_, task);
    if (task.desired == model::TaskState::ready ||
        (!task.wanted() && task.status.state < model::TaskState::ready) ||
        (home && home->node && home->node->id != task.node))
      return std::ranges::none_of(view_.spec_of(task)->task.container.mounts, is_observed);
    return !model::is_unwritten(task.status, volume);
  }

  std::optional<VolumeNode> locate_by_tasks(const std::string& volume,
                                            const std::set<std::string>& users) {
    std::optional<VolumeNode> place;
    for (const std::string& user : users) {
      for (const store::Row<Task>& task : placed_[user]) {
        // A task that is still waiting for the volume doesn't prove that the volume is on its node:
        // the volume may have been moved since the task was placed.
        if (!data::mounts_volume(view_, *task, volume) || may_await_volume(*task, volume) ||
            !may_have_written(*task, volume))
          continue;
        add_data(view_, data::at(view_, task->node, volume), place);
      }
    }
    return place;
  }

  // Moving a task to the best node never improves another node's rank, so a group can't oscillate.
  void choose_node(const std::vector<VolumeNode>& pins) {
    std::tuple<bool, bool, size_t, size_t, size_t> best;
    for (const auto& [id, part] : parts_) {
      const store::Row<model::Node> node = view_.node(id);
      const std::tuple rank(group_.allows(*node), takes_tasks(*node), part.slots_with_data.size(),
                            part.services.size(), part.tasks);
      if (site_.node && rank <= best) continue;
      best = rank;
      site_.node = node;
    }
    site_.is_settled = std::get<0>(best) || !pins.empty();
    if (pins.empty()) return;
    const auto there = std::ranges::find(pins, site_.node, &VolumeNode::node);
    site_.data = site_.node && there != pins.end() ? *there : pins.front();
    site_.node = site_.data->node;
    site_.other_data = site_.data->apart;
    for (const VolumeNode& pin : pins) {
      if (!site_.other_data && pin.node != site_.node) site_.other_data = pin.data;
    }
  }

  const store::View& view_;
  const PlacementGroup& group_;
  GroupSite site_;
  std::map<model::NodeId, Part> parts_;
  std::vector<VolumeNode> pins_;  // of single slots
  // By service: its tasks that have a node and haven't ended.
  std::map<std::string, std::vector<store::Row<Task>>> placed_;
};

std::vector<Demand> demands_of(const store::View& view, const PlacementGroup& group) {
  std::vector<Demand> demands;
  for (const auto& [name, member] : group.members) {
    Demand demand =
        demand_of(view, *member.spec, {member.service->id, member.service->spec_version});
    demand_named_volumes(view, demand);
    demands.push_back(std::move(demand));
  }
  return demands;
}

bool passes_all(const std::vector<Demand>& demands, const NodeLoad& load, Refusals& refused) {
  return std::ranges::all_of(demands,
                             [&](const Demand& demand) { return refused.passes(demand, {load}); });
}

// The sum of one resource's reservations over all replicas. A job counts as one replica.
int64_t total_reserved(const std::vector<Demand>& demands, int64_t model::Resources::*kind) {
  double total = 0;  // an integer could overflow
  for (const Demand& demand : demands) {
    const auto* mode = std::get_if<model::Replicated>(&demand.spec->mode);
    total +=
        static_cast<double>(demand.reserved.*kind) * static_cast<double>(mode ? mode->replicas : 1);
  }
  return static_cast<int64_t>(std::min(total, 1e18));
}

}  // namespace

std::optional<VolumeNode> GroupSite::pin_of(const store::View& view, const Task& task) const {
  std::optional<VolumeNode> pin;
  const auto add = [&](const VolumeNode& place) {
    const bool is_first = !pin;
    add_data(view, place.data, pin);
    if (is_first || place.service.empty()) pin->service = place.service;
    add_data(view, place.apart, pin);
  };
  // One that only reads a path doesn't leave its own data for it.
  std::vector<std::string> names = volumes_shared_by(view, task);
  for (const Tie& tie : model::ties_of(*view.spec_of(task))) {
    if (tie.kind == Tie::Kind::folder) names.push_back(tie.name);
  }
  for (const std::string& name : names) {
    if (const auto shared = volumes.find(name); shared != volumes.end()) add(shared->second.place);
  }
  const std::optional<VolumeNode> own = own_node_of(view, task);
  if (!own || own->policy != model::VolumePolicy::pin) return pin;
  if (!pin) return own;
  add(*own);
  return pin;
}

std::string GroupSite::why_apart(const store::View& view) const {
  if (other_data) {
    return fmt::format("volume {} is on {}, but volume {} is on {}; see `skep volume move`",
                       data->data->name, data->data->hostname, other_data->name,
                       other_data->hostname);
  }
  for (const store::Row<Task>& task : tasks) {
    if (!node || task->node == node->id || (!gathers && !takes_tasks(*node))) continue;
    if (!gathers) {
      return fmt::format(
          "{} runs on {}, and sees the files on {} only after `skep service restart`",
          task->service_name, view.node(task->node)->description.hostname,
          node->description.hostname);
    }
    return fmt::format("{} is still on {}, and moves to {} when it can run there",
                       task->service_name, view.node(task->node)->description.hostname,
                       node->description.hostname);
  }
  return {};
}

GroupSite site_of(const store::View& view, const PlacementGroup& group) {
  return SiteSurvey(view, group).run();
}

bool must_return_to_folder(const store::View& view, const Task& task) {
  if (task.status.unwritten_folders.empty() || task.desired != model::TaskState::running ||
      task.ended())
    return false;
  const store::Row<model::Service> service = view.service(task.service);
  if (!service || service->job) return false;
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  const GroupSite site = site_of(view, group_of(view, *spec));
  const std::optional<VolumeNode> pin = site.pin_of(view, task);
  return pin && !pin->apart && !site.other_data && pin->node && pin->node->id != task.node &&
         model::is_unwritten(task.status, pin->data->name) && takes_tasks(*pin->node) &&
         model::satisfies_constraints(*pin->node, spec->task);
}

bool suits_group(const store::View& view, const PlacementGroup& group,
                 const store::Row<model::Node>& node) {
  Refusals ignored;
  return passes_all(demands_of(view, group), {.node = node}, ignored);
}

// Normally avoids the nodes that lack the free resources for all members of the group.
// If that would rule out every node, free resources are ignored instead: a node may look full only
// because it still runs older tasks of these same services.
Result<std::set<model::NodeId>> nodes_to_avoid(const store::View& view, const PlacementGroup& group,
                                               const NodeLoads& loads, Demand own,
                                               Refusals& refused) {
  const std::vector<Demand> demands = demands_of(view, group);
  for (const auto kind : {&model::Resources::nano_cpus, &model::Resources::memory_bytes})
    own.reserved.*kind = std::max(own.reserved.*kind, total_reserved(demands, kind));
  std::set<model::NodeId> unsuitable, full;
  Refusals ignored;
  for (const auto& [id, load] : loads.all()) {
    if (!passes_all(demands, {.node = load.node}, refused)) unsuitable.insert(id);
    if (!passes_all(demands, load, ignored) || !ignored.passes(own, {load})) full.insert(id);
  }
  if (full.size() < loads.all().size()) return full;
  if (unsuitable.size() < loads.all().size() || demands.size() == 1) return unsuitable;
  return fail(ErrorKind::busy, refused.explain() + " for the placement group of " + group.names());
}

std::string drain_warning(const store::View& view, const model::Node& node) {
  std::set<std::string> present, pinned, held;
  view.each_task_of_node(node.id, [&](const store::Row<Task>& task) {
    if (task->ended() || task->desired == model::TaskState::remove ||
        model::moves_with_its_data(view, *task))
      return;
    const auto is_only_here = [&](const auto& path) { return path.second == std::set{node.id}; };
    if (present.insert(task->service_name).second &&
        std::ranges::any_of(data::nodes_for_binds(view, *view.spec_of(*task)), is_only_here) &&
        view.service(task->service))
      pinned.insert(task->service_name);
    const std::optional<VolumeNode> own = volume_node_of(view, *task);
    if (own && own->policy == model::VolumePolicy::pin && own->data->node == node.id)
      pinned.insert(task->service_name);
  });
  for (const std::string& name : pinned) {
    if (!held.insert(name).second) continue;
    const PlacementGroup group = group_of(view, *view.spec_of(*view.service_by_name(name)));
    for (const auto& entry : group.members) {
      if (present.contains(entry.first)) held.insert(entry.first);
    }
  }
  if (held.empty()) return {};
  return "the tasks of " + model::join({held.begin(), held.end()}, ", ") + " stop until " +
         node.description.hostname +
         " is active again, because their local volumes are there (see skep volume move)";
}

}  // namespace skep::scheduler
