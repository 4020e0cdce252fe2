// The planner module that tells core/data/changes.hpp what tasks, services and nodes have done.
//
// Until all managers are upgraded it only takes notes. It then migrates the rows, and catches up.
//
// The rules: docs/internals/data.md
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/data/changes.hpp"
#include "core/planner/module.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"

namespace skep::planner {
namespace {

using model::Task;

// The rows of a task with more mounts than this may be put off to a later batch.
constexpr size_t kUrgentMountsMax = 16;

struct Seen {
  store::Row<Task> task;
  data::Start start = data::Start::just_now;
};

// A person's removal that the managers can't accept, because a task should have the volume, is a loss.
void note_removals(store::Draft& draft, const Change<model::Node>& change, model::IdSource& ids,
                   model::WallTime now) {
  for (const model::RemovedVolume& volume : change.after->description.removed_volumes) {
    if (std::ranges::count(change.before->description.removed_volumes, volume) > 0) continue;
    const model::Data told{.id = volume.id, .name = volume.name, .node = change.after->id};
    for (const auto kind : {model::VolumeNews::Kind::removed, model::VolumeNews::Kind::gone}) {
      if (data::note(draft, {kind, told}, ids, now)) break;
    }
  }
}

class VolumeRecords final : public Module {
 public:
  explicit VolumeRecords(model::IdSource& ids) : ids_(ids) {}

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
    // restore may have removed its rows meanwhile. So does one that first writes to an anonymous volume.
    const bool had_started =
        change.before && data::has_used_volumes(*change.before) &&
        (change.before->wanted() || !change.after->wanted()) &&
        change.before->status.anonymous_volumes == change.after->status.anonymous_volumes;
    if (mounts > kUrgentMountsMax) {
      budgeted_.insert(id);
      if (!had_started) starting_.insert(id);
    } else if (mounts > 0) {
      const data::Start start = had_started ? data::Start::earlier : data::Start::just_now;
      due_.try_emplace(id, Seen{nullptr, start}).first->second.task = change.after;
    }
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const store::Row<model::ServiceSpec> before =
        change.before ? view.spec_of(*change.before) : nullptr;
    if (!before) {
      const store::Row<model::ServiceSpec> first =
          change.after ? view.spec_of(*change.after) : nullptr;
      if (first && !first->owner.empty() && !first->task.container.mounts.empty())
        changed_specs_.push_back({first, first});
      return;
    }
    const store::Row<model::ServiceSpec> last = change.after ? view.spec_of(*change.after) : before;
    if (!before->task.container.mounts.empty() &&
        model::stops_sharing(*before, change.after ? last.get() : nullptr))
      parted_.push_back(before->name);
    if (!change.after ||
        (last != before &&
         (last->owner != before->owner ||
          model::stack_name(last->labels) != model::stack_name(before->labels) ||
          model::data_labels_in(last->labels) != model::data_labels_in(before->labels) ||
          last->task.container.mounts != before->task.container.mounts)))
      changed_specs_.push_back({before, last});
  }

  void on_node(const store::View& view, const Change<model::Node>& change) override {
    // A person may have given up the data of a task that has outlasted its node's absence.
    if (change.before && change.after && change.before->is_down() && !change.after->is_down())
      view.each_task_of_node(change.after->id, [&](const auto& task) { load_task(view, task); });
    const auto facts = [](const model::Node& node) {
      return std::tuple(node.has_left(), node.description.hostname,
                        node.description.removed_volumes);
    };
    if (!change.before || !change.after || facts(*change.before) != facts(*change.after))
      changed_nodes_.push_back(change);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    if (!has_migrated_) {
      if (!data::is_migrated(draft)) return;
      data::migrate(draft, ids_);
      has_migrated_ = true;
    }
    for (const auto& [before, after] : std::exchange(changed_specs_, {}))
      data::follow_service(draft, *before, *after);
    for (const std::string& service : std::exchange(parted_, {}))
      data::part_replicas(draft, service);
    for (const auto& [id, seen] : std::exchange(due_, {}))
      data::follow_task(draft, *seen.task, seen.start, now);
    for (const Change<model::Node>& change : std::exchange(changed_nodes_, {})) {
      for (const store::Row<model::Node>& node : {change.before, change.after}) {
        if (node) data::follow_node(draft, node->id, node->description.hostname);
      }
      if (change.before && change.after) note_removals(draft, change, ids_, now);
    }
    budgeted_.work_off(draft, batch, [&](model::TaskId id, store::Budget& budget) {
      const data::Start start =
          starting_.erase(id) == 0 ? data::Start::earlier : data::Start::just_now;
      if (const store::Row<Task> task = draft.task(id)) {
        budget.charge(mounts_of(draft, *task));
        data::follow_task(draft, *task, start, now);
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

  model::IdSource& ids_;
  bool has_migrated_ = false;
  std::map<model::TaskId, Seen> due_;  // with the rows, because an ended task may be erased
  DueSet<model::TaskId> budgeted_;
  std::set<model::TaskId> starting_;  // those of `budgeted_` that hadn't started before
  std::vector<Change<model::ServiceSpec>> changed_specs_;
  std::vector<std::string> parted_;  // names of services
  std::vector<Change<model::Node>> changed_nodes_;
};

}  // namespace

std::unique_ptr<Module> make_volume_records(model::IdSource& ids) {
  return std::make_unique<VolumeRecords>(ids);
}

}  // namespace skep::planner
