// The planner module that cleans up after one-off commands.
//
// A client removes its copy of the service when the command has ended. If the client dies, the node
// stops the command, and this module removes the copy, as it does when the service is removed. It also takes every copy out of the records of
// volumes, where a name for each command would pile up.
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/feature.hpp"

#include <algorithm>

#include "core/planner/module.hpp"
#include "core/rules/features.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"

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
        (goes_on && (task->status.state == model::TaskState::running || age < kPreparationMax));
  });
  return !is_in_use;
}

// A record that only the copy has stays: it leads the service's first task to what the command wrote.
void erase_traces(store::Draft& draft, const model::Task& task) {
  for (const store::Row<model::VolumeClaim>& own : store::slot_claims(draft, task)) {
    const auto is_others = [&](const store::Row<model::VolumeClaim>& claim) {
      return claim->service != own->service && claim->node == own->node;
    };
    if (std::ranges::any_of(draft.tagged<model::VolumeClaim>(store::claim_tag(own->volume)),
                            is_others))
      draft.erase(own->id);
  }
  for (const auto& stored :
       draft.tagged<model::VolumeRecord>(store::mounted_by_tag(task.service_name))) {
    model::VolumeRecord row = *stored;
    std::erase_if(row.mounts,
                  [&](const auto& mount) { return mount.service == task.service_name; });
    if (!row.mounts.empty()) draft.put(std::move(row));
  }
}

class Cleanup final : public planner::Module {
 public:
  std::string_view name() const override { return "one-off commands"; }

  void on_service(const store::View& view, const planner::Change<model::Service>& change) override {
    if (change.after &&
        view.spec_of(*change.after)->labels.contains(std::string(model::kAttendedLabel)))
      copies_.insert(change.after->id);
    if (!change.after && !copies_.empty()) removed_.insert(change.before->name);
  }

  void on_task(const store::View&, const planner::Change<model::Task>& change) override {
    if (!change.after && copies_.contains(change.before->service)) erased_.push_back(change.before);
  }

  void decide(store::Draft& draft, model::WallTime now, planner::Batch&) override {
    for (const store::Row<model::Task>& task : std::exchange(erased_, {}))
      erase_traces(draft, *task);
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
  std::vector<store::Row<model::Task>> erased_;
  std::set<std::string> removed_;  // the names of services, since the last decision
  model::WallTime next_check_;
};

std::unique_ptr<planner::Module> make_cleanup(model::IdSource&) {
  return std::make_unique<Cleanup>();
}

}  // namespace

const model::FeatureRules kRules{.name = "one-off", .make_module = &make_cleanup};

}  // namespace skep::one_off
