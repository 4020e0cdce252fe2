// The planner module that keeps the record of where data is (core/model/volume_record.hpp).
//
// A row is expected once a task is assigned, and confirmed when the task starts. It goes if the task
// ends without a container, and with the task if it is named after that. A drain, a scale-down or a
// removed service leaves the row. A task that has ended changes nothing later, so its history can't
// bring back a row that the user has removed.
//
// The rules: docs/reference/semantics.md#the-record-of-volumes
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/planner/module.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::ServiceMount;
using model::Task;
using model::VolumeRecord;
using RecordState = VolumeRecord::State;

// The rows of a task with more mounts than this may be put off to a later batch.
constexpr size_t kUrgentMountsMax = 16;

// Whether every other service that has used the row asks for the driver and the sharing of `assigned`.
bool others_agree(const store::View& view, const VolumeRecord& row, const VolumeRecord& assigned) {
  return std::ranges::all_of(row.mounts, [&](const ServiceMount& other) {
    if (other.service == assigned.mounts.front().service) return true;
    const store::Row<model::Service> service = view.service_by_name(other.service);
    const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : nullptr;
    const model::Mount* mount = spec ? store::mount_in(*spec, other) : nullptr;
    return mount && mount->volume && mount->volume->driver == assigned.driver &&
           model::label_value(mount->volume->labels, model::kSharedLabel) ==
               model::label_value(assigned.labels, model::kSharedLabel);
  });
}

// Returns the stored row with what `assigned`, which is from store::volumes_of(), adds to it.
VolumeRecord merged(const store::View& view, const VolumeRecord& stored,
                    const VolumeRecord& assigned) {
  VolumeRecord row = stored;
  row.hostname = assigned.hostname;
  // A node ignores the options for a volume that it has. So local data stays local, unless all its
  // services say by the label that it was shared all along.
  const bool has_local_data = !row.shared && row.state != RecordState::expected;
  const bool has_label = assigned.labels.contains(std::string(model::kSharedLabel));
  const bool is_relabelled = has_label && row.driver == assigned.driver;
  // Nor does it switch to another share.
  const bool has_other_share =
      row.shared && row.state == RecordState::confirmed && row.driver && assigned.driver &&
      assigned.shared &&
      model::share_address(*row.driver) != model::share_address(*assigned.driver);
  const bool may_change =
      has_local_data ? (is_relabelled || !assigned.shared) && others_agree(view, row, assigned)
                     : !has_other_share;
  const bool is_as_plain = has_local_data && row.driver && assigned.driver &&
                           model::is_plain_volume(*row.driver) &&
                           model::is_plain_volume(*assigned.driver);
  if (assigned.driver && may_change && !is_as_plain) {
    row.driver = assigned.driver;
    if (has_label)
      row.labels.insert_or_assign(std::string(model::kSharedLabel),
                                  model::label_value(assigned.labels, model::kSharedLabel));
    row.shared = row.labels.contains(std::string(model::kSharedLabel))
                     ? model::storage_of(*row.driver, row.labels) == model::Storage::shared
                     : assigned.shared;
  }
  ServiceMount mount = assigned.mounts.front();
  const auto own = std::ranges::find(row.mounts, mount.service, &ServiceMount::service);
  if (own != row.mounts.end()) {
    mount.slot = own->slot;
    mount.used_at = own->used_at;
    *own = std::move(mount);
    return row;
  }
  // What a removed service has asked for its data holds until another asks for the same.
  std::erase_if(row.mounts, [&](const ServiceMount& other) {
    return !view.service_by_name(other.service) &&
           (!model::guards_data(other.labels) || model::guards_data(mount.labels));
  });
  row.mounts.push_back(std::move(mount));
  return row;
}

// Whether the stack of `spec` may become the owner of a row that has none. A scoped user must not gain
// a volume by naming it, unless an administrator has restored it for that stack.
bool may_adopt(const VolumeRecord& row, const model::ServiceSpec& spec) {
  return row.owner.empty() &&
         (row.filled || std::ranges::count(spec.task.guarded_volumes, row.name) == 0) &&
         model::is_mounted_only_by(row, spec.owner);
}

// A stack gains a volume that it declares, and gives up one that it has come to call external.
void settle_owner(VolumeRecord& row, const model::ServiceSpec& spec, bool is_declared) {
  if (is_declared && may_adopt(row, spec)) row.owner = spec.owner;
  if (!is_declared && row.owner == spec.owner) row.owner.clear();
}

// Whether the row is of a network file system, but its node has just mounted something local. Someone
// has then removed the volume there. A node is believed when it says that data is its own.
bool is_plain_by_now(const VolumeRecord& row) {
  return row.shared && !row.reported_shared && row.driver &&
         model::storage_of(*row.driver, {}) == model::Storage::shared &&
         !row.labels.contains(std::string(model::kSharedLabel));
}

// A node names a task's anonymous volumes, and could name new ones for every task.
bool has_too_many_anonymous(const store::View& view, const Task& task) {
  const std::string tag = store::mounted_by_tag(task.service_name, task.slot.number, task.node);
  return view.tagged_ids(store::Kind::volume_record, tag).size() >=
         view.spec_of(task)->task.container.mounts.size() + 2 * model::kImageVolumesMax;
}

// A task starts on a machine that has joined again only if that still has the slot's volumes
// (Task::awaits_expected_volumes). So the row under the machine's former id is settled.
void drop_former_row(store::Draft& draft, const Task& task, const VolumeRecord& row) {
  if (!task.awaits_expected_volumes || std::ranges::count(task.expected_volumes, row.name) == 0)
    return;
  for (const store::Row<VolumeRecord>& other : store::records_named(draft, row.name)) {
    if (other->node != row.node && other->hostname == row.hostname && store::is_lost(draft, *other))
      draft.erase(other->id);
  }
}

bool has_used_volumes(const Task& task) {
  const model::TaskState state = task.status.state;
  return state >= model::TaskState::starting && state <= model::TaskState::failed &&
         (state != model::TaskState::shutdown || task.status.container);
}

// A task's change. A node that is renamed gives new names to the volumes of its next tasks only.
struct Seen {
  store::Row<Task> task;
  bool had_started = false;
};

// Notes in `row` that the task has started with it.
void confirm(store::Draft& draft, const Seen& seen, const VolumeRecord& assigned,
             VolumeRecord& row) {
  const Task& task = *seen.task;
  const std::string& source = assigned.mounts.front().source;
  const bool is_named_by_node =
      !source.empty() && model::mount_text(source, task, *draft.spec_of(task), nullptr).empty();
  if (is_named_by_node && seen.had_started) return;
  // A task makes an empty volume in place of one that is gone, so only a person ends that state.
  if (row.state == RecordState::expected) row.state = RecordState::confirmed;
  row.reported_shared = std::ranges::any_of(task.status.nonlocal_volumes, [&](const auto& name) {
    return name == row.name || name == source;
  });
  const auto finds_unwritten = [&](const store::Row<Task>& user) {
    return !has_used_volumes(*user) || model::is_unwritten(user->status, row.name);
  };
  row.unwritten = finds_unwritten(seen.task) &&
                  std::ranges::all_of(store::tasks_using(draft, row), finds_unwritten);
  row.filled &= !row.unwritten;  // what was put there is only an upload
  if (!assigned.driver && is_plain_by_now(row)) {
    row.shared = false;
    row.driver.reset();
  }
  const auto own = std::ranges::find(row.mounts, task.service_name, &ServiceMount::service);
  if (own != row.mounts.end() && !seen.had_started) {
    own->slot = task.slot.number;
    if (is_named_by_node) own->used_at = task.status.applied_at;
  }
  drop_former_row(draft, task, row);
}

void record_volumes(store::Draft& draft, const Seen& seen) {
  const Task& task = *seen.task;
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  if (!spec || !draft.node(task.node)) return;
  for (const VolumeRecord& assigned : store::volumes_of(draft, task, *spec)) {
    const std::string& source = assigned.mounts.front().source;
    const model::VolumeRecordId id = model::record_id(task.node, assigned.name);
    const store::Row<VolumeRecord> stored = draft.get(id);
    if (task.ended() && model::is_named_by_task(source, task, *spec)) {
      draft.erase(id);
    } else if (task.ended() && !has_used_volumes(task)) {
      // An orphaned task's node has never said how far it came.
      if (stored && stored->state == RecordState::expected &&
          task.status.state != model::TaskState::orphaned &&
          store::tasks_using(draft, *stored).empty())
        draft.erase(id);
    } else if (stored || !source.empty() || !has_too_many_anonymous(draft, task)) {
      // While a task is stopping, a user may forget its row, or a restore may settle it.
      if (!stored && !task.wanted() &&
          (seen.had_started || store::is_silent(draft, task.node) ||
           store::nodes_with_copy(draft, assigned.name).contains(task.node)))
        continue;
      VolumeRecord row = stored ? *stored : assigned;
      // The labels that a removed service had last are more recent than its tasks'.
      if (task.wanted()) settle_owner(row, *spec, !assigned.owner.empty());
      if (stored && draft.service(task.service)) row = merged(draft, row, assigned);
      row.id = id;
      if (has_used_volumes(task)) confirm(draft, seen, assigned, row);
      draft.put(std::move(row));
    }
  }
}

// Writes down a service's labels, for the time when it is removed or no longer has the mount. A stack
// that has taken the service over from `docker stack deploy` gets its volumes too.
void keep_labels(store::Draft& draft, const model::ServiceSpec& spec) {
  for (const auto& stored : draft.tagged<VolumeRecord>(store::mounted_by_tag(spec.name))) {
    VolumeRecord row = *stored;
    for (ServiceMount& mount : row.mounts) {
      if (mount.service != spec.name) continue;
      mount.labels = store::labels_of(spec, mount);
      const model::Mount* own = store::mount_in(spec, mount);
      const bool is_declared =
          own && own->volume && model::stack_name(own->volume->labels) == spec.owner;
      if (own || mount.source.empty()) settle_owner(row, spec, is_declared || mount.source.empty());
    }
    draft.put(std::move(row));
  }
}

// Of a removed node's rows, only those stay about which a person must decide.
void drop_unguarded(store::Draft& draft, model::NodeId node) {
  const auto is_guarded = [&](const ServiceMount& mount) {
    return model::guards_data(store::labels_of(draft, mount));
  };
  for (const store::Row<VolumeRecord>& row : store::records_on(draft, node)) {
    if (store::standby_of(draft, node, row->name)) continue;
    if (row->unwritten ||
        (!model::guards_data(row->labels) && std::ranges::none_of(row->mounts, is_guarded)))
      draft.erase(row->id);
  }
}

class VolumeRecords final : public Module {
 public:
  std::string_view name() const override { return "volume records"; }

  void start(const store::View&) override {}

  void load_task(const store::View& view, const store::Row<Task>& task) override {
    if (!task->ended() && mounts_of(view, *task) > 0) budgeted_.defer(task->id);
  }

  void on_task(const store::View& view, const Change<Task>& change) override {
    if (!change.after || (change.before && change.before->ended())) return;
    const size_t mounts = mounts_of(view, *change.after);
    const model::TaskId id = change.after->id;
    // A task that gets its slot back when its lost node returns counts as starting, because a
    // restore may have removed its rows meanwhile.
    const bool had_started = change.before && has_used_volumes(*change.before) &&
                             (change.before->wanted() || !change.after->wanted());
    if (mounts > kUrgentMountsMax) {
      budgeted_.insert(id);
      if (!had_started) starting_.insert(id);
    } else if (mounts > 0) {
      due_.try_emplace(id, Seen{nullptr, had_started}).first->second.task = change.after;
    }
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const store::Row<model::ServiceSpec> before =
        change.before ? view.spec_of(*change.before) : nullptr;
    if (!before) return;
    const store::Row<model::ServiceSpec> last = change.after ? view.spec_of(*change.after) : before;
    if (!change.after ||
        (last != before &&
         (last->owner != before->owner ||
          model::data_labels_in(last->labels) != model::data_labels_in(before->labels) ||
          last->task.container.mounts != before->task.container.mounts)))
      changed_specs_.push_back(last);
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    if (!change.after) removed_nodes_.push_back(change.before->id);
  }

  void decide(store::Draft& draft, model::WallTime, Batch& batch) override {
    for (const auto& spec : std::exchange(changed_specs_, {})) keep_labels(draft, *spec);
    for (const auto& one : std::exchange(due_, {})) record_volumes(draft, one.second);
    for (const model::NodeId node : std::exchange(removed_nodes_, {})) drop_unguarded(draft, node);
    budgeted_.work_off(draft, batch, [&](model::TaskId id, store::Budget& budget) {
      const bool had_started = starting_.erase(id) == 0;
      if (const store::Row<Task> task = draft.task(id)) {
        budget.charge(mounts_of(draft, *task));
        record_volumes(draft, {task, had_started});
      }
      return true;
    });
  }

 private:
  // How many rows the task may have; 0 until it has a node.
  static size_t mounts_of(const store::View& view, const Task& task) {
    const store::Row<model::ServiceSpec> spec = task.node ? view.spec_of(task) : nullptr;
    if (!spec) return 0;
    return task.status.anonymous_volumes.size() +
           std::ranges::count_if(spec->task.container.mounts, [](const model::Mount& mount) {
             return mount.type == model::MountType::volume || model::is_data_bind(mount);
           });
  }

  std::map<model::TaskId, Seen> due_;  // with the rows, because an ended task may be erased
  DueSet<model::TaskId> budgeted_;
  std::set<model::TaskId> starting_;  // those of `budgeted_` that hadn't started before
  std::vector<store::Row<model::ServiceSpec>> changed_specs_;
  std::vector<model::NodeId> removed_nodes_;
};

}  // namespace

std::unique_ptr<Module> make_volume_records() {
  return std::make_unique<VolumeRecords>();
}

}  // namespace skep::planner
