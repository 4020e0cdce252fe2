// When a node's state changes, this looks at all fences and all writers. Without those it does nothing.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/rules/rows.hpp"

#include <algorithm>
#include <tuple>

#include "core/data/fences.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/networks.hpp"
#include "core/scheduler/filters.hpp"
#include "core/store/volumes.hpp"

namespace skep::fence {
namespace {

using Phase = model::Fence::Phase;

bool is_gone(const store::View& view, model::NodeId id) {
  return !view.node(id) || view.node(id)->has_left();
}

// Follows the fence's three nodes.
void tend(store::Draft& draft, model::Fence fence) {
  if (fence.phase == Phase::over) {
    std::erase_if(fence.untold, [&](model::NodeId one) { return is_gone(draft, one); });
    return fence.untold.empty() ? draft.erase(fence.id) : draft.put(std::move(fence));
  }
  if (is_gone(draft, fence.node)) return data::close_fence(draft, std::move(fence));
  const store::Row<model::Node> node = draft.node(fence.node);
  if (node->is_down()) return;
  fence.heard_at = {};
  fence.is_announced = node->is_shutting_down() || node->status.away_until;
  draft.put(fence);
  const auto is_there = [&](model::NodeId one) { return data::can_witness(draft.node(one)); };
  if (fence.phase > Phase::armed || !std::ranges::all_of(fence.witnesses, is_there) ||
      !data::quorum_outlives(draft, fence.node))
    data::lift_fence(draft, std::move(fence));
}

// A task that may run nowhere else gains nothing by a pause.
bool may_run_elsewhere(const store::View& view, const model::Service& service, model::NodeId node) {
  const auto constraints =
      scheduler::demand_of(view, *view.spec_of(service), {service.id, service.spec_version})
          .constraints;
  return nullptr != view.first<model::Node>([&](const model::Node& other) {
    return other.id != node && !other.has_left() && model::matches_all(constraints, other);
  });
}

bool had_company(const model::ServiceSpec& spec) {
  return model::concurrent_tasks(spec) > 1 || model::allows_overlap(spec);
}

class Rows final : public planner::Module {
 public:
  explicit Rows(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "fences"; }
  void start(const store::View&) override {}

  void load_task(const store::View& view, const store::Row<model::Task>& task) override {
    if (orchestrator::may_still_write(view, *task)) due_tasks_.insert(task->id);
  }
  void on_task(const store::View& view, const planner::Change<model::Task>& change) override {
    const auto& [before, after] = change;
    if (before && after && before->status.state == after->status.state &&
        before->is_fenced == after->is_fenced && before->desired == after->desired &&
        before->node == after->node &&
        before->status.unwritten_folders == after->status.unwritten_folders)
      return;
    if (writers_.contains(change.row().id) ||
        (after && orchestrator::may_still_write(view, *after)))
      due_tasks_.insert(change.row().id);
  }
  void on_claim(const store::View& view,
                const planner::Change<model::VolumeClaim>& change) override {
    if (const auto service = view.service_by_name(change.row().service)) {
      view.each_task_of_slot(service->id, change.row().slot, [&](const auto& task) {
        on_task(view, {nullptr, task});
      });
    }
  }
  void on_service(const store::View& view, const planner::Change<model::Service>& change) override {
    if (!change.before || !change.after ||
        change.before->spec_version == change.after->spec_version)
      return;
    for (const model::TaskId id : writers_) {
      if (const auto task = view.task(id); task && task->service == change.after->id)
        due_tasks_.insert(id);
    }
    if (view.spec_of(*change.after)->task.container.mounts.empty()) return;
    view.each_task_of_service(change.after->id, [&](const store::Row<model::Task>& task) {
      if (writers_.contains(task->id) || !orchestrator::may_still_write(view, *task)) return;
      due_tasks_.insert(task->id);
      newly_alone_.insert(task->id);
    });
  }
  void on_cluster(const store::View& view, const planner::Change<model::Cluster>& change) override {
    if (change.before && change.after &&
        change.before->feature_level != change.after->feature_level)
      view.each_task([&](const auto& task) { load_task(view, task); });
  }
  void on_node(const store::View&, const planner::Change<model::Node>& change) override {
    const auto facts = [](const model::Node& node) {
      return std::tuple(node.status.state, node.has_left(), node.is_shutting_down(),
                        node.status.away_until, node.manager.has_value(),
                        model::tunnel_address(node), node.description.feature_level);
    };
    all_due_ |= !change.before || !change.after || facts(*change.before) != facts(*change.after) ||
                model::constraint_values_differ(*change.before, *change.after);
  }
  void on_row(const store::View&, const store::RowChange& any) override {
    const auto* change = std::get_if<planner::Change<model::Fence>>(&any);
    if (!change || !change->after) return;
    due_fences_.insert(change->after->id);
    if (change->after->task) due_tasks_.insert(change->after->task);
  }

  void decide(store::Draft& draft, model::WallTime, planner::Batch& batch) override {
    if (std::exchange(all_due_, false)) {
      draft.each<model::Fence>([&](const data::FenceRow& fence) {
        on_row(draft, planner::Change<model::Fence>{nullptr, fence});
      });
      for (const model::TaskId id : writers_) due_tasks_.insert(id);
    }
    for (const model::FenceId id : std::exchange(due_fences_, {})) {
      if (const data::FenceRow fence = draft.get(id)) tend(draft, *fence);
    }
    due_tasks_.work_off(draft, batch, [&](model::TaskId id, store::Budget& budget) {
      budget.charge(store::kReadsPerWrite);
      check(draft, id);
      return true;
    });
  }

 private:
  void check(store::Draft& draft, model::TaskId id) {
    const store::Row<model::Task> task = draft.task(id);
    // A task that was lost as one of several writers doesn't hold up the one that is left of them.
    if (newly_alone_.erase(id) > 0 && task && !task->wanted() &&
        had_company(*draft.spec_of(*task)) && store::is_silent(draft, task->node)) {
      model::Task settled = *task;
      settled.is_fenced = true;
      return draft.put(std::move(settled));
    }
    if (task && orchestrator::may_still_write(draft, *task)) {
      writers_.insert(id);
      const store::Row<model::Service> service = draft.service(task->service);
      const model::Nanoseconds grace =
          draft.spec_of(*service)->settings.node_loss_grace.value_or(model::kNodeLossGraceDefault);
      return data::keep_fence(draft,
                              {.node = task->node,
                               .task = id,
                               .wait = grace,
                               .may_replace = may_run_elsewhere(draft, *service, task->node)},
                              {}, ids_);
    }
    writers_.erase(id);
    const bool goes_on = task && !task->ended() && !task->is_fenced;
    for (const data::FenceRow& fence : draft.tagged<model::Fence>(store::name_tag(id.str()))) {
      if (fence->task == id) (goes_on ? data::lift_fence : data::close_fence)(draft, *fence);
    }
  }

  model::IdSource& ids_;
  std::set<model::TaskId> newly_alone_;  // by a change of their service, and not yet checked
  bool all_due_ = true;
  std::set<model::TaskId> writers_;
  planner::DueSet<model::TaskId> due_tasks_;
  std::set<model::FenceId> due_fences_;
};

}  // namespace

std::unique_ptr<planner::Module> make_rows(model::IdSource& ids) {
  return std::make_unique<Rows>(ids);
}

}  // namespace skep::fence
