// Derives a task's volumes from its spec, and finds their records by tags and by ranges of ids.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/volume_records.hpp"

#include <algorithm>

#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/store/volumes.hpp"

namespace skep::store {

using model::VolumeRecord;

model::Storage storage_of(const View& view, const model::VolumeDriverConfig& driver,
                          const model::Labels& volume_labels) {
  const auto says_shared = [&](const Row<model::Node>& manager) {
    return std::ranges::count(manager->description.shared_drivers, driver.name) > 0 ||
           model::cluster_driver_of(*manager, driver.name);
  };
  const bool is_shared = model::volume_driver_name(driver.name) != model::kLocalVolumeDriver &&
                         std::ranges::any_of(view.tagged<model::Node>(kManagerTag), says_shared);
  return model::storage_of(driver, volume_labels,
                           is_shared ? model::Storage::shared : model::Storage::local);
}

bool may_be_local(const View& view, const model::Mount& mount) {
  if (!mount.volume || !mount.volume->driver) return model::may_be_local(mount);
  return model::may_be_local(mount) &&
         storage_of(view, *mount.volume->driver, mount.volume->labels) == model::Storage::local;
}

model::IsLocal local_in(const View& view) {
  return [&view](const model::Mount& mount) { return may_be_local(view, mount); };
}

std::vector<VolumeRecord> volumes_of(const View& view, const model::Task& task,
                                     const model::ServiceSpec& spec) {
  std::vector<VolumeRecord> all;
  const Row<model::Node> node = view.node(task.node);
  const auto expand = [&](const std::string& text) {
    return model::mount_text(text, task, spec, node.get());
  };
  const auto add = [&](const std::string& name, const model::Mount& mount) {
    if (name.empty() || volume_named(view, name)) return;
    if (const auto same = std::ranges::find(all, name, &VolumeRecord::name); same != all.end()) {
      same->mounts.front().target += "," + mount.target;
      return;
    }
    VolumeRecord record{.name = name, .node = task.node};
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

std::vector<Row<VolumeRecord>> records_named(const View& view, const std::string& name) {
  std::vector<Row<VolumeRecord>> records = view.tagged<VolumeRecord>(name_tag(name));
  std::erase_if(records, [&](const Row<VolumeRecord>& one) { return one->name != name; });
  return records;
}

std::vector<Row<VolumeRecord>> records_on(const View& view, model::NodeId node) {
  const model::VolumeRecordId first{{model::record_id(node, "").bits.high, 0}};
  std::vector<Row<VolumeRecord>> records;
  view.walk(first, [&](const Row<VolumeRecord>& record) {
    if (record->node == node) records.push_back(record);
    return record->id.bits.high == first.bits.high;
  });
  return records;
}

Row<model::Standby> standby_of(const View& view, model::NodeId node, const std::string& name) {
  for (const Row<model::Standby>& row : view.tagged<model::Standby>(name_tag(name))) {
    if (row->name == name && row->node == node && !row->retired) return row;
  }
  return nullptr;
}

std::set<model::NodeId> nodes_with_copy(const View& view, const std::string& name) {
  std::set<model::NodeId> nodes;
  for (const Row<model::Standby>& row : view.tagged<model::Standby>(name_tag(name))) {
    for (const model::StandbyCopy& copy : row->copies) {
      const Row<VolumeRecord> own = view.get(model::record_id(copy.node, name));
      if (row->name == name && !(own && own->filled)) nodes.insert(copy.node);
    }
  }
  return nodes;
}

bool is_lost(const View& view, const VolumeRecord& record) {
  const Row<model::Node> node = view.node(record.node);
  return record.state == VolumeRecord::State::gone || !node || node->has_left();
}

const model::Mount* mount_in(const model::ServiceSpec& spec, const model::ServiceMount& mount) {
  const std::vector<model::Mount>& mounts = spec.task.container.mounts;
  const auto found = std::ranges::find_if(mounts, [&](const model::Mount& one) {
    return one.source == mount.source && (!one.source.empty() || one.target == mount.target);
  });
  return found == mounts.end() ? nullptr : &*found;
}

model::Labels labels_of(const model::ServiceSpec& spec, const model::ServiceMount& mount) {
  const model::Mount* present = mount_in(spec, mount);
  model::Labels labels;
  if (present && present->volume) labels = model::data_labels_in(present->volume->labels);
  if (!present && !mount.target.empty()) labels = mount.labels;
  if (!present && model::guards_data(labels)) return labels;
  labels.merge(model::data_labels_in(spec.labels));
  return labels;
}

model::Labels labels_of(const View& view, const model::ServiceMount& mount) {
  const Row<model::Service> service = view.service_by_name(mount.service);
  return service ? labels_of(*view.spec_of(*service), mount) : mount.labels;
}

std::vector<Row<model::Task>> tasks_using(const View& view, const VolumeRecord& record) {
  std::vector<Row<model::Task>> tasks;
  view.each_task_of_node(record.node, [&](const Row<model::Task>& task) {
    if (task->ended() ||
        std::ranges::count(record.mounts, task->service_name, &model::ServiceMount::service) == 0)
      return;
    if (mounts_volume(view, *task, record.name)) tasks.push_back(task);
  });
  return tasks;
}

}  // namespace skep::store
