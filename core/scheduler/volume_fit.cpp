// Chooses a task's cluster volumes. Each of its mounts narrows down the nodes on which it can run.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/volume_fit.hpp"

#include <fmt/core.h>

#include <tuple>

#include "core/base/text.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

using model::ClusterVolume;
using model::Task;
using model::VolumeAttachment;
using model::VolumeUse;

constexpr size_t kOwnersMax = 256;  // of a shared volume; the oldest is forgotten
// The most tasks that may use one volume. They are all listed in the volume's row in the store, and
// that row must fit into one raft entry.
constexpr size_t kVolumeUsersMax = 2000;

tl::unexpected<Error> wait_because(const std::string& volume, const std::string& why) {
  return fail(ErrorKind::busy, "volume " + volume + " " + why);
}

VolumeUse use_of(const model::Mount& mount) {
  return mount.read_only ? VolumeUse::reads : VolumeUse::writes;
}

bool in_one_slot(const Task& one, const Task& other) {
  return one.service == other.service && one.slot == other.slot;
}

size_t count_users(const ClusterVolume& volume) {
  size_t users = 0;
  for (const VolumeAttachment& there : volume.attachments) users += there.users.size();
  return users;
}

Status check_usable(const ClusterVolume& volume, VolumeUse use) {
  const model::ClusterVolumeSpec& spec = volume.spec;
  if (volume.state == model::StorageState::creating && volume.failure.given_up) {
    return wait_because(spec.name, "can't be created: " + volume.failure.error +
                                       "; to try again: docker volume rm " + spec.name);
  }
  if (volume.state == model::StorageState::removing)
    return wait_because(spec.name, "is being removed");
  if (spec.availability != model::NodeAvailability::active) {
    const bool paused = spec.availability == model::NodeAvailability::pause;
    return wait_because(spec.name, paused ? "is paused" : "is drained");
  }
  if (spec.sharing == model::VolumeSharing::readonly && use == VolumeUse::writes)
    return wait_because(spec.name, "is read-only, but this mount isn't");
  return {};
}

// Makes the task wait if the volume has kVolumeUsersMax users already. A task whose slot has used
// the volume is exempt; otherwise an update couldn't replace tasks while the volume is at the
// limit.
Status check_user_limit(const store::View& view, const Task& task, const ClusterVolume& volume) {
  bool allowed = count_users(volume) < kVolumeUsersMax;
  view.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& other) {
    allowed |= std::ranges::count(other->volumes, volume.id, &model::TaskVolume::id) > 0;
  });
  if (allowed) return {};
  return wait_because(volume.spec.name,
                      fmt::format("has reached its limit of {} tasks", kVolumeUsersMax));
}

// Narrows `fit`, the nodes on which `task` may be placed, given `there`, an existing attachment of
// the volume. For example, a single-node volume that is in use there ties the task to that node.
// Fails with the reason if the task must wait for the volume.
Status narrow(const store::View& view, const Task& task, VolumeUse use, const ClusterVolume& volume,
              const VolumeAttachment& there, VolumeFit& fit) {
  const model::ClusterVolumeSpec& spec = volume.spec;
  if (there.is_revoked()) fit.barred.insert(there.node);
  bool must_end = spec.is_for_one_node();
  for (const model::VolumeUser& user : there.users) {
    const bool conflicts = model::uses_conflict(spec.sharing, use, user.use);
    must_end |= conflicts;
    const auto lease = user.is_lease() ? view.get(model::OperationId{user.id.bits}) : nullptr;
    if (lease && conflicts) return wait_because(spec.name, "is leased for " + lease->purpose);
    if (!conflicts && !spec.is_for_one_node()) continue;
    const store::Row<Task> other = store::live_task(view, user);
    if (!other || in_one_slot(task, *other)) continue;
    const std::string in_use =
        "is in use by " + other->service_name + "." + other->slot.str() + " on " + there.hostname;
    if (conflicts) {
      const std::string sharing(model::kVolumeSharings[static_cast<size_t>(spec.sharing)]);
      return wait_because(spec.name, in_use + ", and its sharing is " + sharing);
    }
    if (is_due_to_leave(view, *other)) continue;
    const auto tied = wait_because(spec.name, in_use + ", and is for one node at a time");
    if (fit.only && fit.only != there.node) return tied;
    fit.only = there.node;
    fit.why_only = tied.value().message;
  }
  const bool needs_its_node = there.state >= model::AttachmentState::staging &&
                              there.state <= model::AttachmentState::releasing;
  if (!must_end || !needs_its_node) return {};
  fit.preferred = there.node;
  // If the node that has the volume is down, and the driver can't block that node's access to the
  // storage (fence it), leave the new task unplaced. The old task can then resume when its node
  // comes back.
  if (there.driver.fence != model::VolumeFence::none || !store::is_silent(view, there.node))
    return {};
  return wait_because(spec.name, "may still be in use on " + there.hostname +
                                     ", which is down, and its driver can't fence; " +
                                     model::release_advice(volume, there));
}

Result<VolumeFit> with_volume(const store::View& view, const Task& task, uint32_t mount,
                              const ClusterVolume& volume, VolumeFit fit) {
  const VolumeUse use = use_of(view.spec_of(task)->task.container.mounts[mount]);
  SKEP_TRY(check_usable(volume, use));
  SKEP_TRY(check_user_limit(view, task, volume));
  for (const VolumeAttachment& there : volume.attachments)
    SKEP_TRY(narrow(view, task, use, volume, there, fit));
  fit.volumes.push_back({volume.id, volume.spec.name, mount});
  fit.users += count_users(volume);
  fit.drivers.insert(volume.spec.driver);
  if (!volume.accessible.empty()) fit.zoned.push_back(view.get(volume.id));
  return fit;
}

// Returns "SERVICE.SLOT:TARGET", the text by which ClusterVolume::owners records that a replica's
// mount uses the volume. A long mount target is truncated, because the whole list of owners must
// fit into one raft entry.
std::string owner_text(const store::View& view, const Task& task, uint32_t mount) {
  constexpr size_t kTargetBytesMax = 256;
  std::string target = view.spec_of(task)->task.container.mounts[mount].target;
  if (target.size() > kTargetBytesMax)
    target = fmt::format("{}#{}", target.substr(0, kTargetBytesMax), mount);
  return task.service_name + "." + task.slot.str() + ":" + target;
}

// A mount with the source "group:NAME" gets one volume of that group, which is recorded in
// `volume.owners` as "SERVICE.SLOT:TARGET". Returns whether any recorded slot still needs this
// volume: one of the slot's tasks has the mount and hasn't been told to stop.
bool has_live_owner(const store::View& view, const ClusterVolume& volume) {
  bool found = false;
  for (const std::string& owner : volume.owners) {
    const std::string name = owner.substr(0, owner.find(':'));
    const auto service = view.service_by_name(name.substr(0, name.rfind('.')));
    if (!service) continue;
    const std::string text = name.substr(name.rfind('.') + 1);
    model::Slot slot = model::NodeId::parse(text).value_or(model::NodeId());
    if (!slot.node) slot.number = model::parse_number<decltype(slot.number)>(text).value_or(0);
    view.each_task_of_slot(service->id, slot, [&](const store::Row<Task>& task) {
      const std::vector<model::Mount>& mounts = view.spec_of(*task)->task.container.mounts;
      for (uint32_t mount = 0; task->wanted() && mount < mounts.size(); ++mount) {
        found |= mounts[mount].source.starts_with(model::kVolumeGroupPrefix) &&
                 owner_text(view, *task, mount) == owner;
      }
    });
  }
  return found;
}

// Records that a slot's mount (`owner`) uses this volume. Removes `owner` from the other volumes of
// the volume group, so that the slot never goes back to older data.
void set_owner(store::Draft& draft, ClusterVolume& volume, const std::string& owner) {
  if (std::ranges::count(volume.owners, owner) > 0) return;
  std::vector<ClusterVolume> former;
  draft.each<ClusterVolume>([&](const store::Row<ClusterVolume>& other) {
    if (other->spec.group == volume.spec.group && std::ranges::count(other->owners, owner) > 0)
      std::erase(former.emplace_back(*other).owners, owner);
  });
  for (ClusterVolume& other : former) draft.put(std::move(other));
  const size_t kept = volume.spec.sharing == model::VolumeSharing::none ? 1 : kOwnersMax;
  if (volume.owners.size() >= kept) volume.owners.erase(volume.owners.begin());
  volume.owners.push_back(owner);
}

// Picks a volume from `group` for the task. If its slot has used one before, the task gets that
// volume or waits for it, unless the volume is drained. Otherwise it prefers the volume with the
// fewest users and, among equals, one without another slot's data.
Result<VolumeFit> with_group(const store::View& view, const Task& task, uint32_t mount,
                             const std::string& group, const VolumeFit& fit) {
  const std::string owner = owner_text(view, task, mount);
  std::set<std::tuple<bool, size_t, bool, std::string>> ranked;
  view.each<ClusterVolume>([&](const store::Row<ClusterVolume>& volume) {
    if (volume->spec.group != group ||
        std::ranges::count(fit.volumes, volume->id, &model::TaskVolume::id) > 0) {
      return;
    }
    const bool is_own = std::ranges::count(volume->owners, owner) > 0 &&
                        volume->spec.availability != model::NodeAvailability::drain;
    ranked.emplace(!is_own, count_users(*volume), !volume->owners.empty(), volume->spec.name);
  });
  std::string example;
  for (const auto& [is_new, users, has_data, name] : ranked) {
    const store::Row<ClusterVolume> volume = store::volume_named(view, name);
    Result<VolumeFit> chosen = with_volume(view, task, mount, *volume, fit);
    if (!is_new) return chosen;
    if (chosen && volume->spec.sharing == model::VolumeSharing::none &&
        has_live_owner(view, *volume))
      chosen = wait_because(name, "has the data of " + volume->owners.front());
    if (chosen) return chosen;
    if (example.empty()) example = " (" + chosen.error().message + ")";
  }
  return fail(ErrorKind::busy, "no volume of group " + group + " is free" + example);
}

// Fails if the task's service has had a local volume called `name`, of another driver than `driver`.
// Without this check, changing only the volume's driver in a stack file would start the service on an
// empty cluster volume.
Status check_no_local_data(const store::View& view, const Task& task, const std::string& name,
                           const std::string& driver) {
  data::DataRow found;
  for (const data::ClaimRow& claim : view.tagged<model::VolumeClaim>(store::claim_tag(name))) {
    const data::DataRow row = data::of(view, *claim);
    if (claim->service == task.service_name && (!row->driver || row->driver->name != driver))
      found = row;
  }
  if (!found) return {};
  return wait_because(name, "was a local volume on " + found->hostname +
                                ", and a new driver doesn't bring its data along: "
                                "give the new volume another name, and restore a backup into it");
}

// Bars the nodes on which an operation has one of the task's local volumes to itself. Fails, so that the task
// waits, unless it must run on another node anyway, because its data is there or it is that node's global task.
Status heed_operations(const store::View& view, const Task& task, VolumeFit& fit) {
  Status free;
  view.each<model::Operation>([&](const store::Row<model::Operation>& operation) {
    if (operation->cluster_volume || operation->lasting || !operation->excludes_tasks()) return;
    Task there = task;
    there.node = operation->node;
    for (const std::string& name : operation->volumes) {
      if (!data::mounts_volume(view, there, name)) continue;
      fit.barred.insert(operation->node);
      if (operation->to) fit.barred.insert(operation->to);
      const std::optional<VolumeNode> volume_node = volume_node_of(view, task);
      const model::NodeId own =
          volume_node && volume_node->node ? volume_node->node->id : task.slot.node;
      if (!own || own == operation->node || own == operation->to)
        free = fail(kHeldByOperation, "volume " + name + " is leased for " + operation->purpose);
    }
  });
  return free;
}

// A copy has its data's name, and can't be mounted.
void bar_nodes_with_copies(const store::View& view, const Task& task, VolumeFit& fit) {
  Task unpinned = task;
  unpinned.slot.node = {};
  for (const std::string& name : data::slot_volumes(view, unpinned)) {
    for (const auto& [node, copy] : data::copies_in_the_way(view, name)) {
      fit.barred.insert(node);
      if (copy.state == model::DataCopy::State::spare &&
          (!task.slot.node || task.slot.node == node))
        fit.advice = fmt::format(
            "; a move has left a spare copy of {0} on {1}, which "
            "`skep --node {1} volume rm {0}` deletes",
            name, copy.hostname);
    }
  }
}

// An anonymous volume is named after its service, and two stacks may have a service of one name.
Status check_anonymous_owners(const store::View& view, const Task& task, const std::string& owner) {
  for (const data::ClaimRow& claim : data::slot_claims(view, task)) {
    const data::DataRow row = data::of(view, *claim);
    if (claim->volume.starts_with(model::anonymous_volume_prefix(task)) && !row->is_removed() &&
        !owner.empty() && !row->owner.empty() && row->owner != owner)
      return wait_because(row->name,
                          "belongs to stack " + row->owner + "; give this service another name");
  }
  return {};
}

// No claim can be written until all managers are upgraded. Meanwhile a replica that would need a new one
// stays on the node of its last task, or waits if it has had none.
Status heed_upgrade(const store::View& view, const Task& task, VolumeFit& fit) {
  if (data::is_migrated(view) ||
      model::volume_policy(*view.spec_of(*view.service(task.service))) == model::VolumePolicy::move)
    return {};
  for (const std::string& name : data::slot_volumes(view, task)) {
    if (view.get(model::claim_id(task, name)) || store::volume_named(view, name) ||
        std::ranges::any_of(data::named(view, name),
                            [](const auto& row) { return row->shared || row->reported_shared; }))
      continue;
    store::Row<Task> last;
    view.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& other) {
      if (other->node && (!last || last->meta.created_at < other->meta.created_at)) last = other;
    });
    const auto waits =
        wait_because(name, "gets a new node only once the upgrade to 1.1 is finished");
    if (!last) return waits;
    fit.only = last->node;
    fit.why_only = waits.value().message;
  }
  return {};
}

// Fails if a restore has begun to replace a volume of `task`, and hasn't finished. `fit` has the
// cluster volumes that were chosen for the task.
Status heed_restores(const store::View& view, const Task& task, const VolumeFit& fit) {
  const auto blocks = [&](const model::Operation& lease) {
    if (!lease.lasting) return false;
    Task placed = task;
    placed.volumes = fit.volumes;
    if (task.slot.node || !model::has_volume_named_by_node(task, *view.spec_of(task)))
      return data::mounts_any_volume(view, placed, lease.volumes);
    const auto mounts_on = [&](const model::Node& node) {
      placed.node = node.id;
      return data::mounts_any_volume(view, placed, lease.volumes);
    };
    return view.first<model::Node>(mounts_on) != nullptr;
  };
  if (!view.first<model::Operation>(blocks)) return {};
  return fail(ErrorKind::busy, "the restore of its volumes is unfinished; see `skep status`");
}

}  // namespace

Result<VolumeFit> VolumeChooser::fit(const Task& task) {
  const store::Row<model::ServiceSpec> spec = draft_.spec_of(task);
  const std::vector<model::Mount>& mounts = spec->task.container.mounts;
  VolumeFit fit;
  if (mounts.empty() && !task.slot.node && !model::keeps_anonymous_volumes(spec->labels) &&
      data::slot_claims(draft_, task).empty())
    return fit;
  fit.only = task.slot.node;
  SKEP_TRY(heed_operations(draft_, task, fit));
  SKEP_TRY(heed_upgrade(draft_, task, fit));
  if (model::may_keep_anonymous_volumes(*spec))
    SKEP_TRY(check_anonymous_owners(draft_, task, spec->owner));
  bar_nodes_with_copies(draft_, task, fit);
  bar_nodes_of_siblings(task, fit);
  for (uint32_t index = 0; index < mounts.size(); ++index) {
    const model::Mount& mount = mounts[index];
    if (!mount.is_volume() || mount.source.empty()) continue;
    const std::string name =
        model::mount_text(mount.source, task, *spec, draft_.node(task.slot.node).get());
    if (mount.type == model::MountType::cluster && name.starts_with(model::kVolumeGroupPrefix)) {
      const std::string group = name.substr(model::kVolumeGroupPrefix.size());
      SKEP_TRY_ASSIGN(fit, with_group(draft_, task, index, group, fit));
      continue;
    }
    SKEP_TRY_ASSIGN(const store::Row<ClusterVolume> volume, volume_of(task, mount, name));
    if (!volume) continue;
    SKEP_TRY_ASSIGN(fit, with_volume(draft_, task, index, *volume, fit));
  }
  SKEP_TRY(heed_restores(draft_, task, fit));
  return fit;
}

// Where a node has room for one replica, a new one must not take the place and the data of one that is away.
void VolumeChooser::bar_nodes_of_siblings(const Task& task, VolumeFit& fit) {
  const store::Row<model::ServiceSpec> spec = draft_.spec_of(*draft_.service(task.service));
  if (task.slot.node || spec->settings.volume_policy || !model::runs_apart(*spec) ||
      !model::has_one_replica_per_node(*spec) || !data::slot_claims(draft_, task).empty())
    return;
  for (const std::string& name : model::slot_volumes(task, *draft_.spec_of(task))) {
    const auto [entry, is_new] = taken_.try_emplace(name);
    for (const data::ClaimRow& claim :
         is_new ? draft_.tagged<model::VolumeClaim>(store::claim_tag(name))
                : std::vector<data::ClaimRow>()) {
      const data::DataRow row = data::of(draft_, *claim);
      if (claim->service == task.service_name && !row->is_removed())
        entry->second.insert(row->node);
    }
    fit.barred.insert(entry->second.begin(), entry->second.end());
    if (!entry->second.empty() && fit.advice.empty())
      fit.advice = "; a node that has another replica's " + name + " is kept for that one";
  }
}

Result<store::Row<ClusterVolume>> VolumeChooser::volume_of(const Task& task,
                                                           const model::Mount& mount,
                                                           const std::string& name) {
  const model::VolumeOptions options = mount.volume.value_or(model::VolumeOptions());
  const std::string wanted = options.driver ? options.driver->name : "";
  const auto [known, is_new] = drivers_.try_emplace(wanted);
  if (is_new) known->second = store::cluster_driver(draft_, wanted);
  const std::optional<model::ClusterDriver>& driver = known->second;
  if (const store::Row<ClusterVolume> volume = store::volume_named(draft_, name)) {
    if (wanted.empty() || (driver ? driver->name : wanted) == volume->spec.driver) return volume;
    return wait_because(name,
                        "is a cluster volume of driver " + volume->spec.driver + ", not " + wanted);
  }
  if (mount.type == model::MountType::volume && (!driver || !driver->single_node)) return nullptr;
  const char* const unstable = "is a cluster volume, so its templates can't name the task or node";
  if (name.empty()) return wait_because(mount.source, unstable);
  if (!driver) return wait_because(name, "is not a cluster volume; create it with --scope");
  SKEP_TRY(store::check_new_volume_name(draft_, name));
  SKEP_TRY(check_no_local_data(draft_, task, name, wanted));
  ClusterVolume volume{.id = {{task.id.bits.high ^ model::claim_id(task, name).bits.low,
                               task.id.bits.low ^ static_cast<uint64_t>(now_.unix_ns)}},
                       .spec = {name, driver->name, options.driver->options, options.labels}};
  volume.spec.sharing = model::VolumeSharing::all;
  volume.managers_only = driver->managers_only;
  for (model::Labels* texts : {&volume.spec.options, &volume.spec.labels}) {
    for (auto& [key, text] : *texts) {
      if (text.empty()) continue;
      text =
          model::mount_text(text, task, *draft_.spec_of(task), draft_.node(task.slot.node).get());
      if (text.empty()) return wait_because(name, unstable);
    }
  }
  draft_.put(volume);
  return draft_.get(volume.id);
}

bool is_due_to_leave(const store::View& view, const Task& task) {
  const store::Row<model::Service> service = view.service(task.service);
  if (!service || store::is_silent(view, task.node)) return false;
  return !model::satisfies_constraints(*view.node(task.node), view.spec_of(*service)->task);
}

bool has_lost_volume(const store::View& view, const Task& task) {
  return std::ranges::any_of(task.volumes, [&](const model::TaskVolume& chosen) {
    const store::Row<ClusterVolume> volume = view.get(chosen.id);
    if (!volume || volume->spec.sharing != model::VolumeSharing::none) return false;
    const VolumeAttachment* there = attachment_of(*volume, task.node);
    if (there && std::ranges::count(there->users, task.id, &model::VolumeUser::id) > 0)
      return false;
    const model::Mount& mount = view.spec_of(task)->task.container.mounts.at(chosen.mount);
    return mount.source.starts_with(model::kVolumeGroupPrefix) &&
           std::ranges::count(volume->owners, owner_text(view, task, chosen.mount)) == 0;
  });
}

bool is_displaced(const ClusterVolume& volume, const VolumeAttachment& attachment,
                  const model::VolumeUser& user) {
  const bool closed = volume.spec.availability == model::NodeAvailability::drain ||
                      volume.state == model::StorageState::removing ||
                      (volume.state == model::StorageState::creating && volume.failure.given_up);
  return closed || (attachment.state > model::AttachmentState::attached &&
                    user.state != model::UserState::waiting);
}

bool must_stop_for_volume(const store::View& view, const Task& task) {
  for (const model::TaskVolume& chosen : task.volumes) {
    const store::Row<ClusterVolume> volume = view.get(chosen.id);
    if (!volume) return true;
    for (const VolumeAttachment& attachment : volume->attachments) {
      for (const model::VolumeUser& user : attachment.users) {
        if (user.id == task.id && is_displaced(*volume, attachment, user)) return true;
        const auto lease = user.is_lease() ? view.get(model::OperationId{user.id.bits}) : nullptr;
        if (lease && lease->excludes_tasks()) return true;
      }
    }
  }
  return has_lost_volume(view, task);
}

bool enroll(store::Draft& draft, const Task& task) {
  for (const model::TaskVolume& chosen : task.volumes) {
    const store::Row<ClusterVolume> row = draft.get(chosen.id);
    if (!row) return false;
    const model::Mount mount = draft.spec_of(task)->task.container.mounts.at(chosen.mount);
    ClusterVolume volume = *row;
    model::add_user(volume, *draft.node(task.node), {task.id, use_of(mount)});
    if (volume == *row) continue;
    if (mount.source.starts_with(model::kVolumeGroupPrefix))
      set_owner(draft, volume, owner_text(draft, task, chosen.mount));
    draft.put(std::move(volume));
  }
  return true;
}

void block_for_volumes(const store::View& view, Task& task, model::WallTime now) {
  for (const model::TaskVolume& chosen : task.volumes) {
    const store::Row<ClusterVolume> volume = view.get(chosen.id);
    const VolumeUse use = use_of(view.spec_of(task)->task.container.mounts[chosen.mount]);
    for (const VolumeAttachment& there : volume->attachments) {
      const bool is_apart = volume->spec.is_for_one_node() && there.node != task.node;
      for (const model::VolumeUser& user : there.users) {
        // On a single-node volume, a slot's old and new task must not both write, even if the
        // sharing mode is `all`. A stack's volumes get that mode by default.
        const bool both_write =
            volume->spec.is_for_one_node() && std::min(use, user.use) == VolumeUse::writes;
        if (!is_apart && !both_write && !model::uses_conflict(volume->spec.sharing, use, user.use))
          continue;
        const store::Row<Task> other = store::live_task(view, user);
        if (!other || other->desired != model::TaskState::running || !in_one_slot(task, *other))
          continue;
        task.desired = model::TaskState::ready;
        task.start_at = std::max(task.start_at, now);
        task.start_after = other->id;
      }
    }
  }
}

}  // namespace skep::scheduler
