// The planner module that decides on volume claims, which tell the scheduler (volume_nodes.hpp)
// which data each slot has, and so where it must run.
//
// A claim names the data of the slot's task that has started and is meant to keep running. So a
// rejected task creates no claim, and an evicted task can't pull the claim back to its node. While
// a slot runs on two nodes, as in a start-first update, the claim stays: the new task may yet fail.
//
// A project's folder has no claim while its node reports it unwritten (project_folders.hpp). If a lost
// node returns with a first write, the claim names that node, and the replica is evicted to go back.
//
// Claims outlive their service, so that a deploy after `stack rm` finds the data again. Only the
// oldest unused ones are ever deleted. A slot's claims are derived from its tasks' rows, so it may
// be checked any number of times.
//
// The rules: docs/reference/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/data/changes.hpp"
#include "core/planner/module.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;
using model::VolumeClaim;

// If a slot has more volumes than this, writing its VolumeClaim rows may be put off to a later
// batch. Otherwise, starting a thousand tasks with 256 volumes each would make a transaction too
// large to commit.
constexpr size_t kUrgentVolumesMax = 16;

// Completed and failed tasks count too: a node may report a short task's end but never its start.
bool has_started(const Task& task) {
  return task.status.state >= TaskState::starting && task.status.state <= TaskState::failed;
}

// Whether `volume` is a project's folder, and the replica has left `task` for good, as in a promotion: it has
// another volume on another node. A claim on the folder would then keep it from running anywhere.
bool is_left_behind(const store::View& view, const Task& task, const std::string& volume) {
  const auto is_folder = [&](const model::Mount& mount) {
    return mount.source == volume && model::is_observed(mount);
  };
  const auto is_elsewhere = [&](const std::string& other) {
    const store::Row<VolumeClaim> claim = view.get(model::claim_id(task, other));
    return claim && data::place_of(view, *claim).node != task.node;
  };
  return !task.wanted() &&
         std::ranges::any_of(view.spec_of(task)->task.container.mounts, is_folder) &&
         std::ranges::any_of(data::slot_volumes(view, task), is_elsewhere);
}

// Whether the task only runs on beside another replica's data, from the time when its service shared that.
bool is_parted_from(const store::View& view, const Task& task, const model::Data& row) {
  const store::Row<model::Service> service = view.service(task.service);
  return model::stops_sharing(*view.spec_of(task),
                              service ? view.spec_of(*service).get() : nullptr) &&
         std::ranges::count(data::claims_on(view, row.id), task.service_name,
                            &VolumeClaim::service) > 0;
}

// Creates or updates the VolumeClaim that records which node has `volume` for a slot. `users` are
// the slot's started tasks that mount the volume. There must be at least one, and those that are
// meant to keep running come first.
void update_claim(store::Draft& draft, const std::string& volume,
                  const std::vector<store::Row<Task>>& users) {
  const model::VolumeClaimId id = model::claim_id(*users.front(), volume);
  const store::Row<VolumeClaim> before = draft.get(id);
  const auto at_volume_node = std::ranges::find(
      users, before ? data::place_of(draft, *before).node : model::NodeId(), &Task::node);
  const Task& task = at_volume_node == users.end() ? *users.front() : **at_volume_node;
  if (before ? scheduler::must_return_to_folder(draft, task) : is_left_behind(draft, task, volume))
    return;
  const store::Row<model::Data> record = data::mounted_as(draft, task, volume);
  if ((record && record->shared) || std::ranges::count(task.status.nonlocal_volumes, volume) > 0 ||
      model::is_unwritten(task.status, volume) ||
      (before && data::is_named_after_node(draft, task, *before)))
    return data::release(draft, id);
  // Limit the number of volume claims (records of which node has a volume) per slot. Otherwise a
  // hostile node could add claims without end, by reporting new anonymous volumes for every task.
  if (!before && std::ranges::count(task.status.anonymous_volumes, volume) > 0 &&
      data::slot_volumes(draft, task).size() >
          draft.spec_of(task)->task.container.mounts.size() + 2 * model::kImageVolumesMax)
    return;
  if (record && (before || !is_parted_from(draft, task, *record)))
    data::claim(draft, task, volume, *record);
}

// A node still looks at the folders of a task that is told to stop, and once more after its end.
// Follows what such a look has changed.
void follow_last_look(store::Draft& draft, const Change<Task>& change) {
  const Task& task = *change.after;
  for (const std::string& volume : task.status.unwritten_folders) {
    const store::Row<VolumeClaim> claim = draft.get(model::claim_id(task, volume));
    if (claim && data::place_of(draft, *claim).node == task.node) data::release(draft, claim->id);
  }
  std::vector<std::string> watched = change.before->status.unwritten_folders;
  std::ranges::copy_if(task.status.anonymous_volumes, std::back_inserter(watched), [&](auto& name) {
    return std::ranges::count(change.before->status.anonymous_volumes, name) == 0;
  });
  for (const std::string& volume : watched) {
    if (!task.slot.node && !model::is_unwritten(task.status, volume) &&
        !draft.get(model::claim_id(task, volume)) && draft.spec_of(task))
      update_claim(draft, volume, {change.after});
  }
}

// Updates one slot's volume claims, which record the node on which the slot last used each local
// volume. Returns the number of volumes examined.
size_t update_claims(store::Draft& draft, model::ServiceId service, model::Slot slot) {
  std::map<std::string, std::vector<store::Row<Task>>> users;
  draft.each_task_of_slot(service, slot, [&](const store::Row<Task>& task) {
    const bool runs = task->desired == TaskState::running;
    if (!has_started(*task) || (!runs && task->ended())) return;
    for (const std::string& volume : data::slot_volumes(draft, *task)) {
      if (runs) {
        users[volume].insert(users[volume].begin(), task);
      } else if (!draft.get(model::claim_id(*task, volume))) {
        users[volume].push_back(task);  // it was stopped before its start was reported
      }
    }
  });
  for (auto& [volume, tasks] : users) {
    // If all are stopping, the newest knows best. An older one may linger on a dead node.
    if (tasks.front()->desired != TaskState::running)
      std::ranges::stable_sort(tasks, std::greater(),
                               [](const auto& task) { return task->meta.created_at; });
    update_claim(draft, volume, tasks);
  }
  return users.size();
}

bool is_used(const store::View& view, const VolumeClaim& claim) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  if (!service) return false;
  // A slot's VolumeClaim counts as used even if the slot has no task yet. The task may be about to
  // be created, because the tasks of a large service are created in many batches.
  const auto* mode = std::get_if<model::Replicated>(&view.spec_of(*service)->mode);
  bool used = mode && claim.slot <= mode->replicas && !view.next_slot(service->id, claim.slot - 1);
  view.each_task_of_slot(service->id, claim.slot, [&](const store::Row<Task>& task) {
    used = used || std::ranges::count(data::slot_volumes(view, *task), claim.volume) > 0;
  });
  return used;
}

class VolumeClaims final : public Module {
 public:
  explicit VolumeClaims(size_t unused_kept) : unused_kept_(unused_kept) {}

  std::string_view name() const override { return "volume claims"; }

  void start(const store::View&) override {
    added_ = unused_kept_;  // the last leader's count is lost
  }

  void load_task(const store::View& view, const store::Row<Task>& task) override {
    if (!has_started(*task) || (task->ended() && !task->wanted())) return;
    for (const std::string& volume : model::slot_volumes(*task, *view.spec_of(*task))) {
      const store::Row<VolumeClaim> claim = view.get(model::claim_id(*task, volume));
      if (!claim || data::place_of(view, *claim).node != task->node ||
          !task->status.nonlocal_volumes.empty() || !task->status.unwritten_folders.empty())
        budgeted_.defer({task->service, task->slot});
    }
  }

  void on_claim(const store::View&, const Change<model::VolumeClaim>& change) override {
    added_ += !change.before;
  }

  // The row of an anonymous volume may come a batch later than its task's start.
  void on_data(const store::View& view, const Change<model::Data>& change) override {
    if (change.before || !change.after) return;
    for (const model::ServiceMount& mount : change.after->mounts) {
      const auto service = mount.source.empty() ? view.service_by_name(mount.service) : nullptr;
      if (service) budgeted_.insert({service->id, mount.slot});
    }
  }

  void on_task(const store::View& view, const Change<Task>& change) override {
    const Task& task = change.row();
    if (task.status.state < TaskState::starting) return;
    const store::Row<model::ServiceSpec> spec = view.spec_of(task);
    if (!spec) return;
    if (change.before && change.after && (task.ended() || !task.wanted()) &&
        !change.before->ended() &&
        (task.status.unwritten_folders != change.before->status.unwritten_folders ||
         task.status.anonymous_volumes != change.before->status.anonymous_volumes))
      last_looks_.push_back(change);
    size_t volumes = std::ranges::count_if(spec->task.container.mounts, &model::may_be_local) +
                     model::data_binds(spec->task, spec->labels).size();
    if (model::may_keep_anonymous_volumes(*spec))
      volumes += task.status.anonymous_volumes.size() + data::slot_claims(view, task).size();
    if (volumes > kUrgentVolumesMax) {
      budgeted_.insert({task.service, task.slot});
    } else if (volumes > 0) {
      due_.emplace(task.service, task.slot);
    }
  }

  void decide(store::Draft& draft, model::WallTime, Batch& batch) override {
    if (!data::is_migrated(draft)) return;
    for (const Change<Task>& change : std::exchange(last_looks_, {}))
      follow_last_look(draft, change);
    for (const auto& [service, slot] : std::exchange(due_, {})) update_claims(draft, service, slot);
    budgeted_.work_off(draft, batch, [&](const auto& slot, store::Budget& budget) {
      budget.charge(store::kReadsPerWrite + update_claims(draft, slot.first, slot.second));
      return true;
    });
    if (added_ >= unused_kept_ && !next_claim_) {
      added_ = 0;
      next_claim_.emplace();
    }
    if (!next_claim_) return;
    store::Budget budget(draft, batch.backlog);
    batch.unfinished |= !drop_unused(draft, budget);
    batch.backlog -= std::min(batch.backlog, budget.cost());
  }

 private:
  // If there are more unused VolumeClaim rows than the limit allows, erases the oldest. Returns
  // false if `budget`, the work allowed for this batch, ran out first.
  bool drop_unused(store::Draft& draft, store::Budget& budget) {
    draft.walk(*std::exchange(next_claim_, std::nullopt),
               [&](const store::Row<VolumeClaim>& claim) {
                 if (budget.overrun()) {
                   next_claim_ = claim->id;
                   return false;
                 }
                 budget.charge(store::kReadsPerWrite);
                 if (!is_used(draft, *claim)) unused_.emplace(claim->meta.version, claim->id);
                 return true;
               });
    while (unused_.size() > unused_kept_) {
      // The claim may have come into use since an earlier batch found it unused, so check again.
      const store::Row<VolumeClaim> oldest =
          draft.get(unused_.extract(unused_.begin()).value().second);
      if (oldest && !is_used(draft, *oldest)) data::release(draft, oldest->id);
    }
    if (!next_claim_) unused_.clear();
    return !next_claim_;
  }

  size_t unused_kept_;
  size_t added_ = 0;  // claims since drop_unused()
  std::set<std::pair<model::ServiceId, model::Slot>> due_;
  std::vector<Change<Task>> last_looks_;
  // Slots whose volume claims (the records of which node has a slot's local volumes) are updated
  // over several batches, whereas those in `due_` are updated at once. These are slots with many
  // volumes, and slots that a new leader finds when it reads the store.
  DueSet<std::pair<model::ServiceId, model::Slot>> budgeted_;
  // The state of drop_unused() between batches: the next claim to read, and the unused claims found
  // so far, oldest row version first.
  std::optional<model::VolumeClaimId> next_claim_;
  std::set<std::pair<uint64_t, model::VolumeClaimId>> unused_;
};

}  // namespace

std::unique_ptr<Module> make_volume_claims(size_t unused_kept) {
  return std::make_unique<VolumeClaims>(unused_kept);
}

}  // namespace skep::planner
