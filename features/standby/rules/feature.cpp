// What standbys add to the core: labels, a planner module, one write, and a check of the status.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/feature.hpp"

#include <fmt/core.h>

#include "core/data/where.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/automatic.hpp"
#include "features/standby/rules/jobs.hpp"
#include "features/standby/rules/requests.hpp"
#include "features/standby/rules/rows.hpp"
#include "features/standby/rules/standing.hpp"

namespace skep::standby {
namespace {

constexpr uint64_t kReplicasMax = 100;  // each costs the managers two writes for each copy

Status validate(const model::ServiceSpec& spec) {
  SKEP_TRY(period_of(spec.labels));
  const auto* mode = std::get_if<model::Replicated>(&spec.mode);
  if (!mode || mode->replicas > kReplicasMax)
    return fail(ErrorKind::invalid,
                "label skep.standby needs a replicated service with at most 100 replicas");
  if (model::label_value(spec.labels, model::kVolumesLabel) == "move")
    return fail(ErrorKind::invalid,
                "with skep.volumes=move a replica starts without its data, so remove that label or "
                "skep.standby");
  return {};
}

void warn(const model::ServiceSpec* before, const model::ServiceSpec& spec,
          std::vector<std::string>& warnings) {
  const bool had_label = before && period_of(before->labels);
  if (had_label && !period_of(spec.labels))
    warnings.push_back(spec.name + " loses its standby, and the copy is deleted");
  if (!period_of(spec.labels)) return;
  if (before && !had_label)
    warnings.push_back(spec.name +
                       " has no standby until `skep standby ls` says ok; volumes from before the "
                       "label need `skep standby convert " +
                       spec.name + "`");
  for (const std::string& path : model::data_binds(spec.task, spec.labels))
    warnings.push_back("a standby doesn't copy " + path + ", which keeps " + spec.name +
                       " on its node; mount that read-only, or make it a volume");
}

// A rollback keeps the labels, because undoing a bad deploy shouldn't delete the standby, or end its promotion.
void keep_label(std::span<const model::ServiceSpec> present,
                std::span<model::ServiceSpec> restored) {
  for (const model::ServiceSpec& before : present) {
    const auto after = std::ranges::find(restored, before.name, &model::ServiceSpec::name);
    if (after == restored.end() || !period_of(before.labels)) continue;
    model::ServiceSpec kept = *after;
    kept.labels.emplace(kStandbyLabel, model::label_value(before.labels, kStandbyLabel));
    if (!validate(kept)) continue;
    *after = kept;
    if (kept.labels.contains(std::string(kPromoteAfterLabel))) continue;
    for (const auto& label : before.labels) {
      if (label.first.starts_with(std::string(kStandbyLabel) + ".")) kept.labels.insert(label);
    }
    if (kept.labels != after->labels && validate_automatic(kept)) *after = std::move(kept);
  }
}

// A task that no node could take over is drained like any other with local data.
bool moves_data_of(const store::View& view, const model::Task& task) {
  const auto rows = view.tagged<model::Standby>(store::mounted_by_tag(task.service_name));
  if (rows.empty()) return false;
  const std::vector<std::string> own = data::slot_volumes(view, task);
  for (const auto& row : rows) {
    if (row->node != task.node || row->retired || !service_of(view, *row, task.service_name) ||
        (!own.empty() && std::ranges::count(own, row->name) == 0))
      continue;
    const Set set = set_of(view, row);
    if (view.node(task.node)->is_shutting_down())
      return refuge_from_shutdown(view, set).has_value();
    const auto can_take = [&](const store::Row<model::Node>& node) {
      return node->id != task.node && check_candidate(view, set, node);
    };
    bool has_refuge = false;
    view.walk_nodes({}, [&](const auto& node) { return !(has_refuge = can_take(node)); });
    return has_refuge && set.is_checked() && bind_of(view, set).empty();
  }
  return false;
}

bool is_switching_off(const store::View& view, model::NodeId node, model::WallTime) {
  return nullptr != view.first<model::Standby>([&](const model::Standby& row) {
    return row.node == node && refuge_from_shutdown(view, set_of(view, view.get(row.id)));
  });
}

std::string way_to_data(const store::View& view, const model::Data& data) {
  const store::Row<model::Standby> row = standby_of(view, data.node, data.name);
  const bool has_copy = row && std::ranges::any_of(row->copies, &model::StandbyCopy::snapshot);
  return has_copy ? "it has a standby copy: see skep standby ls" : "";
}

void add_unsent_writes(const store::View& view, model::NodeId node, std::set<std::string>& things) {
  view.each<model::Standby>([&](const store::Row<model::Standby>& row) {
    for (const model::StandbyCopy& copy : row->copies) {
      if (copy.node == node && copy.keep_before != 0)
        things.insert("the last writes to volume " + row->name + " before its promotion");
    }
  });
}

// Whether the service runs, and yet nothing of it has a standby, or gets one with its first write.
bool lacks_volumes(const store::View& view, const model::Service& service) {
  if (std::ranges::any_of(view.spec_of(service)->task.container.mounts, &model::is_observed))
    return false;
  bool runs = false;
  view.each_task_of_service(service.id, [&](const auto& task) {
    runs |= task->status.state == model::TaskState::running;
  });
  const auto rows = view.tagged<model::Standby>(store::mounted_by_tag(service.name));
  return runs && std::ranges::all_of(rows, [&](const store::Row<model::Standby>& row) {
           return row->retired || !service_of(view, *row, service.name);
         });
}

// Empty if no service has the label.
std::string assess(const store::View& view, model::WallTime now,
                   std::vector<status::Problem>& problems) {
  size_t count = 0, current = 0, beginning = 0;
  std::string promotions;
  for (const Set& set : sets_in(view)) {
    if (set.latest().retired) continue;
    const Standing standing = standing_of(view, set, now);
    if (standing.problem) problems.push_back(*standing.problem);
    // A check with a problem shows no summary.
    if (standing.problem && !standing.promotion.empty())
      problems.back().why += ". " + standing.promotion;
    if (!standing.promotion.empty()) promotions += "\n" + standing.promotion;
    ++count;
    beginning += !standing.copy && !standing.problem;
    current += standing.copy &&
               (standing.state == Standing::State::ok || standing.state == Standing::State::moving);
  }
  for (const auto& service : view.tagged<model::Service>(store::label_tag(kStandbyLabel))) {
    if (!lacks_volumes(view, *service)) continue;
    ++count;
    problems.push_back({.subject = {"service", service->id.str(), service->name},
                        .what = service->name + " has nothing that a standby could copy",
                        .why = "mount a named local volume, or remove the label skep.standby"});
  }
  if (count == 0) return "";
  return fmt::format("{} of {} up to date", current, count) +
         (beginning == 0 ? "" : fmt::format("; {} being copied", beginning)) + promotions;
}

constexpr model::FeatureLabel kLabels[] = {
    {.name = kStandbyLabel,
     .needs = model::Role::deploy,
     .validate = &validate,
     .guards_data = [](const std::string&) { return true; },
     .needs_snapshots = true,
     .may_be_off = true},
    {.name = kPromoteAfterLabel,
     .needs = model::Role::deploy,
     .validate = &validate_automatic,
     .may_be_off = true},
    {.name = kMaxLossLabel, .needs = model::Role::deploy, .validate = &validate_automatic},
    {.name = kPromotionsLabel, .needs = model::Role::deploy, .validate = &validate_automatic},
};

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "standbys",
    .labels = kLabels,
    .admit_service = &admit_automatic,
    .amend_rollback = &keep_label,
    .warn = &warn,
    .make_module = &make_rows,
    .moves_data_of = &moves_data_of,
    .delays_shutdown = &is_switching_off,
    .way_to_data = &way_to_data,
    .add_only_there = &add_unsent_writes,
    .apply = &apply_request,
    .assess = &assess,
};

}  // namespace skep::standby
