// The rows of a set are found by the tag of their first service.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/sets.hpp"

#include <algorithm>

#include "core/base/units.hpp"
#include "core/data/adopt.hpp"
#include "core/data/moves.hpp"
#include "core/data/owners.hpp"
#include "core/data/where.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/requests/feature_level.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/volumes.hpp"

namespace skep::standby {

using model::Standby, model::StandbyCopy;

namespace {

Status check_runs(const store::View& view, const Set& set, const store::Row<model::Node>& node) {
  if (!scheduler::takes_tasks(*node))
    return fail(ErrorKind::conflict, node->shown_name() + " can't take it: " +
                                         scheduler::obstacle_at(node, "it isn't ready"));
  for (const std::string& name : set.latest().services) {
    if (const auto service = service_of(view, set.latest(), name))
      SKEP_TRY(data::check_can_run(view, *service, node));
  }
  return {};
}

// Whether a replica on `node` needs the name of `row` without having files under it: it has an unwritten folder
// there, or waits there for the data of a lost node with the same host name.
bool is_needed_by_others(const store::View& view, const Standby& row, model::NodeId node) {
  for (const data::DataRow& lost : data::inherited_by(view, node, row.name)) {
    if (lost->id != row.data && !data::claims_on(view, lost->id).empty()) return true;
  }
  const data::DataRow folder = data::at(view, node, row.name);
  if (!folder || !folder->unwritten) return false;
  const auto is_tied_there = [&](const model::ServiceMount& mount) {
    return view.service_by_name(mount.service) &&
           std::ranges::any_of(
               data::slot_claims(view, {.service_name = mount.service, .slot = mount.slot}),
               [&](const auto& claim) { return data::place_of(view, *claim).node == node; });
  };
  return std::ranges::any_of(data::tasks_using(view, *folder), &model::Task::wanted) ||
         std::ranges::any_of(folder->mounts, is_tied_there);
}

}  // namespace

Result<model::Nanoseconds> period_of(const model::Labels& service_labels) {
  const auto period = model::parse_duration(model::label_value(service_labels, kStandbyLabel));
  if (period && *period >= std::chrono::seconds(5) && *period <= std::chrono::hours(24))
    return period;
  return fail(ErrorKind::invalid,
              "label skep.standby: expected a time from 5s to 24h, such as 1m, or off");
}

const Standby& Set::latest() const {
  return **std::ranges::max_element(rows, {}, &Standby::begun_at);
}

std::vector<std::string> Set::names() const {
  std::vector<std::string> names;
  for (const auto& row : rows) names.push_back(row->name);
  return names;
}

bool Set::is_checked() const {
  return std::ranges::all_of(rows, [](const auto& row) { return row->driver.has_value(); });
}

std::optional<StandbyCopy> Set::copy_on(model::NodeId node) const {
  std::optional<StandbyCopy> all;
  size_t equal = 0;
  for (const auto& row : rows) {
    const auto one = std::ranges::find(row->copies, node, &StandbyCopy::node);
    if (one == row->copies.end()) continue;
    if (!all) all = *one;
    equal += one->snapshot == all->snapshot;
    all->obsolete |= one->obsolete;
    all->keep_before = std::max(all->keep_before, one->keep_before);
    all->failed_at = std::max(all->failed_at, one->failed_at);
  }
  if (all && equal < rows.size()) all->snapshot = 0;
  return all;
}

std::vector<StandbyCopy> Set::copies() const {
  std::vector<StandbyCopy> all;
  for (const auto& row : rows) {
    for (const StandbyCopy& one : row->copies) {
      if (std::ranges::count(all, one.node, &StandbyCopy::node) == 0)
        all.push_back(*copy_on(one.node));
    }
  }
  return all;
}

std::optional<StandbyCopy> Set::standby() const {
  std::optional<StandbyCopy> newest;
  for (const StandbyCopy& one : copies()) {
    if (!one.obsolete && one.snapshot > (newest ? newest->snapshot : 0)) newest = one;
  }
  return newest;
}

store::Row<Standby> standby_of(const store::View& view, model::NodeId node,
                               const std::string& name) {
  for (const store::Row<Standby>& row : view.tagged<Standby>(store::name_tag(name))) {
    if (row->name == name && row->node == node && !row->retired) return row;
  }
  return nullptr;
}

store::Row<model::Service> service_of(const store::View& view, const Standby& row,
                                      const std::string& name) {
  store::Row<model::Service> service = view.service_by_name(name);
  if (!service || std::ranges::count(row.service_ids, service->id) > 0) return service;
  if (const data::DataRow own = data::at(view, row.node, row.name)) {
    const auto mount = std::ranges::find(own->mounts, name, &model::ServiceMount::service);
    if (mount != own->mounts.end()) return data::service_of(view, *mount);
  }
  return row.service_ids.empty() ? service : nullptr;
}

Set set_of(const store::View& view, const store::Row<Standby>& row) {
  if (row->retired) return {{row}};
  Set set{view.tagged<Standby>(store::mounted_by_tag(row->services.front()))};
  const auto owner = [](const Standby& one) {
    return one.service_ids.empty() ? model::ServiceId() : one.service_ids.front();
  };
  std::erase_if(set.rows, [&](const auto& other) {
    return other->retired || other->node != row->node || other->set != row->set ||
           owner(*other) != owner(*row);
  });
  std::ranges::sort(set.rows, {}, &Standby::name);
  return set;
}

std::vector<Set> sets_in(const store::View& view) {
  std::vector<Set> sets;
  view.each<Standby>([&](const store::Row<Standby>& row) {
    Set set = set_of(view, row);
    if (set.rows.front()->id == row->id) sets.push_back(std::move(set));
  });
  std::ranges::stable_sort(sets, {}, [](const Set& set) { return set.rows.front()->set; });
  return sets;
}

bool is_up(const store::View& view, model::NodeId node) {
  const store::Row<model::Node> row = view.node(node);
  return row && row->is_ready();
}

std::string bind_of(const store::View& view, const Set& set) {
  for (const std::string& name : set.latest().services) {
    const store::Row<model::Service> service = service_of(view, set.latest(), name);
    const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : nullptr;
    if (!spec || model::volume_policy(*spec) == model::VolumePolicy::move) continue;
    const std::vector<std::string> paths = model::data_binds(spec->task, spec->labels);
    if (!paths.empty()) return paths.front();
  }
  return {};
}

bool is_stranded_folder(const store::View& view, const model::Data& record) {
  const auto is_folder = [&](const model::ServiceMount& mount) {
    const store::Row<model::Service> service = data::service_of(view, mount);
    const model::Mount* own = service ? data::mount_in(*view.spec_of(*service), mount) : nullptr;
    return own && model::is_observed(*own);
  };
  if (!store::is_silent(view, record.node) || std::ranges::none_of(record.mounts, is_folder))
    return false;
  const store::Row<Standby> row = standby_of(view, record.node, record.name);
  if (row && std::ranges::any_of(row->copies, &StandbyCopy::snapshot)) return false;
  // Without another volume that has a copy, its set must stay, to say that nothing can be promoted.
  return std::ranges::any_of(record.mounts, [&](const model::ServiceMount& mount) {
    const auto rows = view.tagged<Standby>(store::mounted_by_tag(mount.service));
    return std::ranges::any_of(rows, [&](const store::Row<Standby>& other) {
      return !other->retired && other->node == record.node &&
             std::ranges::any_of(other->copies, &StandbyCopy::snapshot);
    });
  });
}

bool may_be_promoted(const store::View& view, const Set& set) {
  const Standby& row = set.latest();
  return store::is_silent(view, row.node) || is_disputed(row) ||
         (has_failed(row) && row.failure.node == row.node);
}

bool is_allowed(const store::View& view, const Set& set, model::NodeId id) {
  const store::Row<model::Node> node = view.node(id);
  if (!node || node->spec.availability != model::NodeAvailability::active) return false;
  return std::ranges::all_of(set.latest().services, [&](const std::string& name) {
    const store::Row<model::Service> service = service_of(view, set.latest(), name);
    if (!service) return true;
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    return model::matches_all(
        scheduler::demand_of(view, *spec, {service->id, service->spec_version}).constraints, *node);
  });
}

Status check_takeover(const store::View& view, const Set& set, model::NodeId id) {
  const store::Row<model::Node> node = view.node(id);
  if (!node) return fail(ErrorKind::conflict, "node " + id.str() + " has left the cluster");
  if (const std::string path = bind_of(view, set); !path.empty())
    return fail(ErrorKind::conflict,
                set.latest().set + " also writes to " + path +
                    ", and bind mounts aren't copied; mount that read-only, or make it a volume");
  return check_runs(view, set, node);
}

Status check_candidate(const store::View& view, const Set& set,
                       const store::Row<model::Node>& node) {
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorKind::conflict, node->shown_name() + " can't take it: " + why);
  };
  SKEP_TRY(check_runs(view, set, node));
  // Nothing says any more where its data may go.
  if (!owner_of(view, set.latest()) && !set.copy_on(node->id))
    return fail(ErrorKind::conflict,
                "its service was removed; deploy that again, or remove its volume");
  for (const store::Row<Standby>& row : set.rows) {
    const auto record = data::at(view, node->id, row->name);
    const auto own = std::ranges::find(row->copies, node->id, &StandbyCopy::node);
    // Another replica whose volume there is lost still looks for it under that name.
    const store::Row<Standby> other = standby_of(view, node->id, row->name);
    if ((record && record->state != model::Data::State::lost && !record->unwritten) ||
        (other && other->id != row->id && record && !record->unwritten) ||
        is_needed_by_others(view, *row, node->id))
      return refuse("it has another volume " + row->name);
    const data::DataRow copied = data::with_copy_at(view, node->id, row->name);
    const bool is_taken =
        copied && (data::copy_on(*copied, node->id)->state != model::DataCopy::State::spare ||
                   (copied->id != row->data && !copied->is_deleted()));
    if (own == row->copies.end() ? is_taken : own->obsolete)
      return refuse("it has another copy of a volume " + row->name);
  }
  return {};
}

Status check_upgraded(const store::View& view) {
  return requests::needs_level(view, model::FeatureLevel::data_ids, "a switch or a promotion");
}

Status check_restored(const store::View& view, const Set& set) {
  const std::vector<std::string> own = set.names();
  const auto is_restoring = [&](const model::Operation& lease) {
    return lease.lasting && std::ranges::find_first_of(lease.volumes, own) != lease.volumes.end();
  };
  if (!view.first<model::Operation>(is_restoring)) return {};
  return fail(ErrorKind::conflict,
              "a restore of its volumes is unfinished; `skep status` says how to finish it");
}

Status check_move(const store::View& view, const Set& set, model::NodeId to) {
  SKEP_TRY(check_upgraded(view));
  SKEP_TRY(check_takeover(view, set, to));
  SKEP_TRY(check_candidate(view, set, view.node(to)));
  SKEP_TRY(check_restored(view, set));
  const std::vector<std::string> own = set.names();
  SKEP_TRY_ASSIGN(const auto names,
                  data::volumes_to_move(view, own.front(), set.latest().node, to));
  for (const std::string& name : names) {
    if (std::ranges::count(own, name) == 0 && data::at(view, set.latest().node, name))
      return fail(ErrorKind::conflict,
                  "its volume " + name + " has no standby yet; try again in a moment");
  }
  return {};
}

}  // namespace skep::standby
