// The planner loop and the module list.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/planner.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <string>

#include "core/base/text.hpp"
#include "core/rules/features.hpp"

namespace skep::planner {
namespace {

// Calls `handler` of each module, if the change is of the handler's type.
template <class T>
void notify(const Modules& modules, void (Module::*handler)(const store::View&, const Change<T>&),
            const store::View& view, const store::RowChange& change) {
  if (const auto* typed = std::get_if<Change<T>>(&change)) {
    for (const auto& module : modules) ((*module).*handler)(view, *typed);
  }
}

}  // namespace

void Module::start(const store::View& view) {
  view.each_network([&](const auto& row) { on_network(view, {nullptr, row}); });
  view.each_service([&](const auto& row) { on_service(view, {nullptr, row}); });
  view.each_node([&](const auto& row) { on_node(view, {nullptr, row}); });
}

// The modules run in this order. Updates must come after placement, because an update may stop a
// serving task early only if placement found no room for its successor. The tasks that an update
// creates are placed in the planner's next iteration.
Modules standard_modules(model::IdSource& ids, model::FindTimeZone find_zone) {
  Modules modules;
  modules.push_back(make_volume_records(ids));
  modules.push_back(make_volume_claims());  // early, while an ended task is still wanted
  modules.push_back(make_evictions(ids));
  modules.push_back(make_restarts(ids));
  modules.push_back(make_services(ids));
  modules.push_back(make_dependencies());  // after services, which gives a job its next slots
  modules.push_back(make_addresses());
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (feature->make_module) modules.push_back(feature->make_module(ids));
  }
  modules.push_back(make_node_keys());
  modules.push_back(make_placement());
  modules.push_back(make_updates(ids));
  modules.push_back(make_placement_groups(ids));
  modules.push_back(make_schedules(find_zone));  // after services, which ends the last run
  modules.push_back(make_operations(ids));
  modules.push_back(make_volume_attachments(ids));
  modules.push_back(make_deploys(ids));
  modules.push_back(make_log_nodes());
  modules.push_back(make_root_rotation());
  modules.push_back(make_feature_level());
  modules.push_back(make_data_paths());
  return modules;
}

void Planner::reset(const store::View& view) {
  invalidate();
  while (!load(view)) continue;
}

Modules Planner::invalidate() {
  loading_ = Loading();
  return std::exchange(modules_, {});
}

bool Planner::load(const store::View& view) {
  if (!loading_) return true;
  if (modules_.empty()) {
    modules_ = make_modules_();
    for (const auto& module : modules_) module->start(view);
    unfinished_ = true;
  }
  size_t reads = 0;
  const auto read_on = [&](auto& cursor, auto load_row) {
    if (!cursor) return;
    view.walk(*std::exchange(cursor, std::nullopt), [&](const auto& row) {
      if (++reads > batch_reads_) {
        cursor = row->id;
        return false;
      }
      if constexpr (requires { view.weight_of(*row); }) reads += view.weight_of(*row) - 1;
      for (const auto& module : modules_) ((*module).*load_row)(view, row);
      return true;
    });
  };
  read_on(loading_->claim, &Module::load_claim);
  read_on(loading_->task, &Module::load_task);
  if (!loading_->claim && !loading_->task) loading_.reset();
  return !loading_;
}

Status Planner::run(store::Draft& draft, model::WallTime now) {
  SKEP_ASSERT(!loading_, "the planner has read all rows before it decides");
  notify_modules(draft);
  std::vector<Batch> batches(modules_.size(), Batch(batch_reads_));
  std::set<std::string_view> unsettled;
  for (int round = 0; round < kRoundsMax; ++round) {
    unsettled.clear();
    for (size_t i = 0; i < modules_.size(); ++i) {
      modules_[i]->decide(draft, now, batches[i]);
      if (notify_modules(draft)) unsettled.insert(modules_[i]->name());
    }
    unfinished_ = std::ranges::any_of(
        batches, [](const Batch& batch) { return batch.unfinished || batch.deadlines == 0; });
    if (unsettled.empty()) return {};
  }
  std::string names;
  for (const std::string_view name : unsettled) {
    model::append_item(names, ", ", name);
  }
  return fail(
      ErrorKind::internal,
      fmt::format("the planner did not converge after {} rounds; still changing something: {}",
                  kRoundsMax, names));
}

std::optional<model::WallTime> Planner::next_deadline() const {
  std::optional<model::WallTime> next;
  for (const auto& module : modules_) {
    const std::optional<model::WallTime> own = module->next_deadline();
    if (own && (!next || *own < *next)) next = own;
  }
  return next;
}

bool Planner::notify_modules(store::Draft& draft) {
  const std::vector<store::RowChange> journal = draft.take_journal();
  for (const store::RowChange& change : journal) {
    notify(modules_, &Module::on_cluster, draft, change);
    notify(modules_, &Module::on_network, draft, change);
    notify(modules_, &Module::on_node, draft, change);
    notify(modules_, &Module::on_secret, draft, change);
    notify(modules_, &Module::on_service, draft, change);
    notify(modules_, &Module::on_claim, draft, change);
    notify(modules_, &Module::on_data, draft, change);
    notify(modules_, &Module::on_operation, draft, change);
    notify(modules_, &Module::on_volume, draft, change);
    notify(modules_, &Module::on_task, draft, change);
    for (const auto& module : modules_) module->on_row(draft, change);
  }
  return !journal.empty();
}

}  // namespace skep::planner
