// Queries about volumes and their users. A mount's name may be a template, so it is expanded for
// each task.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/volumes.hpp"

#include "core/model/data.hpp"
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
