// volume-csi: makes a CSI plugin a driver for cluster volumes. docs/reference/cluster-volumes.md says how to run one.
//
//   create, remove, expand     CreateVolume, DeleteVolume, ControllerExpandVolume
//   snapshot, remove_snapshot  CreateSnapshot, DeleteSnapshot
//   attach                     ControllerPublishVolume
//   detach, fence              ControllerUnpublishVolume
//   stage                      NodeStageVolume, NodePublishVolume, NodeExpandVolume
//   unstage                    NodeUnpublishVolume, NodeUnstageVolume
//
// CSI promises no fence, so the driver has one only if its configuration says so. CSI also has no
// place for an epoch, and can't find a volume by its name: all knowledge is in the handle.
// SPDX-License-Identifier: Apache-2.0
#include <sys/un.h>

#include "node.hpp"
#include "sdk/os/byte_size.hpp"

namespace skep::volume_csi {
namespace {

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "socket": {"type": "string", "default": "csi.sock",
               "description": "absolute, or relative to the driver's run_dir"},
    "controller_socket": {"type": "string", "description": "default: the same as socket"},
    "unpublish_fences": {"type": "boolean", "default": false,
                         "description": "ControllerUnpublishVolume stops a running node's writes"},
    "multi_node": {"type": "boolean", "default": false,
                   "description": "several nodes can mount a volume at a time"},
    "name_prefix": {"type": "string", "description": "for the volumes' names in the storage"},
    "timeout_ms": {"type": "integer", "minimum": 1, "maximum": 120000, "default": 120000}
  }
})";

constexpr std::chrono::seconds kProbeTimeout{4};  // skep waits 5 s for a probe
constexpr size_t kSegmentsMax = 16;
constexpr size_t kNodeIdBytesMax = 256;  // as CSI's specification allows

// Removes an option that is meant for this driver, and returns its value; empty if it is absent.
std::string take_option(sdk::TextMap& options, const char* name) {
  const auto found = options.extract(name);
  return found ? found.mapped() : "";
}

// The least size of a new volume in bytes; 0 if the plugin chooses.
int64_t required_bytes(const sdk::CreateVolume& request, const std::string& size) {
  if (!size.empty() && !bytes_of(size))
    throw Failure(SKEP_E_INVALID, "\"options.size\" must be a size such as 10G");
  return std::max({request.capacity_bytes.value_or(0), bytes_of(size).value_or(0),
                   sdk::Fields(request.source, "source").integer("bytes", 0)});
}

// CSI wants a name that is unique among the snapshots of all volumes, and has at most 128 bytes.
// This is an FNV-1a hash, which must never change, followed by a part for human readers.
std::string snapshot_name(const std::string& volume_id, const std::string& name) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char byte : volume_id + "@" + name)
    hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3;
  return "skep-" + std::to_string(hash) + "-" + name.substr(0, 32);
}

class CsiVolumes final : public sdk::VolumeDriver {
 public:
  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    const std::filesystem::path folder = place.run_dir;
    const auto client = [&](const std::string& field, const std::string& fallback) {
      const std::string socket = folder / config.text(field, fallback);
      if (socket.size() >= sizeof(sockaddr_un::sun_path))
        throw Failure(SKEP_E_INVALID,
                      "\"config." + field + "\" needs a shorter path than " + socket);
      return Client{socket, std::chrono::milliseconds(config.integer("timeout_ms", 120000))};
    };
    node_ = client("socket", "csi.sock");
    controller_ = client("controller_socket", node_.socket);
    fences_ = config.boolean("unpublish_fences", false);
    multi_node_ = config.boolean("multi_node", false);
    name_prefix_ = config.text("name_prefix", "");
    volumes_ = folder / "volumes";
    create_directories(volumes_);
  }

  sdk::VolumeCapabilities capabilities() override {
    return {.scope = "global",
            .cluster = {{.nodes = multi_node_ ? "multi" : "single",
                         .fence = fences_ ? "volume" : "none",
                         .managers_only = true,
                         .attaches = true,
                         .secrets = true,
                         .topology = true}}};
  }

  sdk::Health probe() override try {
    check_plugin();
    const std::scoped_lock lock(identity_lock_);
    return identity_error_.empty() ? sdk::Health() : sdk::Health::not_ready(identity_error_);
  } catch (const Failure& failure) {
    return sdk::Health::not_ready(failure.what());
  }

  // ---- Controller operations, which run on managers.

  void validate(const sdk::CreateVolume& request) override {
    sdk::require_file_name(request.volume, "volume");
    if (multi_node_ && !request.cluster)
      throw Failure(SKEP_E_INVALID, "a CSI volume is a cluster volume; create it with --scope");
    if (request.options.contains("from") && request.source.is_null())
      throw Failure(SKEP_E_INVALID,
                    "\"options.from\" must be a VOLUME@SNAPSHOT of this driver that is ready");
    if (!request.required.empty() || !request.preferred.empty()) need(kTopology, "has no topology");
    if (fences_) need_fence();
  }

  sdk::CreatedVolume create(const sdk::CreateVolume& request) override {
    sdk::TextMap options = request.options;
    json handle = {{"version", 1}, {"id", ""}, {"multi_node", request.multi_node}};
    for (const char* name : {"fs_type", "mount_flags"}) handle[name] = take_option(options, name);
    csi::CreateVolumeRequest out;
    out.set_name(name_prefix_ + request.volume);
    *out.add_volume_capabilities() = Handle(handle).capability;
    if (const int64_t bytes = required_bytes(request, take_option(options, "size")))
      out.mutable_capacity_range()->set_required_bytes(bytes);
    if (request.limit_bytes) out.mutable_capacity_range()->set_limit_bytes(*request.limit_bytes);
    const bool is_copy = options.erase("from") > 0;
    if (is_copy) {
      out.mutable_volume_content_source()->mutable_snapshot()->set_snapshot_id(
          sdk::Fields(request.source, "source").text("id"));
    }
    *out.mutable_parameters() = pairs_of(options);
    for (const sdk::Topology& part : request.required)
      *out.mutable_accessibility_requirements()->add_requisite()->mutable_segments() =
          pairs_of(part.segments);
    for (const sdk::Topology& part : request.preferred)
      *out.mutable_accessibility_requirements()->add_preferred()->mutable_segments() =
          pairs_of(part.segments);

    const csi::Volume made =
        controller_.call<csi::CreateVolumeResponse>("Controller/CreateVolume", out, request.secrets)
            .volume();
    controller_.check_reply(!made.volume_id().empty() && made.capacity_bytes() >= 0,
                            "CreateVolume");
    handle["id"] = made.volume_id();
    handle["context"] = map_of(made.volume_context());
    handle["formatted_bytes"] = is_copy ? 0 : made.capacity_bytes();
    sdk::CreatedVolume created{handle};
    if (made.capacity_bytes() > 0) created.capacity_bytes = made.capacity_bytes();
    for (const csi::Topology& part : made.accessible_topology())
      created.accessible.push_back({map_of(part.segments())});
    return created;
  }

  void remove(const sdk::RemoveVolume& request) override {
    if (request.handle.is_null()) return;  // skep removes a cluster volume only with its handle
    csi::DeleteRequest out;
    out.set_id(Handle(request.handle).id);
    controller_.call("Controller/DeleteVolume", out, request.secrets);
  }

  int64_t expand(const sdk::ExpandVolume& request) override {
    need(kGrowing, "can't grow a volume");
    const Handle volume(request.handle);
    csi::ControllerExpandVolumeRequest out;
    out.set_volume_id(volume.id);
    out.mutable_capacity_range()->set_required_bytes(request.capacity_bytes);
    out.mutable_capacity_range()->set_limit_bytes(request.limit_bytes.value_or(0));
    *out.mutable_volume_capability() = volume.capability;
    const auto reply = controller_.call<csi::ControllerExpandVolumeResponse>(
        "Controller/ControllerExpandVolume", out, request.secrets);
    controller_.check_reply(reply.capacity_bytes() >= request.capacity_bytes,
                            "ControllerExpandVolume");
    return reply.capacity_bytes();
  }

  json snapshot(const sdk::SnapshotVolume& request) override {
    const csi::Snapshot made = take_snapshot(request);
    if (!made.ready_to_use())
      throw Failure(SKEP_E_BUSY, "the snapshot is taken, but the storage is still copying it");
    return {{"id", made.snapshot_id()}, {"bytes", made.size_bytes()}};
  }

  void remove_snapshot(const sdk::SnapshotVolume& request) override {
    csi::DeleteRequest out;
    // An unfinished snapshot has no recorded id. The only way to learn the id is to repeat the CSI
    // request that creates the snapshot.
    out.set_id(request.source.is_null() ? take_snapshot(request).snapshot_id()
                                        : sdk::Fields(request.source, "source").text("id"));
    controller_.call("Controller/DeleteSnapshot", out, request.secrets);
  }

  json attach(const sdk::AttachVolume& request) override {
    if (!controller_.has(kAttaching)) return nullptr;
    const Handle volume(request.handle);
    csi::ControllerPublishVolumeRequest out;
    out.set_volume_id(volume.id);
    out.set_node_id(request.node);
    *out.mutable_volume_capability() = volume.capability;
    *out.mutable_volume_context() = volume.context;
    const auto reply = controller_.call<csi::ControllerPublishVolumeResponse>(
        "Controller/ControllerPublishVolume", out, request.secrets);
    return {{"publish", map_of(reply.publish_context())}};
  }

  void detach(const sdk::DetachVolume& request) override {
    if (controller_.has(kAttaching)) take_from_node(request);
  }

  // Cuts an unresponsive node off from a volume. The driver option `unpublish_fences` enables this.
  // Each node has its own configuration, so check that this manager has the option too, and not
  // only the unresponsive node.
  void fence(const sdk::AttachVolume& request) override {
    if (!fences_) throw Failure(SKEP_E_INVALID, "unpublish_fences isn't set on this manager");
    need_fence();
    take_from_node(request);
  }

  // ---- Operations that run on the node that uses the volume.

  // skep calls this every few seconds, and CSI's NodeGetInfo may call a cloud's API. So the reply
  // of NodeGetInfo is cached until the CSI plugin is found to be down.
  sdk::VolumeNode node_info() override try {
    check_plugin();
    if (const std::scoped_lock lock(identity_lock_); identity_) return *identity_;
    const auto reply = node_.call<csi::NodeGetInfoResponse>("Node/NodeGetInfo");
    const sdk::VolumeNode own{reply.node_id(), map_of(reply.accessible_topology().segments())};
    node_.check_reply(!own.node.empty() && own.node.size() <= kNodeIdBytesMax &&
                          own.topology.size() <= kSegmentsMax,
                      "NodeGetInfo");
    const std::scoped_lock lock(identity_lock_);
    identity_error_.clear();
    return identity_.emplace(own);
  } catch (const Failure& failure) {
    const std::scoped_lock lock(identity_lock_);
    identity_.reset();
    identity_error_ = failure.what();
    throw Failure(SKEP_E_PRECONDITION, failure.what());
  }

  void stage(const sdk::StageVolume& request) override {
    const NodeVolume volume = on_node(request.volume);
    // If the mounted volume has a different CSI id, unmount it. It is an older volume of the same
    // name, which was removed while this node was offline.
    if (volume.is_ready() && Handle(volume.handle()).id != Handle(request.handle).id)
      volume.unmount({request.volume, volume.handle(), /*discard=*/true});
    if (!volume.is_ready()) volume.mount(request);
    const int64_t bytes = request.capacity_bytes.value_or(0);
    const std::optional<int64_t> before = volume.staged_bytes();
    if (before >= bytes) return;
    try {
      volume.grow(request);
    } catch (const Failure& failure) {
      const std::string why = std::string("its file system can't grow: ") + failure.what();
      // A volume that is in use keeps working after this error. A new mount wouldn't, so that goes on
      // without the added space.
      if (before) throw Failure(SKEP_E_UNAVAILABLE, why);
      log(SKEP_LOG_WARNING, "volume " + request.volume + ": " + why);
    }
    volume.set_staged_bytes(bytes);
  }

  void unstage(const sdk::UnstageVolume& request) override {
    on_node(request.volume).unmount(request);
  }
  std::string publish(const sdk::PublishVolume& request) override {
    return staged(request.volume).data();
  }
  std::vector<sdk::Volume> list() override { return {}; }  // all are cluster volumes
  sdk::Volume get(const std::string& volume) override { return {volume, staged(volume).handle()}; }

  sdk::VolumeUsage usage(const std::string& volume) override {
    return sdk::folder_usage(staged(volume).data());
  }

  std::vector<sdk::VolumeMount> mounts() override {
    std::vector<sdk::VolumeMount> all;
    for (const auto& entry : std::filesystem::directory_iterator(volumes_)) {
      const NodeVolume volume(node_, entry.path());
      if (volume.is_ready()) all.push_back({entry.path().filename(), volume.target()});
    }
    return all;
  }

 private:
  void check_plugin() const {
    const auto reply =
        Client{node_.socket, kProbeTimeout}.call<csi::ProbeResponse>("Identity/Probe");
    if (reply.has_ready() && reply.ready().value() == 0)
      throw Failure(SKEP_E_UNAVAILABLE, "the CSI plugin is still starting");
  }

  void need(const Feature& feature, const std::string& otherwise) const {
    if (!controller_.has(feature)) throw Failure(SKEP_E_INVALID, "this CSI plugin " + otherwise);
  }
  void need_fence() const {
    need(kAttaching, "attaches nothing, so it can't fence; remove unpublish_fences");
  }

  void take_from_node(const auto& request) const {
    csi::ControllerUnpublishVolumeRequest out;
    out.set_volume_id(Handle(request.handle).id);
    out.set_node_id(request.node);
    controller_.call("Controller/ControllerUnpublishVolume", out, request.secrets);
  }

  csi::Snapshot take_snapshot(const sdk::SnapshotVolume& request) const {
    need(kSnapshots, "has no snapshots");
    csi::CreateSnapshotRequest out;
    out.set_source_volume_id(Handle(request.handle).id);
    out.set_name(snapshot_name(out.source_volume_id(), request.snapshot));
    const auto reply = controller_.call<csi::CreateSnapshotResponse>("Controller/CreateSnapshot",
                                                                     out, request.secrets);
    controller_.check_reply(!reply.snapshot().snapshot_id().empty(), "CreateSnapshot");
    return reply.snapshot();
  }

  NodeVolume on_node(const std::string& volume) const {
    sdk::require_file_name(volume, "volume");
    return {node_, volumes_ / volume};
  }

  NodeVolume staged(const std::string& volume) const {
    if (on_node(volume).is_ready()) return on_node(volume);
    throw Failure(SKEP_E_NOTFOUND, "volume " + volume + " is not mounted on this node");
  }

  // The members below are set by the `configure` operation.
  Client node_;
  Client controller_;
  bool fences_ = false;
  bool multi_node_ = false;
  std::string name_prefix_;
  std::filesystem::path volumes_;  // has a folder for each volume on this node

  std::mutex identity_lock_;  // guards the last result of node_info(), which follows
  std::optional<sdk::VolumeNode> identity_;
  std::string identity_error_;
};

}  // namespace
}  // namespace skep::volume_csi

SKEP_PLUGIN(skep::volume_csi::CsiVolumes, "volume-csi", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::volume_csi::kConfigSchema, .flags = SKEP_PLUGIN_PROCESS_ONLY);
