// Translates between the daemon's volumes and a driver's requests.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/volume_driver.hpp"

#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/drivers/plugin.hpp"
#include "lib/host/utf8.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

using Action = model::VolumeAction;

// Whether the action is optional: it counts as done if the driver doesn't implement it.
bool may_be_absent(Action action) {
  return action != Action::create && action != Action::expand && action != Action::remove &&
         action != Action::snapshot && action != Action::fence;
}

template <class T>
asio::awaitable<Status> keep_reply(Client::Reply<T> call, T& kept) {
  SKEP_CO_TRY_ASSIGN(kept, co_await std::move(call));
  co_return Status();
}

asio::awaitable<Status> keep_reply(Client::Reply<CreatedVolume> call, model::VolumeReport& report) {
  SKEP_CO_TRY_ASSIGN(const CreatedVolume made, co_await std::move(call));
  report.text = made.handle;
  report.capacity_bytes = made.capacity_bytes.value_or(0);
  for (const Topology& part : made.accessible) report.accessible.push_back({part.segments});
  co_return Status();
}

std::vector<Topology> topologies_for_driver(const std::vector<model::Topology>& parts) {
  std::vector<Topology> all;
  for (const model::Topology& part : parts) all.push_back({part.segments});
  return all;
}

// Rejects a new volume if it has settings that its driver would ignore, or a secret that isn't
// valid UTF-8 and so would reach the driver corrupted.
Status check_volume_settings(const model::ClusterVolume& volume, const VolumeCapabilities& has) {
  const ClusterCapabilities cluster = has.cluster.value_or(ClusterCapabilities());
  const model::ClusterVolumeSpec& spec = volume.spec;
  if (!cluster.secrets && !spec.secrets.empty())
    return fail(ErrorKind::invalid, "the driver " + spec.driver + " takes no secrets");
  if (!cluster.topology && !(spec.required.empty() && spec.preferred.empty()))
    return fail(ErrorKind::invalid, "the driver " + spec.driver + " takes no topology");
  for (const auto& [key, data] : volume.secret_data) {
    if (!host::is_utf8(data))
      return fail(ErrorKind::invalid, "the secret for the key " + key + " must be UTF-8 text");
  }
  return {};
}

}  // namespace

asio::awaitable<Result<std::string>> VolumeDriver::scope() {
  SKEP_CO_TRY_ASSIGN(const VolumeCapabilities has, co_await capabilities());
  co_return has.scope;
}

asio::awaitable<Result<SnapshotSupport>> VolumeDriver::snapshot_support() {
  if (!plugin()) co_return SnapshotSupport::none;
  SKEP_CO_TRY_ASSIGN(const VolumeCapabilities has, co_await capabilities());
  if (!has.snapshots) co_return SnapshotSupport::none;
  co_return has.sends ? SnapshotSupport::sends : SnapshotSupport::local;
}

asio::awaitable<Result<std::string>> VolumeDriver::create(CreateVolume request) {
  if (plugin() && !plugin()->facts().known) SKEP_CO_TRY(co_await capabilities());
  SKEP_CO_TRY(check_options(request.options));
  SKEP_CO_TRY_ASSIGN(const CreatedVolume made, co_await VolumeClient::create(std::move(request)));
  co_return made.handle;
}

asio::awaitable<Status> VolumeDriver::remove(std::string volume, std::string handle, bool force) {
  return VolumeClient::remove({.volume = volume, .handle = handle, .force = force});
}

asio::awaitable<Status> VolumeDriver::unpublish(PublishVolume holding) {
  return VolumeClient::unpublish({holding.volume, holding.handle, holding.holder, holding.holders});
}

asio::awaitable<Result<int64_t>> VolumeDriver::usage(std::string volume) {
  SKEP_CO_TRY_ASSIGN(const VolumeUsage counted, co_await VolumeClient::usage(std::move(volume)));
  co_return counted.used_bytes;
}

asio::awaitable<Result<std::optional<model::ClusterDriver>>> VolumeDriver::cluster_support() {
  SKEP_CO_TRY_ASSIGN(const VolumeCapabilities has, co_await capabilities());
  if (!has.cluster) co_return std::nullopt;
  model::ClusterDriver driver;
  driver.single_node = has.cluster->nodes != "multi";
  if (has.cluster->fence == "volume") driver.fence = model::VolumeFence::volume;
  if (has.cluster->fence == "node") driver.fence = model::VolumeFence::node;
  driver.managers_only = has.cluster->managers_only;
  driver.attaches = has.cluster->attaches;
  const Result<VolumeNode> own = co_await node_info();
  if (own) {
    driver.storage_node = own->node;
    driver.topology = own->topology;
  } else if (own.error().kind == ErrorKind::precondition) {
    driver.is_waiting = true;
  } else if (own.error().kind != ErrorKind::unimplemented) {
    co_return fail(own.error());
  }
  co_return driver;
}

// Makes the driver call for the action in `report.step`, and stores the reply in `report`.
asio::awaitable<Status> VolumeDriver::call_step(const model::ClusterVolume& volume,
                                                model::VolumeReport& report) {
  const model::VolumeStep& step = report.step;
  const std::string& name = volume.spec.name;
  const auto capacity = step.capacity_bytes > 0 ? std::optional(step.capacity_bytes) : std::nullopt;
  const int64_t limit_bytes = volume.spec.limit_bytes;
  const auto limit = limit_bytes > 0 ? std::optional(limit_bytes) : std::nullopt;
  const model::Labels& secrets = volume.secret_data;
  SnapshotVolume of_snapshot{name, volume.handle, step.snapshot, "", secrets};
  for (const model::VolumeSnapshot& one : volume.snapshots) {
    if (one.name == step.snapshot) of_snapshot.source = one.source;
  }
  // Pass the volume's current epoch (a counter that orders its attachments) rather than step.epoch:
  // an attachment to another node may have raised it since this step was requested.
  AttachVolume on_node{name, volume.handle, "", static_cast<int64_t>(volume.epoch), secrets};
  std::string context;
  if (const model::VolumeAttachment* one = attachment_of(volume, step.node)) {
    on_node.node = one->driver.storage_node.empty() ? one->node.str() : one->driver.storage_node;
    context = one->context;
  }
  const bool fenced = step.action == Action::force_detach;
  switch (step.action) {
    case Action::create:
      return keep_reply(
          VolumeClient::create({.volume = name,
                                .options = volume.spec.options,
                                .capacity_bytes = capacity,
                                .secrets = secrets,
                                .cluster = true,
                                .multi_node = !volume.spec.is_for_one_node(),
                                .limit_bytes = limit,
                                .required = topologies_for_driver(volume.spec.required),
                                .preferred = topologies_for_driver(volume.spec.preferred),
                                .source = volume.source}),
          report);
    case Action::expand:
      return keep_reply(expand({name, volume.handle, step.capacity_bytes, limit, secrets}),
                        report.capacity_bytes);
    case Action::remove:
      return VolumeClient::remove(
          {.volume = name, .handle = volume.handle, .cluster = true, .secrets = secrets});
    case Action::snapshot:
      return keep_reply(snapshot(of_snapshot), report.text);
    case Action::remove_snapshot:
      return remove_snapshot(of_snapshot);
    case Action::attach:
      return keep_reply(attach(on_node), report.text);
    case Action::detach:
    case Action::force_detach:
      return detach(
          {name, volume.handle, on_node.node, on_node.epoch, /*force=*/fenced, fenced, secrets});
    case Action::fence:
      return fence(on_node);
    case Action::unfence:
      return unfence(on_node);
    case Action::stage:
      return stage(
          {name, volume.handle, volume.spec.options, context, capacity, on_node.epoch, secrets});
    case Action::unstage:
    case Action::discard:
      return unstage({name, volume.handle, step.action == Action::discard});
    case Action::confirm_unmount:
      break;
  }
  SKEP_ASSERT(false, "this action takes no call");
}

asio::awaitable<Result<model::VolumeReport>> VolumeDriver::perform(
    const model::ClusterVolume& volume, const model::VolumeStep& step) {
  if (step.action == Action::create) {
    SKEP_CO_TRY_ASSIGN(const VolumeCapabilities has, co_await capabilities());
    SKEP_CO_TRY(check_volume_settings(volume, has));
    SKEP_CO_TRY(check_options(volume.spec.options));
  }
  model::VolumeReport report;
  report.step = step;
  const Status done = co_await call_step(volume, report);
  if (done || (done.error().kind == ErrorKind::unimplemented && may_be_absent(step.action)))
    co_return report;
  co_return fail(done.error());
}

RestorePlan::Object restored_volume(const std::string& volume, const std::string& handle,
                                    const std::vector<std::string>& holders) {
  json more = json::object();
  more["holders"] = holders;
  return {volume, handle, to_text(more)};
}

}  // namespace skep::drivers
