// Gives each service the slots that its mode asks for (core/orchestrator/modes.hpp).
//
// A service is reconciled when its spec changes, and a job also when one of its tasks begins or
// ends. A change of a node concerns only that node's slot in each global service or job. The
// rolling update (updates.cpp) decides which spec the tasks run.
// A new spec begins a new reconciliation, even if the last one hasn't ended.
//
// The rules: docs/reference/semantics.md#slots
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>
#include <utility>

#include "core/orchestrator/reconcile.hpp"
#include "core/planner/module.hpp"
#include "core/rules/modes.hpp"

namespace skep::planner {
namespace {

class Services final : public Module {
 public:
  explicit Services(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "services"; }

  void start(const store::View& view) override {
    view.each_service([&](const store::Row<model::Service>& service) {
      due_.defer(service->id);
      on_service(view, {nullptr, service});
    });
  }

  // A removed service's row is erased before its tasks, so a new leader may find tasks without a
  // service. Queue that service's id anyway, so that its remaining tasks get removed.
  void load_task(const store::View&, const store::Row<model::Task>& task) override {
    if (reconcilers_.try_emplace(task->service).second) due_.defer(task->service);
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    if (!before || !after || model::fit_may_differ(*before, *after))
      changed_nodes_.insert(change.row().id);
  }

  void on_task(const store::View&, const Change<model::Task>& change) override {
    const auto& [before, after] = change;
    if (before && after && before->ended() == after->ended() && before->desired == after->desired &&
        (before->gave_up || !after->gave_up))
      return;
    const auto reconciler = reconcilers_.find(change.row().service);
    if (reconciler == reconcilers_.end()) return;
    reconciler->second.slot_changed(change.row().slot);
    due_.insert(reconciler->first);
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (before && after && before->spec_version == after->spec_version) return;
    const model::ServiceId id = change.row().id;
    reconcilers_[id] = {};
    due_.insert(id);
    if (!after) {
      global_.erase(id);
      return;
    }
    if (model::is_global(view.spec_of(*after)->mode)) global_.insert(id);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    due_.work_off(draft, batch, [&](model::ServiceId id, store::Budget& budget) {
      budget.set_weight(draft.weight_max(id));
      if (!reconcilers_[id].advance(draft, id, now, ids_, budget)) return false;
      const store::Row<model::Service> service = draft.service(id);
      if (!service || !service->job) reconcilers_.erase(id);
      return true;
    });
    for (const model::NodeId node : std::exchange(changed_nodes_, {})) {
      for (const model::ServiceId service : global_) {
        orchestrator::reconcile_node(draft, service, node, now, ids_);
      }
    }
  }

 private:
  model::IdSource& ids_;
  std::set<model::ServiceId> global_;  // the global services and global jobs
  // The reconcilers of the services queued in due_. A job keeps its reconciler afterwards too.
  std::map<model::ServiceId, orchestrator::Reconciler> reconcilers_;
  DueSet<model::ServiceId> due_;
  std::set<model::NodeId> changed_nodes_;
};

}  // namespace

std::unique_ptr<Module> make_services(model::IdSource& ids) {
  return std::make_unique<Services>(ids);
}

}  // namespace skep::planner
