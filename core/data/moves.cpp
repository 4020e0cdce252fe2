// Follows the claims from a volume to its replicas, and from those to their other volumes.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/moves.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/data/adopt.hpp"
#include "core/data/holds.hpp"
#include "core/data/owners.hpp"
#include "core/rules/modes.hpp"
#include "core/scheduler/groups.hpp"

namespace skep::data {
namespace {

using model::Task;
using model::VolumeClaim;
using Claims = std::vector<ClaimRow>;

// Returns the local volumes that `claim.slot` mounts now, or none if it no longer mounts
// `claim.volume`. If the service was removed, returns all of that slot's volumes in `claims`.
std::vector<std::string> companions_of(const store::View& view, const VolumeClaim& claim,
                                       const Claims& claims) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  std::vector<std::string> mounted;
  if (service) {
    mounted = slot_volumes(view, orchestrator::make_task(*service, claim.slot, {}, {}));
    if (std::ranges::count(mounted, claim.volume) == 0) return {};
  }
  std::vector<std::string> names;
  for (const ClaimRow& other : claims) {
    if (other->id.bits.high == claim.id.bits.high &&
        (!service || std::ranges::count(mounted, other->volume) > 0)) {
      names.push_back(other->volume);
    }
  }
  return names;
}

// An unwritten project folder has no claims. Its replicas must come along all the same, or they would be left
// with a spare that they can't mount. So this adds the claims that they would have.
void add_unwritten_claims(const store::View& view, const model::Data& row, Claims& claims) {
  if (!row.unwritten) return;
  const auto add = [&](const std::string& service, uint64_t slot) {
    const model::VolumeClaimId id =
        model::claim_id({.service_name = service, .slot = slot}, row.name);
    if (slot > 0 && !view.get(id))
      claims.push_back(
          std::make_shared<VolumeClaim>(VolumeClaim{id, {}, service, slot, row.name, row.id}));
  };
  for (const model::ServiceMount& mount : row.mounts) {
    if (is_still_mounted(view, mount)) add(mount.service, mount.slot);
  }
  for (const store::Row<Task>& task : tasks_using(view, row))
    add(task->service_name, task->slot.number);
}

Status check_may_leave_bind(const model::ServiceSpec& spec, const std::string& path) {
  if (model::volume_policy(spec) == model::VolumePolicy::move) return {};
  return fail(ErrorKind::conflict, "service " + spec.name + " also has data in " + path +
                                       ", which a move leaves behind: copy that yourself, and add "
                                       "the service label skep.volumes=move");
}

// Returns the placement group that must move with volume `name`, or an empty one. `claims` are those of the
// source node. A group that has the volume on two nodes stays, because that move only chooses between them.
scheduler::PlacementGroup group_using(const store::View& view, const std::string& name,
                                      const Claims& claims) {
  auto users = view.tagged<model::Service>(store::tie_tag({model::Tie::Kind::volume, name}));
  users.resize(std::min<size_t>(users.size(), 1));  // all that share it are in one group
  for (const ClaimRow& claim : claims) {
    const auto service = claim->volume == name ? view.service_by_name(claim->service) : nullptr;
    if (service && std::ranges::count(users, service) == 0 &&
        !companions_of(view, *claim, claims).empty())
      users.push_back(service);
  }
  for (const store::Row<model::Service>& user : users) {
    scheduler::PlacementGroup group = scheduler::group_of(view, *view.spec_of(*user));
    if (group.members.empty()) continue;
    const scheduler::GroupSite site = scheduler::site_of(view, group);
    const auto shared = site.volumes.find(name);
    if (shared == site.volumes.end()) return group;
    const scheduler::VolumeNode& place = shared->second.place;
    if (!place.apart && std::ranges::count(claims, place.data->id, &VolumeClaim::data) > 0)
      return group;
  }
  return {};
}

// A placement group moves as a whole, so this adds its other volumes to `names`, which has the one
// that the user asked for. `claims` records which volumes are on the source node. Fails if a member
// can't run on `target`, even one that has no volume or has never run.
Status add_volumes_of_group(const store::View& view, const Claims& claims,
                            const store::Row<model::Node>& target,
                            std::vector<std::string>& names) {
  const scheduler::PlacementGroup group = group_using(view, names.front(), claims);
  for (const ClaimRow& claim : claims) {
    if (std::ranges::count(names, claim->volume) > 0) continue;
    const auto owner = group.members.find(claim->service);
    const bool is_mounted =
        owner != group.members.end() && !companions_of(view, *claim, claims).empty();
    if (is_mounted && model::names_a_bind(claim->volume)) {
      SKEP_TRY(check_may_leave_bind(*owner->second.spec, claim->volume));
    } else if (is_mounted || group.ties.contains({model::Tie::Kind::volume, claim->volume})) {
      names.push_back(claim->volume);
    }
  }
  for (const auto& entry : group.members) {
    const model::Service& service = *entry.second.service;
    bool is_there = false;  // if so, check_can_run() would count its own tasks against it
    view.each_task_of_service(service.id, [&](const store::Row<Task>& task) {
      is_there |= task->node == target->id && !task->ended();
    });
    if (!is_there) SKEP_TRY(check_can_run(view, service, target));
  }
  return {};
}

// The replicas of a lost node start on its heir as soon as their volumes appear there. Fails if they would
// take the volume `name` of `from` for their own.
Status check_not_awaited(const store::View& view, const std::string& name, model::NodeId from,
                         const model::Node& target) {
  for (const DataRow& row : inherited_by(view, target.id, name)) {
    for (const ClaimRow& claim : claims_on(view, row->id)) {
      if (row->node == from || (row->is_removed() && !view.service_by_name(claim->service)))
        continue;
      return fail(ErrorKind::conflict,
                  fmt::format("{}.{} expects its own volume {} on {}; choose another node",
                              claim->service, claim->slot, name, row->hostname));
    }
  }
  return {};
}

}  // namespace

Result<std::vector<std::string>> volumes_to_move(const store::View& view, const std::string& name,
                                                 model::NodeId from, model::NodeId to) {
  const store::Row<model::Node> target = view.node(to);
  if (!target) return fail(ErrorKind::not_found, "node " + to.str() + " not found");
  Claims claims;
  for (const DataRow& row : sought_on(view, from))
    std::ranges::copy(claims_on(view, row->id), std::back_inserter(claims));
  // Another unwritten folder may stay behind, unless a copy on the target would keep its replica from there.
  for (const DataRow& row : on(view, from)) {
    if (row->name == name || copies_in_the_way(view, row->name).contains(to))
      add_unwritten_claims(view, *row, claims);
  }
  std::vector<std::string> names = {name};
  SKEP_TRY(add_volumes_of_group(view, claims, target, names));
  for (size_t next = 0; next < names.size(); ++next) {
    for (const ClaimRow& claim : claims) {
      if (claim->volume != names[next]) continue;
      const std::vector<std::string> companions = companions_of(view, *claim, claims);
      const store::Row<model::Service> service = view.service_by_name(claim->service);
      if (service && !companions.empty()) SKEP_TRY(check_can_run(view, *service, target));
      for (const std::string& other : companions) {
        if (model::names_a_bind(other)) {
          if (service) SKEP_TRY(check_may_leave_bind(*view.spec_of(*service), other));
        } else if (std::ranges::count(names, other) == 0) {
          names.push_back(other);
        }
      }
    }
  }
  const model::Operation move{.volumes = names, .node = from};
  SKEP_TRY(check_no_one_off(view, move));
  for (const store::Row<Task>& task : tasks_under(view, move)) {
    const std::vector<std::string> follows = slot_volumes(view, *task);
    if (!task->wanted() || std::ranges::find_first_of(follows, names) != follows.end()) continue;
    return fail(ErrorKind::conflict, "service " + task->service_name +
                                         " has a volume of its own on each node, which can't move");
  }
  for (const std::string& one : names) SKEP_TRY(check_not_awaited(view, one, from, *target));
  return names;
}

std::vector<DataRow> sought_on(const store::View& view, model::NodeId node) {
  std::vector<DataRow> rows = view.tagged<model::Data>(store::data_node_tag(node));
  std::erase_if(rows, [&](const DataRow& row) {
    if (row->node == node) return false;
    // What a service has made on an heir doesn't stand for the lost data.
    const DataRow own = at(view, node, row->name);
    return row->heir != node || (own && !own->mounts.empty());
  });
  std::ranges::stable_sort(rows, {}, [&](const DataRow& row) {
    return std::tuple(row->node != node, row->is_removed(), row->name);
  });
  return rows;
}

Status check_can_run(const store::View& view, const model::Service& service,
                     const store::Row<model::Node>& node) {
  scheduler::NodeLoad load;
  load.node = node;
  size_t copies = 0;
  view.each_task_of_node(node->id, [&](const store::Row<Task>& task) {
    load.add(view, *task);
    copies += task->service == service.id && !task->ended();
  });
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  scheduler::Refusals refused;
  if (refused.passes(scheduler::demand_of(view, *spec, {service.id, service.spec_version}),
                     {load, copies})) {
    return {};
  }
  return fail(ErrorKind::conflict, "service " + service.name + " can't run on " +
                                       node->description.hostname + ": " + refused.reasons());
}

Status check_no_one_off(const store::View& view, const model::Operation& operation) {
  // The command may yet write to a folder that it has in common with their tasks.
  model::Operation whole = operation;
  for (const store::Row<Task>& task : tasks_under(view, operation))
    std::ranges::copy(task->status.unwritten_folders, std::back_inserter(whole.volumes));
  for (const store::Row<Task>& task : tasks_under(view, whole)) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*task);
    const bool is_attended = spec->labels.contains(std::string(model::kAttendedLabel));
    if (task->wanted() && (is_attended || model::is_job(spec->mode)))
      return fail(ErrorKind::conflict, (is_attended ? "the one-off command " : "the job ") +
                                           task->service_name +
                                           " uses its data; try again when that has ended");
  }
  return {};
}

}  // namespace skep::data
