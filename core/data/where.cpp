// Finds rows by their tags, and derives a task's volumes from its spec. A mount's name may be a template, so
// it is expanded for each task.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/where.hpp"

#include <algorithm>

#include "core/data/owners.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/ties.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {

using model::Data;

namespace {

std::vector<DataRow> present_among(const store::View& view, const std::string& tag) {
  std::vector<DataRow> rows = view.tagged<Data>(tag);
  std::erase_if(rows, [](const DataRow& row) { return row->is_removed(); });
  return rows;
}

}  // namespace

bool is_migrated(const store::View& view) {
  const store::Row<model::Cluster> cluster = view.cluster();
  return !cluster || cluster->feature_level >= model::FeatureLevel::data_ids;
}

// --- by place

DataRow at(const store::View& view, model::NodeId node, const std::string& name) {
  const std::vector<DataRow> rows = present_among(view, store::place_tag(node, name));
  return rows.empty() ? nullptr : rows.front();
}

std::vector<DataRow> named(const store::View& view, const std::string& name) {
  std::vector<DataRow> rows = present_among(view, store::name_tag(name));
  std::erase_if(rows, [&](const DataRow& row) { return row->name != name; });
  return rows;
}

std::vector<DataRow> with_files(const store::View& view, const std::string& name) {
  std::vector<DataRow> rows = named(view, name);
  std::erase_if(rows, [&](const DataRow& row) {
    return row->state == Data::State::expected || row->unwritten || row->shared ||
           row->reported_shared || is_lost(view, *row);
  });
  return rows;
}

std::vector<DataRow> in_tree_of(const store::View& view, const std::string& path) {
  const model::Tie tie{model::Tie::Kind::folder, path};
  std::set<std::string> names = {path};
  for (const DataRow& row : view.tagged<Data>(store::inner_tie_tag(tie))) names.insert(row->name);
  for (std::string& folder : model::folders_above(tie)) names.insert(std::move(folder));
  std::vector<DataRow> rows;
  for (const std::string& name : names) {
    if (!model::is_machine_path(name))
      std::ranges::copy(with_files(view, name), std::back_inserter(rows));
  }
  return rows;
}

bool is_known_as_share(const store::View& view, const std::string& name) {
  return std::ranges::any_of(
      named(view, name), [](const DataRow& row) { return row->shared || row->reported_shared; });
}

bool are_one_tree(const std::string& path, const std::string& other) {
  return model::is_in_folder(path, other) || model::is_in_folder(other, path);
}

std::vector<DataRow> on(const store::View& view, model::NodeId node) {
  std::vector<DataRow> rows = present_among(view, store::data_node_tag(node));
  std::erase_if(rows, [&](const DataRow& row) { return row->node != node; });
  std::ranges::sort(rows, {}, &Data::name);
  return rows;
}

std::vector<DataRow> mounted_by(const store::View& view, const std::string& service) {
  return view.tagged<Data>(store::mounted_by_tag(service));
}

void each(const store::View& view, const store::View::Visit<Data>& visit) {
  view.each<Data>([&](const DataRow& row) {
    if (!row->is_removed()) visit(row);
  });
}

const model::DataCopy* copy_on(const Data& data, model::NodeId node) {
  const auto found = std::ranges::find(data.copies, node, &model::DataCopy::node);
  return found == data.copies.end() ? nullptr : &*found;
}

DataRow with_copy_at(const store::View& view, model::NodeId node, const std::string& name) {
  DataRow found;
  for (const DataRow& row : view.tagged<Data>(store::copies_tag(name))) {
    if (copy_on(*row, node) != nullptr && (!found || found->is_deleted())) found = row;
  }
  return found;
}

std::map<model::NodeId, model::DataCopy> copies_in_the_way(const store::View& view,
                                                           const std::string& name) {
  std::map<model::NodeId, model::DataCopy> all;
  for (const DataRow& row : view.tagged<Data>(store::copies_tag(name))) {
    for (const model::DataCopy& copy : row->copies) {
      if (is_in_cluster(view.node(copy.node)) &&
          (!row->is_deleted() || copy.state == model::DataCopy::State::standby))
        all[copy.node] = copy;
    }
  }
  return all;
}

bool is_leftover(const Data& data, const model::DataCopy& copy) {
  return copy.state == model::DataCopy::State::incoming ||
         (data.is_deleted() && copy.state == model::DataCopy::State::spare);
}

store::Row<model::Node> node_of(const store::View& view, const Data& data) {
  return view.node(data.heir ? data.heir : data.node);
}

bool is_lost(const store::View& view, const Data& data) {
  return data.state == Data::State::lost || !is_in_cluster(view.node(data.node));
}

// --- by replica

DataRow of(const store::View& view, const model::VolumeClaim& claim) {
  if (claim.data) return view.get(claim.data);
  const Data named{.name = model::data_name(claim.volume),
                   .node = claim.place.node,
                   .hostname = claim.place.hostname,
                   .state = Data::State::removed};
  const DataRow stored = at(view, named.node, named.name);  // until the migration
  return stored ? stored : std::make_shared<Data>(named);
}

model::VolumeClaim::Place place_of(const store::View& view, const model::VolumeClaim& claim) {
  const DataRow row = view.get(claim.data);
  return row ? model::VolumeClaim::Place{row->node, row->hostname} : claim.place;
}

std::vector<ClaimRow> claims_on(const store::View& view, model::DataId data) {
  return view.tagged<model::VolumeClaim>(store::claim_tag(data));
}

ClaimRow nearest_claim(const store::View& view, const model::Task& task, const std::string& volume,
                       size_t& reads) {
  ClaimRow found = view.get(model::claim_id(task, volume));
  if (found) return found;
  ClaimRow left;  // the newest of a removed service
  for (const ClaimRow& claim :
       view.tagged<model::VolumeClaim>(store::claim_tag(volume, task.slot.number))) {
    ++reads;
    if (!found || claim->meta.version > found->meta.version) found = claim;
    if (!view.service_by_name(claim->service) &&
        (!left || claim->meta.version > left->meta.version))
      left = claim;
  }
  // The row lists a removed service until another begins to mount the data.
  const DataRow row = left ? of(view, *left) : nullptr;
  return row && std::ranges::count(row->mounts, left->service, &model::ServiceMount::service) > 0
             ? left
             : found;
}

DataRow only_prepared(const store::View& view, const std::string& name) {
  constexpr size_t kRowsReadMax = 16;  // a name that is on more nodes is in use
  if (view.tagged_ids(store::Kind::data, store::name_tag(name)).size() > kRowsReadMax)
    return nullptr;
  std::vector<DataRow> rows = with_files(view, name);
  const bool any_filled = std::ranges::any_of(rows, &Data::filled);
  std::erase_if(
      rows, [&](const DataRow& one) { return any_filled ? !one->filled : !one->mounts.empty(); });
  return rows.size() == 1 ? rows.front() : nullptr;
}

bool is_current(const store::View& view, const model::VolumeClaim& claim) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  if (!service) return false;
  const model::Task next{.service = service->id,
                         .service_name = service->name,
                         .slot = claim.slot,
                         .spec_version = service->spec_version};
  return std::ranges::count(slot_volumes(view, next), claim.volume) > 0;
}

bool are_replicas_apart(const store::View& view, const model::ServiceSpec& spec) {
  const std::vector<DataRow> rows = mounted_by(view, spec.name);
  if (std::ranges::all_of(rows, [&](const DataRow& row) { return row->node == rows[0]->node; }))
    return false;
  std::map<uint64_t, std::set<model::NodeId>> by_slot;
  for (const DataRow& row : rows) {
    for (const ClaimRow& claim : claims_on(view, row->id)) {
      if (claim->service == spec.name && claim->slot <= model::concurrent_tasks(spec) &&
          is_current(view, *claim))
        by_slot[claim->slot].insert(row->heir ? row->heir : row->node);
    }
  }
  // A replica with data on two nodes waits for a person, and says nothing about the others.
  std::set<model::NodeId> nodes;
  for (const auto& [slot, own] : by_slot) {
    if (own.size() == 1) nodes.insert(*own.begin());
  }
  return nodes.size() > 1;
}

// --- by task

std::vector<Data> declared_by(const store::View& view, const model::Task& task,
                              const model::ServiceSpec& spec) {
  std::vector<Data> all;
  const store::Row<model::Node> node = view.node(task.node);
  const auto expand = [&](const std::string& text) {
    return model::mount_text(text, task, spec, node.get());
  };
  const auto add = [&](const std::string& name, const model::Mount& mount) {
    if (name.empty() || store::volume_named(view, name)) return;
    if (const auto same = std::ranges::find(all, name, &Data::name); same != all.end()) {
      same->mounts.front().target += "," + mount.target;
      return;
    }
    Data record{.name = name, .node = task.node};
    if (node) record.hostname = node->description.hostname;
    const model::VolumeOptions options = mount.volume.value_or(model::VolumeOptions());
    if (mount.source.empty() || model::stack_name(options.labels) == spec.owner)
      record.owner = spec.owner;  // neither a bind nor an external volume
    record.driver = options.driver;
    if (record.driver) {
      for (auto& option : record.driver->options) option.second = expand(option.second);
    }
    if (const auto label = options.labels.find(std::string(model::kSharedLabel));
        label != options.labels.end())
      record.labels.insert(*label);
    const model::Storage storage =
        storage_of(view, record.driver.value_or(model::VolumeDriverConfig()), record.labels);
    if (storage == model::Storage::memory) return;
    record.shared = storage == model::Storage::shared;
    model::ServiceMount& own = record.mounts.emplace_back(
        model::ServiceMount{task.service_name, task.slot.number, model::stack_name(spec.labels),
                            mount.source, mount.target});
    own.labels = labels_of(spec, own);
    all.push_back(std::move(record));
  };
  const std::vector<model::Mount>& mounts = spec.task.container.mounts;
  for (const model::Mount& mount : mounts) {
    if (mount.type == model::MountType::volume) add(expand(mount.source), mount);
    if (!model::is_data_bind(mount)) continue;
    const std::string path = expand(mount.source);
    if (model::names_a_bind(path)) add(model::clean_path(path), mount);
  }
  for (const std::string& name : task.status.anonymous_volumes) {
    const auto own = std::ranges::find_if(mounts, [&](const model::Mount& mount) {
      return name ==
             model::anonymous_volume_name(model::anonymous_volume_prefix(task), mount.target);
    });
    add(name, own == mounts.end() ? model::Mount() : *own);
  }
  return all;
}

DataRow mounted_as(const store::View& view, const model::Task& task, const std::string& volume) {
  if (!model::names_a_bind(volume) || volume.size() < model::kVolumeNameLengthMax)
    return at(view, task.node, model::data_name(volume));
  // A claim has only the beginning of a long path.
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  for (const model::Mount& mount : spec->task.container.mounts) {
    const std::string path = model::mount_text(mount.source, task, *spec, nullptr);
    if (path.starts_with(volume)) return at(view, task.node, model::data_name(path));
  }
  return nullptr;
}

std::vector<ClaimRow> slot_claims(const store::View& view, const model::Task& task) {
  const model::VolumeClaimId first{{model::claim_id(task, "").bits.high, 0}};
  std::vector<ClaimRow> claims;
  view.walk(first, [&](const ClaimRow& claim) {
    if (claim->id.bits.high != first.bits.high) return false;
    claims.push_back(claim);
    return true;
  });
  return claims;
}

bool is_named_after_node(const store::View& view, const model::Task& task,
                         const model::VolumeClaim& claim) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  const store::Row<model::Node> node = view.node(place_of(view, claim).node);
  return node && std::ranges::any_of(spec->task.container.mounts, [&](const model::Mount& mount) {
           return model::mount_text(mount.source, task, *spec, nullptr).empty() &&
                  model::mount_text(mount.source, task, *spec, node.get()) == claim.volume;
         });
}

std::vector<std::string> slot_volumes(const store::View& view, const model::Task& task) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  std::vector<std::string> names = model::slot_volumes(task, *spec);
  if (!task.slot.node && model::has_volume_named_by_node(task, *spec)) {
    for (const ClaimRow& claim : slot_claims(view, task)) {
      if (is_named_after_node(view, task, *claim)) names.push_back(claim->volume);
    }
  }
  std::vector<std::string> claimed;
  for (const ClaimRow& claim : slot_claims(view, task)) claimed.push_back(claim->volume);
  if (claimed.empty()) return names;
  for (std::string& name : model::anonymous_volumes_among(task, *spec, std::move(claimed))) {
    if (std::ranges::count(names, name) == 0) names.push_back(std::move(name));
  }
  // Sort bind mounts after volumes. Messages about the node that holds a slot's data mention only
  // the first name. A volume's name is more useful there, because the user can move a volume.
  std::ranges::stable_sort(names, {}, &model::names_a_bind);
  return names;
}

bool mounts_volume(const store::View& view, const model::Task& task, std::string_view name) {
  return mounts_any_volume(view, task, {std::string(name)});
}

bool mounts_any_volume(const store::View& view, const model::Task& task,
                       const std::vector<std::string>& names) {
  const auto is_named = [&](const std::string& name) {
    return std::ranges::count(names, name) > 0;
  };
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  const store::Row<model::Node> node = view.node(task.node ? task.node : task.slot.node);
  // The node's folder behind a bind or a volume, or "".
  const auto folder_of = [&](const std::string& name) {
    if (model::names_a_bind(name)) return model::clean_path(name);
    const DataRow record = node ? at(view, node->id, name) : nullptr;
    return record && record->driver ? model::bound_folder(*record->driver) : "";
  };
  const auto uses = [&](const model::Mount& mount) {
    if (mount.type == model::MountType::tmpfs) return false;
    const std::string name = model::mount_text(mount.source, task, *spec, node.get());
    if (is_named(name)) return true;
    // To replace a folder also replaces what is bound from inside it.
    const std::string path = folder_of(name);
    return !path.empty() && std::ranges::any_of(names, [&](const std::string& one) {
      return model::is_in_folder(path, folder_of(one));
    });
  };
  return std::ranges::any_of(task.volumes, is_named, &model::TaskVolume::name) ||
         !model::anonymous_volumes_among(task, *spec, names).empty() ||
         std::ranges::any_of(spec->task.container.mounts, uses);
}

std::vector<store::Row<model::Task>> tasks_using(const store::View& view, const Data& data) {
  std::vector<store::Row<model::Task>> tasks;
  view.each_task_of_node(data.node, [&](const store::Row<model::Task>& task) {
    if (task->ended() ||
        std::ranges::count(data.mounts, task->service_name, &model::ServiceMount::service) == 0)
      return;
    if (mounts_volume(view, *task, data.name)) tasks.push_back(task);
  });
  return tasks;
}

bool has_moved_away(const store::View& view, const model::Task& task) {
  return std::ranges::any_of(slot_volumes(view, task), [&](const std::string& volume) {
    const ClaimRow claim = view.get(model::claim_id(task, volume));
    return claim && !claim->moved_task && place_of(view, *claim).node != task.node;
  });
}

bool is_outdated(const store::View& view, const model::Task& task) {
  return std::ranges::any_of(task.data, [&](const model::DataUse& use) {
    const DataRow row = view.get(use.id);
    return row ? row->node != task.node && row->heir != task.node : use.has_files;
  });
}

// --- kinds of storage

model::Storage storage_of(const store::View& view, const model::VolumeDriverConfig& driver,
                          const model::Labels& volume_labels) {
  const auto says_shared = [&](const store::Row<model::Node>& manager) {
    return std::ranges::count(manager->description.shared_drivers, driver.name) > 0 ||
           model::cluster_driver_of(*manager, driver.name);
  };
  const bool is_shared =
      model::volume_driver_name(driver.name) != model::kLocalVolumeDriver &&
      std::ranges::any_of(view.tagged<model::Node>(store::kManagerTag), says_shared);
  return model::storage_of(driver, volume_labels,
                           is_shared ? model::Storage::shared : model::Storage::local);
}

bool may_be_local(const store::View& view, const model::Mount& mount) {
  if (!mount.volume || !mount.volume->driver) return model::may_be_local(mount);
  return model::may_be_local(mount) &&
         storage_of(view, *mount.volume->driver, mount.volume->labels) == model::Storage::local;
}

bool writes_to_share(const store::View& view, const model::Task& task, const model::Mount& mount,
                     const std::string& name) {
  if (mount.read_only || std::ranges::count(task.volumes, name, &model::TaskVolume::name) > 0)
    return false;
  if (mount.type == model::MountType::volume && mount.volume && mount.volume->driver) {
    const model::Storage storage = storage_of(view, *mount.volume->driver, mount.volume->labels);
    if (storage != model::Storage::local) return storage == model::Storage::shared;
  }
  return std::ranges::count(task.status.nonlocal_volumes, name) > 0 ||
         std::ranges::count(task.expected_shares, name) > 0;
}

model::IsLocal local_in(const store::View& view) {
  return [&view](const model::Mount& mount) { return may_be_local(view, mount); };
}

}  // namespace skep::data
