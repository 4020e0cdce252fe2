// Queries about volumes and their users. A mount's name may be a template, so it is expanded for
// each task.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/volumes.hpp"

#include "core/model/volume_record.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/rules/volume_steps.hpp"

namespace skep::store {

Row<model::ClusterVolume> volume_named(const View& view, std::string_view name) {
  Row<model::ClusterVolume> volume = view.by_name<model::ClusterVolume>(name);
  return volume && volume->spec.name == name ? volume : nullptr;
}

std::optional<model::ClusterDriver> cluster_driver(const View& view, std::string_view name) {
  std::optional<model::ClusterDriver> found;
  if (model::volume_driver_name(name) == model::kLocalVolumeDriver) return found;
  for (const Row<model::Node>& manager : view.tagged<model::Node>(kManagerTag)) {
    if (const model::ClusterDriver* driver = model::cluster_driver_of(*manager, name))
      return *driver;
  }
  view.walk_nodes({}, [&](const Row<model::Node>& node) {
    const model::ClusterDriver* driver = model::cluster_driver_of(*node, name);
    if (driver) found = *driver;
    return !driver;
  });
  return found;
}

void add_driver_inputs(const View& view, model::ClusterVolume& volume) {
  for (const model::VolumeSecret& one : volume.spec.secrets) {
    if (const Row<model::Secret> secret = view.by_name<model::Secret>(one.secret))
      volume.secret_data[one.key] = secret->spec.data;
  }
  const auto from = volume.spec.options.find("from");
  if (volume.state != model::StorageState::creating || from == volume.spec.options.end()) return;
  const std::string name = from->second.substr(0, from->second.find('@'));
  const Row<model::ClusterVolume> origin = volume_named(view, name);
  if (!origin || origin->spec.driver != volume.spec.driver) return;
  for (const model::VolumeSnapshot& one : origin->snapshots) {
    if (name + "@" + one.name == from->second) volume.source = one.source;
  }
}

bool is_silent(const View& view, model::NodeId id) {
  const Row<model::Node> node = view.node(id);
  return !node || node->is_down();
}

Row<model::Task> live_task(const View& view, const model::VolumeUser& user) {
  Row<model::Task> task = user.is_lease() ? nullptr : view.task(user.id);
  return task && task->wanted() && !task->ended() ? task : nullptr;
}

std::vector<Row<model::VolumeClaim>> slot_claims(const View& view, const model::Task& task) {
  const model::VolumeClaimId first{{model::claim_id(task, "").bits.high, 0}};
  std::vector<Row<model::VolumeClaim>> claims;
  view.walk(first, [&](const Row<model::VolumeClaim>& claim) {
    if (claim->id.bits.high != first.bits.high) return false;
    claims.push_back(claim);
    return true;
  });
  return claims;
}

bool is_named_after_node(const View& view, const model::Task& task,
                         const model::VolumeClaim& claim) {
  const Row<model::ServiceSpec> spec = view.spec_of(task);
  const Row<model::Node> node = view.node(claim.node);
  return node && std::ranges::any_of(spec->task.container.mounts, [&](const model::Mount& mount) {
           return model::mount_text(mount.source, task, *spec, nullptr).empty() &&
                  model::mount_text(mount.source, task, *spec, node.get()) == claim.volume;
         });
}

std::vector<std::string> slot_volumes(const View& view, const model::Task& task) {
  const Row<model::ServiceSpec> spec = view.spec_of(task);
  std::vector<std::string> names = model::slot_volumes(task, *spec);
  if (!task.slot.node && model::has_volume_named_by_node(task, *spec)) {
    for (const Row<model::VolumeClaim>& claim : slot_claims(view, task)) {
      if (is_named_after_node(view, task, *claim)) names.push_back(claim->volume);
    }
  }
  if (!model::keeps_anonymous_volumes(spec->labels)) return names;
  std::vector<std::string> claimed;
  for (const Row<model::VolumeClaim>& claim : slot_claims(view, task))
    claimed.push_back(claim->volume);
  for (std::string& name : model::anonymous_volumes_among(task, *spec, std::move(claimed))) {
    if (std::ranges::count(names, name) == 0) names.push_back(std::move(name));
  }
  // Sort bind mounts after volumes. Messages about the node that holds a slot's data mention only
  // the first name. A volume's name is more useful there, because the user can move a volume.
  std::ranges::stable_sort(names, {}, &model::names_a_bind);
  return names;
}

bool mounts_volume(const View& view, const model::Task& task, std::string_view name) {
  return mounts_any_volume(view, task, {std::string(name)});
}

bool mounts_any_volume(const View& view, const model::Task& task,
                       const std::vector<std::string>& names) {
  const auto is_named = [&](const std::string& name) {
    return std::ranges::count(names, name) > 0;
  };
  const Row<model::ServiceSpec> spec = view.spec_of(task);
  const Row<model::Node> node = view.node(task.node ? task.node : task.slot.node);
  // The node's folder behind a bind or a volume, or "".
  const auto folder_of = [&](const std::string& name) {
    if (model::names_a_bind(name)) return model::clean_path(name);
    const Row<model::VolumeRecord> record =
        node ? view.get(model::record_id(node->id, name)) : nullptr;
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

Status check_new_volume_name(const View& view, const std::string& name) {
  SKEP_TRY(model::validate_volume_name(name));
  if (const auto other = view.by_name<model::ClusterVolume>(name))
    return fail(ErrorKind::conflict, "cluster volume " + other->spec.name + " already exists");
  if (const auto nodes = view.tagged<model::Node>(standalone_volume_tag(name)); !nodes.empty()) {
    return fail(ErrorKind::conflict, "a standalone container on " + nodes[0]->description.hostname +
                                         " uses volume " + name +
                                         "; stop it, or remove that node if it is gone");
  }
  std::string user;
  const auto check = [&](const Row<model::Service>& service, const model::Task& task) {
    const Row<model::ServiceSpec> spec = view.spec_of(*service);
    for (const model::Mount& mount : spec->task.container.mounts) {
      const bool asks_for_cluster_volume =
          mount.volume && mount.volume->driver && cluster_driver(view, mount.volume->driver->name);
      if (model::may_be_local(mount) && !asks_for_cluster_volume &&
          model::mount_text(mount.source, task, *spec, nullptr) == name)
        user = service->name;
    }
  };
  view.each_service([&](const Row<model::Service>& service) { check(service, {}); });
  view.each<model::VolumeClaim>([&](const Row<model::VolumeClaim>& claim) {
    const auto service = claim->volume == name ? view.service_by_name(claim->service) : nullptr;
    if (service)
      check(service, {.service = service->id, .service_name = service->name, .slot = claim->slot});
  });
  if (user.empty()) return {};
  return fail(ErrorKind::conflict, "service " + user + " has a local volume named " + name +
                                       "; choose another name for the cluster volume");
}

}  // namespace skep::store
