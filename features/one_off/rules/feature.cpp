// The planner module that gives a one-off command its service's data, and cleans up after it.
//
// A client removes its copy of the service when the command has ended. If the client dies, the node
// stops the command, and this module removes the copy, as it does when the service is removed. It also takes every copy out of the records of
// volumes, where a name for each command would pile up.
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/feature.hpp"

#include <algorithm>

#include "core/data/changes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/planner/module.hpp"
#include "core/rules/features.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"
#include "features/one_off/rules/copy.hpp"

namespace skep::one_off {
namespace {

constexpr std::chrono::seconds kCheckPeriod{10};
constexpr std::chrono::seconds kIdleMax{30};  // in which a client reads why its task has ended
constexpr std::chrono::minutes kPreparationMax{60};  // for a large image on a slow link

bool is_abandoned(const store::View& view, const model::Service& copy, model::WallTime now) {
  bool is_in_use = !copy.meta.created_at || now - copy.meta.created_at < kIdleMax;
  view.each_task_of_service(copy.id, [&](const store::Row<model::Task>& task) {
    const model::Nanoseconds age = now - task->status.applied_at;
    const bool goes_on = task->node && task->wanted() && !task->ended();
    is_in_use |=
        age < kIdleMax ||
        (task->wanted() && task->status.conditions.has(model::ConditionKind::awaits_operation)) ||
        (goes_on && (task->status.state == model::TaskState::running || age < kPreparationMax));
  });
  return !is_in_use;
}

// A record that only the copy has stays: it leads a later service to what the command wrote.
void erase_traces(store::Draft& draft, const model::Task& task) {
  for (const store::Row<model::VolumeClaim>& own : data::slot_claims(draft, task)) {
    if (data::claims_on(draft, own->data).size() > 1) data::release(draft, own->id);
  }
  data::forget_service(draft, task.service_name);
}

void share_claims(store::Draft& draft, const model::Service& copy) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(copy);
  const auto source =
      draft.service_by_name(model::label_value(spec->labels, model::kAttendedLabel));
  if (!source) return;
  const model::Task task{.service_name = copy.name, .slot = model::Slot(1)};
  for (const data::ClaimRow& claim : claims_for(draft, *source, *spec)) {
    if (!draft.get(model::claim_id(task, claim->volume)))
      data::claim(draft, task, claim->volume, *data::of(draft, *claim));
  }
}

// A command may be the first to write to its service's volumes. The first replica must then find them, and
// the service's labels say whether a backup saves them.
void pass_data_on(store::Draft& draft, const model::Task& task) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  const store::Row<model::Service> source =
      spec ? draft.service_by_name(model::label_value(spec->labels, model::kAttendedLabel))
           : nullptr;
  if (!source) return;
  model::Task first = orchestrator::make_task(*source, source->job ? 0 : 1, {}, {});
  first.node = task.node;
  if (model::is_global(draft.spec_of(*source)->mode)) first.slot = task.node;
  data::follow_stand_in(draft, task, first);
}

// Whether its service's data is on another node by now, and the command has none of its own under that name: it has
// found a folder unwritten, or has yet to start, and has no claim that would lead it there.
bool is_left_behind(const store::View& view, const model::Service& copy) {
  const auto source =
      view.service_by_name(model::label_value(view.spec_of(copy)->labels, model::kAttendedLabel));
  if (!source) return false;
  bool found = false;
  for (const data::ClaimRow& claim :
       data::slot_claims(view, {.service_name = source->name, .slot = source->job ? 0U : 1U})) {
    const data::DataRow row = data::of(view, *claim);
    view.each_task_of_service(copy.id, [&](const store::Row<model::Task>& task) {
      if (!task->node || task->ended() || task->node == row->node || task->node == row->heir)
        return;
      found |=
          model::is_unwritten(task->status, claim->volume) ||
          (!data::has_used_volumes(*task) && !view.get(model::claim_id(*task, claim->volume)) &&
           data::mounts_volume(view, *task, row->name));
    });
  }
  return found;
}

class Cleanup final : public planner::Module {
 public:
  std::string_view name() const override { return "one-off commands"; }

  void on_service(const store::View& view, const planner::Change<model::Service>& change) override {
    if (change.after &&
        view.spec_of(*change.after)->labels.contains(std::string(model::kAttendedLabel)) &&
        copies_.insert(change.after->id).second)
      created_.push_back(change.after->id);
    if (!change.after && !copies_.empty()) removed_.insert(change.before->name);
  }

  void on_task(const store::View&, const planner::Change<model::Task>& change) override {
    if (!copies_.contains(change.row().service)) return;
    may_be_apart_ = true;
    if (!change.after) {
      erased_.push_back(change.before);
    } else if (data::has_used_volumes(*change.after) &&
               (!change.before || !change.before->ended())) {
      started_.push_back(change.after);
    }
  }

  void on_claim(const store::View&, const planner::Change<model::VolumeClaim>&) override {
    may_be_apart_ = true;
  }

  void decide(store::Draft& draft, model::WallTime now, planner::Batch&) override {
    if (data::is_migrated(draft)) {
      for (const model::ServiceId id : std::exchange(created_, {})) {
        if (const store::Row<model::Service> copy = draft.service(id)) share_claims(draft, *copy);
      }
      for (const store::Row<model::Task>& task : std::exchange(started_, {}))
        pass_data_on(draft, *task);
      for (const store::Row<model::Task>& task : std::exchange(erased_, {}))
        erase_traces(draft, *task);
    }
    for (const auto id : std::exchange(may_be_apart_, false) ? copies_ : decltype(copies_)()) {
      const store::Row<model::Service> copy = draft.service(id);
      if (copy && is_left_behind(draft, *copy)) draft.erase(id);
    }
    const std::set<std::string> removed = std::exchange(removed_, {});
    for (const model::ServiceId id : removed.empty() ? std::set<model::ServiceId>() : copies_) {
      const store::Row<model::Service> copy = draft.service(id);
      if (copy &&
          removed.contains(model::label_value(draft.spec_of(*copy)->labels, model::kAttendedLabel)))
        draft.erase(id);
    }
    if (now < next_check_) return;
    next_check_ = now + kCheckPeriod;
    std::erase_if(copies_, [&](model::ServiceId id) {
      const store::Row<model::Service> copy = draft.service(id);
      if (copy && is_abandoned(draft, *copy, now)) draft.erase(id);
      return !copy && !draft.next_slot(id, std::nullopt);
    });
  }

  std::optional<model::WallTime> next_deadline() const override {
    return copies_.empty() ? std::nullopt : std::optional(next_check_);
  }

 private:
  std::set<model::ServiceId> copies_;  // until they and their tasks are gone
  std::vector<model::ServiceId> created_;
  std::vector<store::Row<model::Task>> started_, erased_;
  std::set<std::string> removed_;  // the names of services, since the last decision
  bool may_be_apart_ = false;
  model::WallTime next_check_;
};

std::unique_ptr<planner::Module> make_cleanup(model::IdSource&) {
  return std::make_unique<Cleanup>();
}

}  // namespace

const model::FeatureRules kRules{.name = "one-off", .make_module = &make_cleanup};

}  // namespace skep::one_off
