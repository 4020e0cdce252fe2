// Derives the records of volumes from the claims and the tasks, in one pass over both.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/early.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/changes.hpp"
#include "core/model/codec/early.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"

namespace skep::data {
namespace {

using model::Data;
using store::Draft, store::Row, store::Store, store::View;

// Each has one mount.
std::vector<Data> records_of_task(const View& view, const model::Task& task) {
  const Row<model::ServiceSpec> spec = view.spec_of(task);
  const bool has_started = task.status.container.has_value();
  if (!spec || !task.node || (task.ended() && !has_started)) return {};
  std::vector<Data> records = declared_by(view, task, *spec);
  std::erase_if(records, [&](const Data& one) {
    return model::is_named_by_task(one.mounts.front().source, task, *spec);
  });
  for (Data& one : records) {
    model::ServiceMount& mount = one.mounts.front();
    // The volume of an ended task may have been removed since.
    if (has_started && !task.ended()) one.state = Data::State::live;
    one.reported_shared = std::ranges::count(task.status.nonlocal_volumes, one.name) > 0;
    if (!mount.source.empty() && model::mount_text(mount.source, task, *spec, nullptr).empty())
      mount.used_at = task.status.applied_at;
  }
  return records;
}

// The service's present spec says how the volume is mounted, unless it no longer names it.
Data record_of_claim(const View& view, const model::VolumeClaim& claim) {
  const bool is_bind = model::names_a_bind(claim.volume);
  Data record{.name = is_bind ? model::clean_path(claim.volume) : claim.volume,
              .node = claim.place.node,
              .hostname = claim.place.hostname,
              .mounts = {{claim.service, claim.slot, "", claim.volume}}};
  if (const Row<model::Service> service = view.service_by_name(claim.service)) {
    model::Task task{.service = service->id,
                     .service_name = service->name,
                     .slot = claim.slot,
                     .node = claim.place.node};
    if (claim.volume.starts_with(model::anonymous_volume_prefix(task)))
      task.status.anonymous_volumes = {claim.volume};
    const std::vector<Data> declared = declared_by(view, task, *view.spec_of(*service));
    const auto same = std::ranges::find(declared, record.name, &Data::name);
    if (same != declared.end()) record = *same;
  }
  if (record.hostname.empty()) record.hostname = claim.place.hostname;
  record.state = Data::State::live;
  return record;
}

// Stores `found`, or adds its mount to the record that exists. Returns whether it was committed before.
bool add_early_record(Draft& draft, Data found) {
  const model::ServiceMount mount = found.mounts.front();
  // Of a removed node's records, only those are kept about which a person must decide.
  if (!draft.node(found.node) && !model::guards_data(mount.labels)) return true;
  found.id = {{found.node.bits.high ^ model::fnv1a(found.name), found.node.bits.low}};
  const Row<Data> stored = at(draft, found.node, found.name);
  Data record = stored ? *stored : found;
  record.state = std::max(record.state, found.state);
  if (std::ranges::count(record.mounts, mount.service, &model::ServiceMount::service) == 0)
    record.mounts.push_back(mount);
  const bool is_committed = stored && *stored == record && stored->meta.version != 0;
  add_early_row(draft, std::move(record));
  return is_committed;
}

}  // namespace

bool is_early(const View& view) {
  return view.cluster() && view.cluster()->feature_level == codec::kEarlyLevel;
}

void complete_early_rows(Draft& draft) {
  // The first mount of a service counts, so the tasks that have ended come last.
  std::vector<Data> found, of_ended;
  draft.each<model::Task>([&](const Row<model::Task>& task) {
    std::ranges::move(records_of_task(draft, *task),
                      std::back_inserter(task->ended() ? of_ended : found));
  });
  draft.each<model::VolumeClaim>([&](const Row<model::VolumeClaim>& claim) {
    if (claim->place.node) found.push_back(record_of_claim(draft, *claim));
  });
  std::ranges::move(of_ended, std::back_inserter(found));
  bool is_complete = true;
  for (Data& one : found) is_complete &= add_early_record(draft, std::move(one));
  if (!is_complete) return;
  model::Cluster cluster = *draft.cluster();
  cluster.feature_level = model::FeatureLevel::base;
  draft.put(std::move(cluster));
}

void complete_early_rows(Store& store) {
  while (is_early(store)) {
    Draft draft(store);
    complete_early_rows(draft);
    store.apply(store.applied_index() + 1, draft.transaction(store.last_time()));
  }
}

}  // namespace skep::data
