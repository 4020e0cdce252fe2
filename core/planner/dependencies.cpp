// The planner module that unblocks services once their dependencies are met
// (core/update/conditions.hpp).
//
// The request that stores a new spec version sets Service::wait. This module keeps that field
// current and finally clears it. It never sets it again, so a dependency that fails later blocks
// nothing. A waiting service is checked when it, a dependency, a dependency's task or a node
// changes. It is then removed from the index of waiting services, and added back if it must still
// wait.
//
// The rules: docs/reference/semantics.md#dependencies
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>
#include <string>
#include <utility>

#include "core/base/text.hpp"
#include "core/planner/module.hpp"
#include "core/rules/modes.hpp"
#include "core/update/conditions.hpp"

namespace skep::planner {
namespace {

class Dependencies final : public Module {
 public:
  std::string_view name() const override { return "dependencies"; }

  void on_task(const store::View&, const Change<model::Task>& change) override {
    follow_task(change.row());
  }

  void on_node(const store::View& view, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    if (before && after && !model::fit_may_differ(*before, *after)) return;
    while (!waiting_.empty()) wake(waiting_.begin()->first);
    if (awaited_.empty() || !before) return;
    view.each_task_of_node(before->id, [this](const auto& task) { follow_task(*task); });
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    wake(change.row().name);
    if (after && after->wait) due_.insert(after->id);
    if (!before) return;
    const bool same_spec = after && before->spec_version == after->spec_version;
    if (!same_spec || model::is_rebalancing(*before) != model::is_rebalancing(*after))
      awaited_.erase(before->id);
    if (!before->wait || (same_spec && after->wait)) return;
    // This service no longer waits, so remove its dependencies from awaited_. Other services may
    // still be waiting for the same dependencies. wake() queues those services for a check, which
    // adds the dependencies back.
    for (const model::Dependency& dependency : view.spec_of(*before)->settings.dependencies) {
      wake(dependency.service);
      if (const auto other = view.service_by_name(dependency.service)) awaited_.erase(other->id);
    }
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    due_.work_off(draft, batch, [&](model::ServiceId id, store::Budget& budget) {
      const store::Row<model::Service> row = draft.service(id);
      if (!row || !row->wait) return true;
      model::Service service = *row;
      if (!update::recheck_wait(draft, service, awaited_, now, budget)) return false;
      if (service.wait) {
        for (const model::Dependency& dependency : draft.spec_of(service)->settings.dependencies)
          waiting_[model::lower_case(dependency.service)].insert(id);
      }
      draft.put(std::move(service));
      return true;
    });
  }

 private:
  void follow_task(const model::Task& task) {
    const auto awaited = awaited_.find(task.service);
    if (awaited == awaited_.end()) return;
    awaited->second.slot_changed(task.slot);
    wake(task.service_name);
  }

  void wake(std::string_view dependency) {
    if (waiting_.empty()) return;
    if (const auto entry = waiting_.extract(model::lower_case(dependency))) {
      for (const model::ServiceId id : entry.mapped()) due_.insert(id);
    }
  }

  // Maps a service's name, in lower case, to the waiting services that depend on it.
  std::map<std::string, std::set<model::ServiceId>> waiting_;
  update::AwaitedServices awaited_;
  DueSet<model::ServiceId> due_;
};

}  // namespace

std::unique_ptr<Module> make_dependencies() {
  return std::make_unique<Dependencies>();
}

}  // namespace skep::planner
