// The planner module that grants nodes and tasks access to cluster volumes, and revokes it.
//
// Invariant: at most one node has access to a single-node volume, and no two volume users with a
// grant conflict. This holds whatever the scheduler has placed, and whatever the tasks report. The
// exception is a volume that several nodes had mounted before it became a cluster volume; it is
// granted to nobody until they have released it.
//
// A node that is down is fenced only when another user waits for the volume, and all tasks that the
// fence would affect have been evicted. So the grace period of core/planner/evictions.cpp applies.
// Some drivers fence a whole node, which revokes all its attachments with such drivers. The node
// gets no new attachment until they are all removed and the fence is lifted. Each check depends
// only on the rows, so a volume may be checked any number of times.
//
// The states: core/model/cluster_volume.hpp. The rules: docs/reference/cluster-volumes.md
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>
#include <utility>

#include "core/orchestrator/restart.hpp"
#include "core/planner/module.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/scheduler/volume_fit.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::AttachmentState;
using model::ClusterVolume;
using model::UserState;
using model::VolumeAttachment;
using model::VolumeFence;
using model::VolumeUser;

// The volumes that have an attachment on each node.
using ByNode = std::map<model::NodeId, std::set<model::VolumeId>>;

enum class Need : uint8_t { now, later, stopping, none };

Need need_of(const store::View& view, const VolumeUser& user) {
  if (user.is_lease()) return view.get(model::OperationId{user.id.bits}) ? Need::now : Need::none;
  const store::Row<model::Task> task = view.task(user.id);
  if (!task || task->ended()) return Need::none;
  if (!task->wanted()) return Need::stopping;
  return task->desired == model::TaskState::running ? Need::now : Need::later;
}

bool may_have_mounted(const VolumeUser& user) {
  return user.state != UserState::waiting;
}

// Computes the next state of one cluster volume. The references must outlive this object.
class VolumePass {
 public:
  VolumePass(const store::View& view, const ByNode& by_node, ClusterVolume volume,
             model::WallTime now)
      : view_(view), by_node_(by_node), volume_(std::move(volume)), now_(now) {}

  ClusterVolume run() {
    for (VolumeAttachment& one : volume_.attachments) update_users(one);
    for (VolumeAttachment& one : volume_.attachments) {
      one.wait_reason.clear();
      follow_fence(one);
      admit_users(one);
      release_if_unused(one);
      if (volume_.state == model::StorageState::removing && one.has_access())
        one.wait_reason = take_from(one);
    }
    std::erase_if(volume_.attachments, [&](const VolumeAttachment& one) {
      if (!view_.node(one.node)) return !one.has_access();
      return one.state == AttachmentState::waiting && one.users.empty();
    });
    choose_controller();
    if (needs_controller && !volume_.controller && volume_.managers_only) {
      for (VolumeAttachment& one : volume_.attachments)
        one.wait_reason = model::no_controller_text(volume_);
    }
    return volume_;
  }

  std::set<model::TaskId> displaced;  // the tasks that must be stopped and placed again
  bool needs_controller = false;

 private:
  void enter(VolumeAttachment& one, AttachmentState state) {
    model::enter(volume_, one, state, now_);
  }

  // Some drivers can cut a node off from the storage (fence it) only for all volumes at once. Looks
  // at the volumes that such drivers have attached to `node`, and returns whether `test` is true
  // for any of those attachments.
  bool any_under_fence(model::NodeId node, const auto& test) const {
    const auto volumes = by_node_.find(node);
    return volumes != by_node_.end() &&
           std::ranges::any_of(volumes->second, [&](model::VolumeId id) {
             const store::Row<ClusterVolume> row = view_.get(id);
             const VolumeAttachment* one = attachment_of(id == volume_.id ? volume_ : *row, node);
             return one && one->driver.fence == VolumeFence::node && test(*one);
           });
  }
  bool is_fenced(model::NodeId node) const {
    return any_under_fence(node, [](const VolumeAttachment& one) { return one.is_revoked(); });
  }

  void update_users(VolumeAttachment& one) {
    std::erase_if(one.users, [&](const VolumeUser& user) {
      return !may_have_mounted(user) && need_of(view_, user) >= Need::stopping;
    });
    for (VolumeUser& user : one.users) {
      if (need_of(view_, user) == Need::none) user.state = UserState::leaving;
      if (scheduler::is_displaced(volume_, one, user)) displaced.insert(user.id);
    }
  }

  void follow_fence(VolumeAttachment& one) {
    const bool shares_fence = one.driver.fence == VolumeFence::node;
    const auto is_not_dropped = [](const VolumeAttachment& other) {
      return other.state != AttachmentState::waiting && other.state < AttachmentState::dropped;
    };
    if (one.state == AttachmentState::dropped) {
      if (!shares_fence || !any_under_fence(one.node, is_not_dropped))
        enter(one, AttachmentState::unfencing);
    } else if (shares_fence && one.has_access() && one.state <= AttachmentState::releasing &&
               is_fenced(one.node)) {
      enter(one, AttachmentState::fencing);
    }
  }

  void admit_users(VolumeAttachment& one) {
    if (store::is_silent(view_, one.node)) return;
    for (VolumeUser& user : one.users) {
      if (may_have_mounted(user) || need_of(view_, user) != Need::now) continue;
      if (volume_.state != model::StorageState::ready) {
        one.wait_reason = volume_.failure.error;
      } else if (std::string reason = clear_the_way(one, user); !reason.empty()) {
        one.wait_reason = std::move(reason);
      } else if (one.state == AttachmentState::waiting) {
        attach(one);
      } else if (one.state == AttachmentState::attached) {
        user.state = UserState::granted;
      }
    }
  }

  void attach(VolumeAttachment& one) {
    const store::Row<model::Node> node = view_.node(one.node);
    const model::ClusterDriver* driver = model::cluster_driver_of(*node, volume_.spec.driver);
    if (!driver) {
      one.wait_reason = one.hostname + " lacks the driver " + volume_.spec.driver;
    } else if (driver->is_waiting) {
      one.wait_reason = "its driver isn't ready on " + one.hostname + "; see skep plugin ls there";
    } else if (!model::is_in_topology(*node, volume_)) {
      // This node can't reach the volume. The tasks that use the volume were placed here before the
      // storage system had reported the new volume's topology.
      one.wait_reason = one.hostname + " is outside its topology";
      for (const VolumeUser& user : one.users) displaced.insert(user.id);
    } else if (driver->fence == VolumeFence::node && is_fenced(one.node)) {
      one.wait_reason = one.hostname + " is fenced until it has dropped its former volumes";
    } else {
      one.driver = *driver;
      one.driver.topology.clear();  // keeps the row small
      enter(one, AttachmentState::attaching);
    }
  }

  // `user` wants to mount the volume. It is a task, or a Operation for a backup, restore or move.
  // `own` is the volume's attachment to the node of `user`. Starts to take the volume away from any
  // tasks or leases that can't share it with `user`. Returns why `user` must wait, or "" if it
  // needn't.
  std::string clear_the_way(const VolumeAttachment& own, const VolumeUser& user) {
    const auto conflicts = [&](model::VolumeUse use) {
      return model::uses_conflict(volume_.spec.sharing, user.use, use);
    };
    std::string reason;
    for (VolumeAttachment& other : volume_.attachments) {
      if (!other.has_access()) continue;
      const bool excludes = &other != &own && volume_.spec.is_for_one_node();
      // Treat another node that is still giving up the volume as a writer, even if it has no users
      // left: until it has unmounted, it may have unwritten data in its cache.
      bool blocks = excludes || (&other != &own && other.state > AttachmentState::attached &&
                                 conflicts(model::VolumeUse::writes));
      for (const VolumeUser& rival : other.users) {
        if (!may_have_mounted(rival) || (!excludes && !conflicts(rival.use))) continue;
        blocks = true;
        const store::Row<model::Task> task = store::live_task(view_, rival);
        if (!task || other.is_revoked()) continue;
        // `user` can't share the volume with the live task `rival`. This happens if the rival's
        // node was down and has come back, or if both were scheduled at about the same time. The
        // rival keeps the volume, unless an update is about to move the rival off its node.
        const bool gives_way =
            excludes && !user.is_lease() && scheduler::is_due_to_leave(view_, *task);
        displaced.insert(gives_way ? rival.id : user.id);
      }
      if (blocks) reason = take_from(other);
    }
    return reason;
  }

  // Tries to take the volume away from the node of the attachment `holder`. If that node is down,
  // starts to fence it (cut it off from the storage), unless that would affect a live task. Returns
  // a message that says why the volume isn't free yet.
  std::string take_from(VolumeAttachment& holder) {
    const auto is_wanted = [&](const VolumeAttachment& one) {
      return std::ranges::any_of(one.users, [&](const VolumeUser& user) {
        return may_have_mounted(user) && store::live_task(view_, user);
      });
    };
    const std::string& host = holder.hostname;
    const std::string advice = "; " + model::release_advice(volume_, holder);
    if (holder.state >= AttachmentState::staging && holder.state <= AttachmentState::releasing &&
        store::is_silent(view_, holder.node)) {
      if (holder.driver.fence == VolumeFence::none)
        return host + " is down, and the driver can't fence it" + advice;
      if (is_wanted(holder) ||
          (holder.driver.fence == VolumeFence::node && any_under_fence(holder.node, is_wanted))) {
        return host + " is down, and a fence would hit a task that is still in its grace" + advice;
      }
      enter(holder, AttachmentState::fencing);
    }
    const std::string& error = holder.failure.error;
    if (holder.state == AttachmentState::fencing)
      return error.empty() ? "fencing " + host : "can't fence " + host + ": " + error + advice;
    if (error.empty()) return "it is still in use on " + host;
    return "can't take it from " + host + ": " + error;
  }

  // Releases the volume from a node where nothing uses it, even if a failed task there is only
  // waiting to be restarted. The next task then gets a fresh mount, which may fix the failure.
  void release_if_unused(VolumeAttachment& one) {
    const bool is_used = std::ranges::any_of(one.users, [&](const VolumeUser& user) {
      return may_have_mounted(user) || need_of(view_, user) == Need::now;
    });
    if (is_used || !one.has_access() || one.state > AttachmentState::attached) return;
    const bool node_knows = one.state != AttachmentState::attaching;
    enter(one, node_knows ? AttachmentState::releasing : AttachmentState::detaching);
  }

  // Ranks a node as the volume's *controller*, which calls the storage on behalf of the managers.
  // Lower is better; nullopt: ineligible. Managers are preferred to untrusted workers, because the
  // leader has to believe the controller when it reports that a node is fenced.
  std::optional<int> rank_as_controller(const store::Row<model::Node>& node) const {
    if (!node || !node->is_ready() || node->status.away_until ||
        !model::can_use_driver(*node, volume_.spec.driver)) {
      return std::nullopt;
    }
    if (volume_.managers_only && node->role != model::NodeRole::manager) return std::nullopt;
    return is_fenced(node->id) ? 2 : node->role == model::NodeRole::manager ? 0 : 1;
  }

  // Chooses the node that makes the volume's pending calls to the storage system. After each failed
  // call, the next node is chosen. Workers are candidates too, because the storage system may
  // refuse all managers.
  void choose_controller() {
    size_t failures = 0;
    for (const model::DueStep& due : model::due_steps(volume_)) {
      if (!due.is_for_controller()) continue;
      needs_controller = true;
      failures += due.failures;
    }
    const model::NodeId before = std::exchange(volume_.controller, {});
    if (!needs_controller) return;
    std::map<int, std::vector<model::NodeId>> ranked;
    view_.each_node([&](const store::Row<model::Node>& node) {
      if (const auto rank = rank_as_controller(node)) ranked[*rank].push_back(node->id);
    });
    if (ranked.empty()) return;
    std::vector<model::NodeId> best = ranked.begin()->second;
    if (ranked.contains(0) && ranked.contains(1))
      best.push_back(std::ranges::count(ranked[1], before) > 0
                         ? before
                         : ranked[1][failures / (best.size() + 1) % ranked[1].size()]);
    volume_.controller =
        std::ranges::count(best, before) > 0 ? before : best[failures % best.size()];
  }

  const store::View& view_;
  const ByNode& by_node_;
  ClusterVolume volume_;
  model::WallTime now_;
};

bool names_a_driver(const model::Mount& mount) {
  return mount.type == model::MountType::volume && mount.volume && mount.volume->driver;
}

// Returns the cluster volume that `mount` names if the leader never granted it to the task, and
// otherwise null. A task lacks the grant if it mounted the volume before that became a cluster
// volume.
store::Row<ClusterVolume> mounted_without_grant(const store::View& view, const model::Task& task,
                                                const model::ServiceSpec& spec,
                                                const model::Mount& mount) {
  if (!names_a_driver(mount)) return nullptr;
  store::Row<ClusterVolume> volume = store::volume_named(
      view, model::mount_text(mount.source, task, spec, view.node(task.node).get()));
  if (!volume || std::ranges::count(task.volumes, volume->spec.name, &model::TaskVolume::name) > 0)
    return nullptr;
  const auto driver = store::cluster_driver(view, mount.volume->driver->name);
  return driver && driver->name == volume->spec.driver ? volume : nullptr;
}

// Handles tasks that mounted a volume directly through its driver, before it became one of the new
// cluster volumes in `created`. Makes the tasks' nodes release the volume before anyone else gets
// it, and returns the tasks, which must be replaced. Such a node can't be cut off from the storage
// by force (fenced), because the driver knows of no attachment there.
std::set<model::TaskId> recall_earlier_mounts(store::Draft& draft,
                                              const std::set<model::TaskId>& driver_users,
                                              const std::set<model::VolumeId>& created,
                                              model::WallTime now) {
  std::set<model::TaskId> tasks;
  std::set<std::pair<model::VolumeId, model::NodeId>> places;
  if (created.empty()) return tasks;
  for (const model::TaskId id : driver_users) {
    const store::Row<model::Task> task = draft.task(id);
    if (!draft.node(task->node)) continue;
    const store::Row<model::ServiceSpec> spec = draft.spec_of(*task);
    for (const model::Mount& mount : spec->task.container.mounts) {
      const store::Row<ClusterVolume> volume = mounted_without_grant(draft, *task, *spec, mount);
      if (!volume || !created.contains(volume->id)) continue;
      if (!volume->spec.is_for_one_node() && volume->spec.sharing == model::VolumeSharing::all)
        continue;
      tasks.insert(task->id);
      places.emplace(volume->id, task->node);
    }
  }
  for (const auto& [id, node] : places) {
    ClusterVolume volume = *draft.get(id);
    if (!attachment_of(volume, node))
      volume.attachments.push_back({node, draft.node(node)->description.hostname});
    model::enter(volume, *attachment_of(volume, node), AttachmentState::releasing, now);
    draft.put(std::move(volume));
  }
  return tasks;
}

class VolumeAttachments final : public Module {
 public:
  explicit VolumeAttachments(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "attachments"; }

  void start(const store::View& view) override {
    view.each<ClusterVolume>([&](const auto& volume) { follow_volume({nullptr, volume}); });
  }

  void load_task(const store::View& view, const store::Row<model::Task>& task) override {
    on_task(view, {nullptr, task});
  }

  void on_volume(const store::View&, const Change<model::ClusterVolume>& change) override {
    if (!change.before) created_.insert(change.after->id);
    follow_volume(change);
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    wake(change.row().id);
  }

  void on_operation(const store::View&, const Change<model::Operation>& change) override {
    if (!change.after) due_.insert(change.before->cluster_volume);
  }

  void on_task(const store::View& view, const Change<model::Task>& change) override {
    const model::Task& task = change.row();
    if (!change.after || task.ended()) {
      driver_users_.erase(task.id);
    } else if (task.node &&
               std::ranges::any_of(view.spec_of(task)->task.container.mounts, &names_a_driver)) {
      driver_users_.insert(task.id);
    }
    if (task.volumes.empty()) return;
    for (const model::TaskVolume& volume : task.volumes) due_.insert(volume.id);
    if (task.wanted() && (!change.before || !change.before->wanted())) returned_.insert(task.id);
    // If the task's node is down, recheck that node's volumes. Cutting the node off from the
    // storage (fencing) may be on hold while this task waits for the node to return, and this
    // change may have ended that wait.
    if (store::is_silent(view, task.node)) wake(task.node);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch&) override {
    const auto displace = [&](model::TaskId id) {
      if (const store::Row<model::Task> task = store::live_task(draft, {id}))
        orchestrator::restart(draft, *task, orchestrator::RestartCause::displaced, now, ids_);
    };
    for (const model::TaskId id :
         recall_earlier_mounts(draft, driver_users_, std::exchange(created_, {}), now))
      displace(id);
    for (const model::TaskId id : std::exchange(returned_, {})) {
      const store::Row<model::Task> task = store::live_task(draft, {id});
      if (!task) continue;
      const bool may_stay = draft.node(task->node) && !scheduler::has_lost_volume(draft, *task);
      if (!may_stay || !scheduler::enroll(draft, *task)) displace(id);
    }
    for (const model::VolumeId id : std::exchange(due_, {})) {
      controlled_.erase(id);
      const store::Row<ClusterVolume> volume = draft.get(id);
      if (!volume) continue;
      VolumePass pass(draft, by_node_, *volume, now);
      draft.put(pass.run());
      if (pass.needs_controller) controlled_.insert(id);
      for (const model::TaskId task : pass.displaced) displace(task);
    }
  }

 private:
  void wake(model::NodeId node) {
    due_.insert(controlled_.begin(), controlled_.end());
    const auto volumes = by_node_.find(node);
    if (volumes != by_node_.end()) due_.insert(volumes->second.begin(), volumes->second.end());
  }

  void follow_volume(const Change<ClusterVolume>& change) {
    const auto& [before, after] = change;
    due_.insert(change.row().id);
    const std::vector<VolumeAttachment> none;
    for (const VolumeAttachment& one : before ? before->attachments : none) {
      by_node_[one.node].erase(before->id);
      if (by_node_[one.node].empty()) by_node_.erase(one.node);
      if (one.state >= AttachmentState::detaching) wake(one.node);
      if (after) continue;
      for (const VolumeUser& user : one.users) returned_.insert(user.id);
    }
    if (!after) return;
    for (const VolumeAttachment& one : after->attachments) {
      by_node_[one.node].insert(after->id);
      if (one.is_revoked()) wake(one.node);
    }
  }

  model::IdSource& ids_;
  ByNode by_node_;
  std::set<model::VolumeId> due_;
  std::set<model::VolumeId> created_;
  // The placed, unfinished tasks with a volume mount that names a driver. Such a volume may become
  // a cluster volume while the task has it mounted.
  std::set<model::TaskId> driver_users_;
  std::set<model::VolumeId> controlled_;  // the volumes that have work for a controller
  std::set<model::TaskId> returned_;  // tasks that may have to be made users of their volumes again
};

}  // namespace

std::unique_ptr<Module> make_volume_attachments(model::IdSource& ids) {
  return std::make_unique<VolumeAttachments>(ids);
}

}  // namespace skep::planner
