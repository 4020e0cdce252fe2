// The planner module for volume leases, and the requests that take and end one. Leases are few and
// short, so every query walks all of them.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/volumes/leases.hpp"

#include <utility>

#include "core/base/printable.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/planner/module.hpp"
#include "core/requests/volume_requests.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/scheduler/filters.hpp"
#include "core/scheduler/groups.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::VolumeClaim;
using model::VolumeLease;

constexpr size_t kPurposeBytesMax = 600;  // enough for the names of a volume and a node

// The tasks that mount one of the leased volumes and haven't ended, including those being stopped.
std::vector<store::Row<Task>> tasks_under_lease(const store::View& view, const VolumeLease& lease) {
  std::vector<store::Row<Task>> tasks;
  const auto add = [&](const store::Row<Task>& task) {
    const auto is_mounted = [&](const std::string& name) {
      return store::mounts_volume(view, *task, name);
    };
    if (task && !task->ended() && std::ranges::any_of(lease.volumes, is_mounted))
      tasks.push_back(task);
  };
  if (!lease.cluster_volume) view.each_task_of_node(lease.node, add);
  if (const store::Row<model::ClusterVolume> volume = view.get(lease.cluster_volume)) {
    for (const model::VolumeAttachment& one : volume->attachments) {
      for (const model::VolumeUser& user : one.users) add(view.task(user.id));
    }
  }
  return tasks;
}

// Chooses the node that will mount a cluster volume for `lease`, as for a backup or a restore.
// Prefers a node where the volume is already attached. The second choice is a manager, because the
// copied data then needs one network hop less.
Status place_lease(const store::View& view, VolumeLease& lease) {
  const auto volume =
      lease.volumes.size() == 1 ? store::volume_named(view, lease.volumes[0]) : nullptr;
  if (!volume || volume->state == model::StorageState::removing)
    return fail(ErrorKind::not_found,
                "no such cluster volume: " + lease.volumes[0] + "; see `skep volume ls --cluster`");
  lease.cluster_volume = volume->id;
  int best = 0;
  view.each_node([&](const store::Row<model::Node>& node) {
    const model::VolumeAttachment* one = attachment_of(*volume, node->id);
    const int rank = one ? (one->is_revoked() ? 0 : 3 + one->has_access()) : node->manager ? 2 : 1;
    if (rank <= best || !node->is_ready() || !model::can_use_driver(*node, volume->spec.driver) ||
        !model::is_in_topology(*node, *volume)) {
      return;
    }
    best = rank;
    lease.node = node->id;
  });
  if (lease.node) return {};
  return fail(ErrorKind::unavailable, "no node with the driver " + volume->spec.driver +
                                          " is ready; see `skep node ls` and `skep plugin ls`");
}

Status check_new_lease(const store::View& view, const VolumeLease& lease) {
  Status free;
  view.each<VolumeLease>([&](const store::Row<VolumeLease>& other) {
    if (other->lasting) return;
    const auto both = std::ranges::find_first_of(lease.volumes, other->volumes);
    if (both != lease.volumes.end() && (other->node == lease.node || lease.cluster_volume))
      free = fail(ErrorKind::conflict, "volume " + *both + " is leased for " + other->purpose);
  });
  if (!lease.writes || lease.stops_users) return free;
  for (const store::Row<Task>& task : tasks_under_lease(view, lease)) {
    if (task->wanted()) {
      return fail(ErrorKind::conflict,
                  "volume " + lease.volumes[0] + " is in use by service " + task->service_name);
    }
  }
  return free;
}

model::VolumeLeaseId add_lasting_lease(store::Draft& draft, VolumeLease lease,
                                       model::IdSource& ids) {
  const store::Row<VolumeLease> same = draft.first<VolumeLease>([&](const VolumeLease& other) {
    return other.lasting && other.purpose == lease.purpose && other.volumes == lease.volumes;
  });
  if (same) return same->id;
  lease.id = {ids.next()};
  draft.put(lease);
  return lease.id;
}

tl::unexpected<Error> lease_has_expired() {
  return fail(ErrorKind::not_found, "the lease on the volume has expired; run the command again");
}

// Returns the VolumeClaims that record a local volume as being on node `id`. A machine gets a new
// node id when it rejoins the cluster, so records with its old id are matched by host name.
std::vector<store::Row<VolumeClaim>> claims_on(const store::View& view, model::NodeId id) {
  const store::Row<model::Node> node = view.node(id);
  std::vector<store::Row<VolumeClaim>> claims;
  view.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
    const store::Row<model::Node> own = view.node(claim->node);
    const bool has_same_hostname =
        node && claim->hostname == node->description.hostname && (!own || own->has_left());
    if (claim->node == id || has_same_hostname) claims.push_back(claim);
  });
  // A removed node with the same host name may have had a volume of the same name. If a replica
  // claims that name on this node, the removed node's claims are about other data.
  std::set<std::string> own;
  for (const store::Row<VolumeClaim>& claim : claims) {
    if (claim->node == id) own.insert(claim->volume);
  }
  std::erase_if(claims, [&](const store::Row<VolumeClaim>& claim) {
    return claim->node != id && own.contains(claim->volume) &&
           scheduler::node_of(view, *claim) != node;
  });
  return claims;
}

// Returns the local volumes that `claim.slot` mounts now, or none if it no longer mounts
// `claim.volume`. If the service was removed, returns all of that slot's volumes in `claims`.
std::vector<std::string> companions_of(const store::View& view, const VolumeClaim& claim,
                                       const std::vector<store::Row<VolumeClaim>>& claims) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  std::vector<std::string> mounted;
  if (service) {
    mounted = store::slot_volumes(view, orchestrator::make_task(*service, claim.slot, {}, {}));
    if (std::ranges::count(mounted, claim.volume) == 0) return {};
  }
  std::vector<std::string> names;
  for (const store::Row<VolumeClaim>& other : claims) {
    if (other->id.bits.high == claim.id.bits.high &&
        (!service || std::ranges::count(mounted, other->volume) > 0)) {
      names.push_back(other->volume);
    }
  }
  return names;
}

Status check_may_leave_bind(const model::ServiceSpec& spec, const std::string& path) {
  if (model::volume_policy(spec) == model::VolumePolicy::move) return {};
  return fail(ErrorKind::conflict, "service " + spec.name + " also has data in " + path +
                                       ", which a move leaves behind: copy that yourself, and add "
                                       "the service label skep.volumes=move");
}

// Returns the placement group that uses the copy of volume `name` that `claims` describe. The group
// is empty if there is none, or if it also has a copy elsewhere: that move only settles which counts.
scheduler::PlacementGroup group_using(const store::View& view, const std::string& name,
                                      const std::vector<store::Row<VolumeClaim>>& claims) {
  auto users = view.tagged<model::Service>(store::tie_tag({model::Tie::Kind::volume, name}));
  users.resize(std::min<size_t>(users.size(), 1));  // all that share it are in one group
  for (const store::Row<VolumeClaim>& claim : claims) {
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
    if (!place.apart && std::ranges::count(claims, place.claim->node, &VolumeClaim::node) > 0)
      return group;
  }
  return {};
}

// A placement group moves as a whole, so this adds its other volumes to `names`, which has the one
// that the user asked for. `claims` records which volumes are on the source node. Fails if a member
// can't run on `target`, even one that has no volume or has never run.
Status add_volumes_of_group(const store::View& view,
                            const std::vector<store::Row<VolumeClaim>>& claims,
                            const store::Row<model::Node>& target,
                            std::vector<std::string>& names) {
  const scheduler::PlacementGroup group = group_using(view, names.front(), claims);
  for (const store::Row<VolumeClaim>& claim : claims) {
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

// A node that has taken a lost node's host name stands in for it: that node's replicas start there as
// soon as their volumes appear. Fails if they would take a volume of `moving` for their own.
Status check_not_awaited(const store::View& view,
                         const std::vector<store::Row<VolumeClaim>>& moving,
                         const model::Node& target) {
  for (const store::Row<VolumeClaim>& claim : claims_on(view, target.id)) {
    const bool is_given_up = !view.service_by_name(claim->service) &&
                             !view.get(model::record_id(claim->node, claim->volume));
    if (claim->node == target.id || is_given_up ||
        std::ranges::count(moving, claim->id, &VolumeClaim::id) > 0 ||
        std::ranges::count(moving, claim->volume, &VolumeClaim::volume) == 0)
      continue;
    return fail(ErrorKind::conflict, claim->service + "." + std::to_string(claim->slot) +
                                         " expects its own volume " + claim->volume + " on " +
                                         claim->hostname + "; choose another node");
  }
  return {};
}

class VolumeLeases final : public Module {
 public:
  explicit VolumeLeases(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "volume leases"; }
  std::optional<model::WallTime> next_deadline() const override { return first_end_; }

  // When a node changes, recheck the leases that reserve volumes for backups, restores and moves. A
  // node that comes back up may still have a task that uses a reserved volume.
  void on_node(const store::View&, const Change<model::Node>&) override { due_ = true; }

  void on_volume_lease(const store::View&, const Change<model::VolumeLease>&) override {
    due_ = true;
  }

  void decide(store::Draft& draft, model::WallTime now, Batch&) override {
    if (!std::exchange(due_, false) && (!first_end_ || now < *first_end_)) return;
    first_end_.reset();
    std::vector<store::Row<VolumeLease>> leases;
    draft.each<VolumeLease>([&](const store::Row<VolumeLease>& lease) { leases.push_back(lease); });
    for (const store::Row<VolumeLease>& lease : leases) {
      if (lease->lasting) continue;
      if (lease->expires_at <= now) {
        draft.erase(lease->id);
        continue;
      }
      first_end_ = std::min(first_end_.value_or(lease->expires_at), lease->expires_at);
      if (lease->excludes_tasks()) displace_users(draft, *lease, ids_, now);
    }
  }

 private:
  model::IdSource& ids_;
  bool due_ = true;
  std::optional<model::WallTime> first_end_;
};

}  // namespace

std::unique_ptr<Module> make_volume_leases(model::IdSource& ids) {
  return std::make_unique<VolumeLeases>(ids);
}

Result<model::VolumeLeaseId> lease_volumes(store::Draft& draft, VolumeLease lease,
                                           model::IdSource& ids, model::WallTime now) {
  if (lease.id) {
    const store::Row<VolumeLease> known = draft.get(lease.id);
    if (!known) return lease_has_expired();
    lease = *known;
  } else {
    if (lease.volumes.empty() || (!lease.lasting && lease.volumes.size() > model::kMountsMax))
      return fail(ErrorKind::invalid, "a lease names 1 to 256 volumes");
    for (const std::string& name : lease.volumes) SKEP_TRY(model::validate_data_name(name));
    lease.purpose = model::printable(lease.purpose.substr(0, kPurposeBytesMax));
    if (lease.lasting) return add_lasting_lease(draft, std::move(lease), ids);
    if (!lease.node) SKEP_TRY(place_lease(draft, lease));
    SKEP_TRY(check_new_lease(draft, lease));
    lease.id = {ids.next()};
    if (const auto row = draft.get(lease.cluster_volume)) {
      model::ClusterVolume volume = *row;
      const auto use = lease.excludes_tasks() ? model::VolumeUse::owns : model::VolumeUse::observes;
      model::add_user(volume, *draft.node(lease.node), {{lease.id.bits}, use});
      draft.put(std::move(volume));
    }
  }
  lease.expires_at = now + kVolumeLeaseDuration;
  draft.put(lease);
  return lease.id;
}

Status end_volume_lease(store::Draft& draft, model::VolumeLeaseId id, model::NodeId moved_to) {
  const store::Row<VolumeLease> lease = draft.get(id);
  if (!lease) return lease_has_expired();
  const store::Row<model::Node> node = draft.node(moved_to);
  if (moved_to && !node) return fail(ErrorKind::not_found, "node " + moved_to.str() + " not found");
  draft.erase(id);
  if (!node) return {};
  SKEP_TRY(check_no_copies(draft, lease->volumes, *node));
  hand_over_volumes(draft, *lease, *node);
  return {};
}

Status check_no_copies(const store::View& view, const std::vector<std::string>& names,
                       const model::Node& node) {
  for (const std::string& name : names) {
    if (store::nodes_with_copy(view, name).contains(node.id))
      return fail(ErrorKind::conflict, node.shown_name() + " has a standby copy of volume " + name +
                                           "; see `skep standby ls`, or choose another node");
  }
  return {};
}

void hand_over_volumes(store::Draft& draft, const VolumeLease& lease, const model::Node& to) {
  for (const store::Row<VolumeClaim>& before : claims_on(draft, lease.node)) {
    if (std::ranges::count(lease.volumes, before->volume) == 0) continue;
    VolumeClaim claim = *before;
    claim.node = to.id;
    claim.former_hostname = std::exchange(claim.hostname, to.description.hostname);
    claim.moved_task = {};
    draft.put(std::move(claim));
  }
  for (const std::string& name : lease.volumes) {
    const store::Row<model::VolumeRecord> before = draft.get(model::record_id(lease.node, name));
    if (!before) continue;
    model::VolumeRecord record = *before;
    record.id = model::record_id(to.id, name);
    record.node = to.id;
    record.hostname = to.description.hostname;
    record.state = model::VolumeRecord::State::confirmed;
    draft.erase(before->id);
    draft.put(std::move(record));
  }
}

void displace_users(store::Draft& draft, const VolumeLease& lease, model::IdSource& ids,
                    model::WallTime now) {
  for (const store::Row<Task>& seen : tasks_under_lease(draft, lease)) {
    if (const store::Row<Task> task = store::live_task(draft, {seen->id}))
      orchestrator::restart(draft, *task, orchestrator::RestartCause::displaced, now, ids);
  }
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

std::string lease_wait_reason(const store::View& view, const VolumeLease& lease) {
  if (!lease.cluster_volume) {
    const std::vector<store::Row<Task>> tasks = tasks_under_lease(view, lease);
    if (!lease.excludes_tasks() || tasks.empty()) return {};
    return "waiting for " + model::task_name(*tasks.front()) + " to stop";
  }
  const store::Row<model::ClusterVolume> volume = view.get(lease.cluster_volume);
  if (!volume) return "the volume was removed";
  const Status granted = model::check_grant(*volume, lease.node, {lease.id.bits});
  if (granted) return {};
  return granted.error().message.empty() ? "attaching the volume" : granted.error().message;
}

Result<std::vector<std::string>> volumes_to_move(const store::View& view, const std::string& name,
                                                 model::NodeId from, model::NodeId to) {
  const store::Row<model::Node> target = view.node(to);
  if (!target) return fail(ErrorKind::not_found, "node " + to.str() + " not found");
  std::vector<store::Row<VolumeClaim>> claims = claims_on(view, from);
  std::vector<std::string> names = {name};
  SKEP_TRY(add_volumes_of_group(view, claims, target, names));
  for (size_t next = 0; next < names.size(); ++next) {
    for (const store::Row<VolumeClaim>& claim : claims) {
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
  for (const store::Row<Task>& task : tasks_under_lease(view, {.volumes = names, .node = from})) {
    const std::vector<std::string> follows = store::slot_volumes(view, *task);
    if (!task->wanted() || std::ranges::find_first_of(follows, names) != follows.end()) continue;
    return fail(ErrorKind::conflict, "service " + task->service_name +
                                         " has a volume of its own on each node, which can't move");
  }
  std::erase_if(claims,
                [&](const auto& claim) { return std::ranges::count(names, claim->volume) == 0; });
  SKEP_TRY(check_not_awaited(view, claims, *target));
  return names;
}

}  // namespace skep::planner
