// Each handler writes a change, and then watches the row until the storage has followed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/engine/cluster_volumes.hpp"

#include "core/store/volumes.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"

namespace skep::api {
namespace {

using model::ClusterVolume;
using model::StorageState;
using model::VolumeChange;

constexpr std::chrono::seconds kStorageWaitMax{20};  // below the clients' timeouts
constexpr std::chrono::milliseconds kStoragePollPause{20};

// How the step that `change` waits for has fared; null once the change is complete.
const model::VolumeTrouble* open_step(const ClusterVolume& volume, const VolumeChange& change) {
  const auto snapshot =
      std::ranges::find(volume.snapshots, change.snapshot, &model::VolumeSnapshot::name);
  switch (change.kind) {
    case VolumeChange::Kind::create:
      return volume.state == StorageState::creating ? &volume.trouble : nullptr;
    case VolumeChange::Kind::update:
      return volume.capacity_bytes < volume.spec.required_bytes ? &volume.trouble : nullptr;
    case VolumeChange::Kind::remove:
    case VolumeChange::Kind::release:
      for (const model::VolumeAttachment& one : volume.attachments) {
        if (one.has_access() && one.state > model::AttachmentState::attached) return &one.trouble;
      }
      return change.kind == VolumeChange::Kind::remove ? &volume.trouble : nullptr;
    case VolumeChange::Kind::snapshot:
    case VolumeChange::Kind::remove_snapshot:
      break;
  }
  const bool is_open = snapshot != volume.snapshots.end() && snapshot->state != StorageState::ready;
  return is_open ? &snapshot->trouble : nullptr;
}

// Takes back a change that the driver has refused for good.
VolumeChange undoing(const ClusterVolume& volume, VolumeChange change) {
  if (change.kind == VolumeChange::Kind::create) change.kind = VolumeChange::Kind::remove;
  if (change.kind == VolumeChange::Kind::snapshot)
    change.kind = VolumeChange::Kind::remove_snapshot;
  change.volume = volume.id;
  change.version = volume.meta.version;
  change.spec.required_bytes = volume.capacity_bytes;
  return change;
}

std::string delay_of(const ClusterVolume& volume, const model::VolumeTrouble& trouble) {
  if (!trouble.error.empty()) return trouble.error;
  for (const model::VolumeAttachment& one : volume.attachments) {
    if (!one.obstacle.empty()) return one.obstacle;
  }
  return volume.controller ? "the storage has not answered yet"
                           : "no node with the driver " + volume.spec.driver + " is ready";
}

// Returns the row afterwards; null if it is gone.
asio::awaitable<Result<store::Row<ClusterVolume>>> carry_out(Context& context,
                                                             VolumeChange change) {
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await context.control.write(change));
  SKEP_CO_TRY(co_await context.control.fresh());
  const base::MonoTime end = base::mono_time() + kStorageWaitMax;
  while (true) {
    co_await async::sleep_for(kStoragePollPause);
    SKEP_CO_TRY_ASSIGN(const store::View* view, need_store(context));
    const store::Row<ClusterVolume> volume =
        view->get(model::VolumeId::parse(id).value_or(change.volume));
    const model::VolumeTrouble* trouble = volume ? open_step(*volume, change) : nullptr;
    if (!trouble) co_return volume;
    const std::string text = "volume " + volume->spec.name + ": " + delay_of(*volume, *trouble);
    if (trouble->given_up) {
      SKEP_CO_TRY(co_await context.control.write(undoing(*volume, change)));
      co_return fail(ErrorKind::invalid, text);
    }
    // The second try may be another node's.
    if (trouble->failures > 1 || base::mono_time() >= end)
      co_return fail(ErrorKind::unavailable, text + " (the cluster keeps trying)");
  }
}

template <VolumeChange::Kind Kind>
asio::awaitable<Result<Response>> change_cluster_volume(Context& context, const Request& request,
                                                        Exchange&) {
  SKEP_CO_TRY(need_store(context));
  const std::string name = request.parameter("name");
  const store::Row<ClusterVolume> volume = find_cluster_volume(context, name);
  if (!volume) co_return fail(ErrorKind::not_found, "no such cluster volume: " + name);
  VolumeChange change{Kind, volume->id};
  if (Kind == VolumeChange::Kind::update) {
    SKEP_CO_TRY_ASSIGN(change.version, need_version(request));
    change.spec = volume->spec;
    SKEP_CO_TRY(docker_json::parse_volume_update(request.body, change.spec));
  } else if (Kind != VolumeChange::Kind::release) {
    change.snapshot = request.parameter("snapshot");
  }
  SKEP_CO_TRY(co_await carry_out(context, std::move(change)));
  co_return Response::empty(200);
}

}  // namespace

store::Row<ClusterVolume> find_cluster_volume(const Context& context, const std::string& name) {
  const store::View* view = context.control.store();
  const Result<agent::Volume> own = context.volumes.find(name);
  if (!view) return nullptr;
  if (const auto named = store::volume_named(*view, name))
    return own && !own->cluster && own->driver != named->spec.driver ? nullptr : named;
  return view->get(model::VolumeId::parse(name).value_or(model::VolumeId()));
}

std::string cluster_volume_json(const store::View& view, ClusterVolume volume, Role role) {
  if (role == Role::read) volume.spec.options.clear();  // may hold passwords
  docker_json::VolumeUserNames users;
  for (const model::VolumeAttachment& one : volume.attachments) {
    for (const model::VolumeUser& user : one.users) {
      if (const auto task = store::live_task(view, user))
        users[user.id] = task->service_name + "." + task->slot.str();
      if (const auto hold = view.get(model::VolumeHoldId{user.id.bits}))
        users[user.id] = hold->purpose;
    }
  }
  return docker_json::cluster_volume_to_json(volume, users);
}

asio::awaitable<Result<Response>> create_cluster_volume(Context& context,
                                                        model::ClusterVolumeSpec spec) {
  SKEP_CO_TRY(need_store(context));
  if (spec.name.empty()) co_return fail(ErrorKind::invalid, "a cluster volume needs a name");
  const Result<agent::Volume> own = context.volumes.find(spec.name);
  if (own && !own->cluster && own->driver != spec.driver) {
    co_return fail(ErrorKind::conflict, "driver '" + own->driver + "' already has volume '" +
                                            spec.name + "': volume name must be unique");
  }
  const VolumeChange change{.spec = std::move(spec)};
  SKEP_CO_TRY_ASSIGN(const store::Row<ClusterVolume> volume, co_await carry_out(context, change));
  if (!volume) co_return fail(ErrorKind::conflict, "the volume was removed meanwhile");
  co_return Response::json(docker_json::cluster_volume_to_json(*volume), 201);
}

asio::awaitable<Result<Response>> remove_cluster_volume(Context& context, model::VolumeId id,
                                                        bool force) {
  const VolumeChange change{.kind = VolumeChange::Kind::remove, .volume = id, .force = force};
  SKEP_CO_TRY(co_await carry_out(context, change));
  co_return Response::empty(204);
}

constexpr std::string_view kVolumeSnapshotPath = "/skep/v1/volumes/{name}/snapshots/{snapshot}";
const Routes kClusterVolumeRoutes = {
    {"PUT", "/volumes/{name}", &change_cluster_volume<VolumeChange::Kind::update>, Role::admin,
     Fresh::required},
    {"POST", "/skep/v1/volumes/{name}/release", &change_cluster_volume<VolumeChange::Kind::release>,
     Role::admin, Fresh::required},
    {"POST", kVolumeSnapshotPath, &change_cluster_volume<VolumeChange::Kind::snapshot>, Role::admin,
     Fresh::required},
    {"DELETE", kVolumeSnapshotPath, &change_cluster_volume<VolumeChange::Kind::remove_snapshot>,
     Role::admin, Fresh::required},
};

}  // namespace skep::api
