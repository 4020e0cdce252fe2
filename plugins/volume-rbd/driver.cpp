// volume-rbd: cluster volumes on Ceph block devices (RBD). docs/drivers/block.md has the rules.
//
// A volume is the RBD image of the same name. A node is identified by the address from which it
// reaches Ceph. A fence puts that address on Ceph's blocklist, which cuts the node off from every
// image. Before the first write, stage() checks that Ceph really sees the node at that address.
//
// The controller (the driver instance that attaches volumes to nodes) records the attached node and
// the request's epoch, a counter, in the image's metadata. Ceph has no compare-and-set for it, so a
// stalled controller may overwrite a newer record. The record therefore only serves to refuse calls
// with an even older epoch. Safety rests on the fence.
// SPDX-License-Identifier: Apache-2.0
#include <random>
#include <sstream>

#include "disk.hpp"
#include "files.hpp"
#include "sdk/os/byte_size.hpp"

namespace skep::volume_rbd {
namespace {

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "pool": {"type": "string", "default": "rbd"},
    "user": {"type": "string", "default": "admin", "description": "without \"client.\""},
    "conf": {"type": "string", "default": "/etc/ceph/ceph.conf"},
    "keyring": {"type": "string", "description": "its path; default: as conf says"},
    "client": {"type": "string", "enum": ["kernel", "fuse"], "default": "kernel"},
    "address": {"type": "string",
                "description": "this node's, as Ceph sees it; default: from the route to a monitor"},
    "map_options": {"type": "string", "description": "for rbd device map -o"},
    "default_size": {"type": "string", "default": "1G"}
  }
})";

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kImageBytesMin = 16 * kMiB;  // a much smaller ext4 gets no journal
constexpr int64_t kImageBytesMax = int64_t{1} << 50;
// How long an unresponsive node stays on Ceph's blocklist after fence(): ten years, in effect
// forever. If the entry expired, a write that the node still has pending would reach the volume.
constexpr const char* kFenceSeconds = "315360000";

// Keys of an RBD image's metadata. An image needs formatting if it has kCreatedBlank but not
// kFormatted. Neither key is ever removed, so a delayed call can't make a used image look blank
// again. kHolder records the node that the image is attached to. The image's id is appended to that
// key, so that a clone doesn't inherit its parent's attachment.
constexpr const char* kCreatedBlank = "skep.created-blank";
constexpr const char* kFormatted = "skep.formatted";
constexpr const char* kHolder = "skep.holder.";

bool is_new(const sdk::TextMap& metadata) {
  return metadata.contains(kCreatedBlank) && !metadata.contains(kFormatted);
}

struct Holder {
  int64_t epoch = 0;
  std::string node;  // empty: detached
};

Holder holder_in(sdk::TextMap metadata, const std::string& id) {
  Holder holder;
  std::istringstream(metadata[kHolder + id]) >> holder.epoch >> holder.node;
  return holder;
}

int64_t image_size(std::optional<int64_t> bytes, const std::string& field) {
  if (!bytes || *bytes > kImageBytesMax) {
    throw Failure(SKEP_E_INVALID, "\"" + field + "\" must be a size such as 10G, and at most 1P");
  }
  return std::max(kImageBytesMin, (*bytes + kMiB - 1) / kMiB * kMiB);
}

std::string size_option(int64_t bytes) {
  return "--size=" + std::to_string(bytes / kMiB);
}

// The size and the source snapshot that the user requests for a new volume.
struct Wanted {
  int64_t bytes = 0;  // at least
  std::string from;   // VOLUME@SNAPSHOT, or empty
};

Wanted wanted_by(const sdk::TextMap& options, std::optional<int64_t> capacity_bytes) {
  sdk::require_known_options(options, {"size", "from"});
  Wanted wanted;
  if (options.contains("size"))
    wanted.bytes = image_size(bytes_of(options.at("size")), "options.size");
  if (capacity_bytes)
    wanted.bytes = std::max(wanted.bytes, image_size(capacity_bytes, "capacity_bytes"));
  if (!options.contains("from")) return wanted;
  wanted.from = options.at("from");
  const size_t at = wanted.from.find('@');
  if (at == std::string::npos)
    throw Failure(SKEP_E_INVALID, "\"options.from\" must be VOLUME@SNAPSHOT");
  sdk::require_file_name(wanted.from.substr(0, at), "options.from");
  sdk::require_file_name(wanted.from.substr(at + 1), "options.from");
  return wanted;
}

class RbdVolumes final : public sdk::VolumeDriver {
 public:
  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    ceph_.emplace(config);
    fuse_ = config.text("client", "kernel") == "fuse";
    map_options_ = config.text("map_options", "");
    if (fuse_ && !map_options_.empty())
      throw Failure(SKEP_E_INVALID, "\"config.map_options\" needs the kernel client");
    default_bytes_ = image_size(bytes_of(config.text("default_size", "1G")), "config.default_size");
    disks_ = place.run_dir + "/volumes";
    discarded_ = place.run_dir + "/discarded";
    for (const fs::path& folder : {disks_, discarded_}) fs::create_directories(folder);
    fs::permissions(disks_, fs::perms::owner_all);
  }

  sdk::VolumeCapabilities capabilities() override {
    return {.scope = "global", .cluster = {{.nodes = "single", .fence = "node"}}};
  }

  // ---- Controller operations, which manage a volume for the whole cluster.

  void validate(const sdk::CreateVolume& request) override {
    wanted_by(request.options, request.capacity_bytes);
  }

  sdk::CreatedVolume create(const sdk::CreateVolume& request) override {
    const std::string& name = request.volume;
    sdk::require_file_name(name, "volume");
    const Wanted wanted = wanted_by(request.options, request.capacity_bytes);
    const std::optional<Image> found = ceph_->find(name);
    const Image image = found ? *found : create_image(name, wanted);
    if (image.bytes < wanted.bytes || (!wanted.from.empty() && image.parent != wanted.from)) {
      throw Failure(SKEP_E_EXISTS,
                    "Ceph has an image " + name + " that is smaller or of another origin");
    }
    // The metadata of an existing RBD image may say that it is attached to a node of an earlier
    // cluster. Clear that entry if no client has the image open.
    if (found && ceph_->clients(name).empty()) record(name, image.id, {});
    return {handle_of(image), image.bytes};
  }

  void remove(const sdk::RemoveVolume& request) override {
    try {
      remove_image(request.volume, id_of(request.volume, request.handle));
    } catch (const Failure& failure) {
      if (!request.force || failure.code() != SKEP_E_UNAVAILABLE) throw;
      log(SKEP_LOG_WARNING, "image " + request.volume + " may stay in Ceph: " + failure.what());
    }
  }

  std::vector<sdk::Volume> list() override { return {}; }  // all are cluster volumes

  sdk::Volume get(const std::string& volume) override {
    const Image image = image_of(volume, nullptr);
    return {.volume = volume, .handle = handle_of(image), .capacity_bytes = image.bytes};
  }

  int64_t expand(const sdk::ExpandVolume& request) override {
    const int64_t wanted = image_size(request.capacity_bytes, "capacity_bytes");
    const int64_t present = image_of(request.volume, request.handle).bytes;
    if (wanted > present)
      ceph_->rbd({"resize", request.volume, size_option(wanted), "--no-progress"});
    return std::max(wanted, present);
  }

  json snapshot(const sdk::SnapshotVolume& request) override {
    const std::string name = snapshot_name(request);
    if (is_new(ceph_->metadata(request.volume))) {
      throw Failure(SKEP_E_INVALID,
                    "volume " + request.volume + " was never used and has no data to keep");
    }
    ceph_->rbd({"snap", "create", name, "--no-progress"}, EEXIST);
    return nullptr;  // Ceph finds it by its name
  }

  void remove_snapshot(const sdk::SnapshotVolume& request) override {
    ceph_->rbd({"snap", "rm", snapshot_name(request), "--no-progress"});
  }

  json attach(const sdk::AttachVolume& request) override {
    const std::string holder = holder_unless_late(request);
    if (!holder.empty() && holder != request.node)
      clients_only_at(request.node, request.volume, SKEP_E_PRECONDITION);
    record(request.volume, id_of(request.volume, request.handle), {request.epoch, request.node});
    return {{"address", request.node}};
  }

  // detach() and fence() may run on the very node that is on Ceph's blocklist, where any access to
  // the RBD image throws Fenced. Treat that as success. Otherwise the node would stay blocked
  // forever, because skep calls unfence() only after these calls have succeeded.
  void detach(const sdk::DetachVolume& request) override try {
    const std::string holder =
        holder_unless_late({request.volume, request.handle, request.node, request.epoch});
    if (!holder.empty() && holder != request.node) return;
    record(request.volume, id_of(request.volume, request.handle), {request.epoch, ""});
  } catch (const Fenced&) {
    if (request.node != ceph_->own_address()) throw;
  }

  void fence(const sdk::AttachVolume& request) override {
    const std::string clients = clients_at(request.node);
    try {
      if (holder_unless_late(request) == request.node)
        clients_only_at(request.node, request.volume, SKEP_E_BUSY);
    } catch (const Fenced&) {
      if (request.node != ceph_->own_address()) throw;
    }
    ceph_->blocklist({"add", clients, kFenceSeconds});
  }

  // ---- Operations that run on the node that uses the volume.

  sdk::VolumeNode node_info() override { return {.node = ceph_->own_address()}; }

  void stage(const sdk::StageVolume& request) override try {
    const Image image = image_of(request.volume, request.handle);
    Disk disk = disk_of(request.volume);
    if (!disk.ready()) map_and_mount(request, image, disk);
    if (disk.grow(image)) return;
    log(SKEP_LOG_WARNING, "volume " + request.volume +
                              " grows only at its next mount: this node lacks CAP_SYS_RESOURCE");
  } catch (const Fenced& fenced) {
    throw Failure(SKEP_E_PRECONDITION, fenced.what());
  }

  std::string publish(const sdk::PublishVolume& request) override {
    return staged(request.volume).data();
  }
  void restore(const sdk::RestoreVolume& request) override { staged(request.volume); }
  sdk::VolumeUsage usage(const std::string& volume) override { return staged(volume).usage(); }

  std::vector<sdk::VolumeMount> mounts() override {
    std::vector<sdk::VolumeMount> all;
    for (const fs::path& folder : fs::directory_iterator(disks_)) {
      const Disk disk = disk_of(folder.filename());
      if (!mounted_at(disk.root()).empty()) all.push_back({folder.filename(), disk.root()});
    }
    return all;
  }

  void unstage(const sdk::UnstageVolume& request) override {
    Disk disk = disk_of(request.volume);
    if (!request.discard) return disk.release();
    if (const std::string names = read_line(disks_ / request.volume / "clients"); !names.empty()) {
      write_line(discarded_ / std::to_string(std::hash<std::string>()(names)), names);
    }
    disk.discard();
  }

  void unfence(const sdk::AttachVolume& request) override {
    const std::string clients = clients_at(request.node);
    std::unique_lock lock(unfencing_, std::defer_lock);
    wait_until([&] { return lock.try_lock(); });
    for (const fs::path& folder : fs::directory_iterator(disks_)) {
      const std::string volume = folder.filename();
      if (!disk_of(volume).mapped()) continue;
      // The entry in Ceph's blocklist covers the whole node, so it must stay while any volume is
      // still mapped here. But if unfence() for another volume has already removed the entry, there
      // is nothing to do.
      if (("\n" + ceph_->blocklist({"ls"})).find("\n" + clients + " ") == std::string::npos) return;
      throw Failure(SKEP_E_BUSY, "volume " + volume + " is still mapped on this node");
    }
    // This node has unmapped images by force, and TCP may still be retransmitting their stale
    // writes. So before removing the whole node from Ceph's blocklist, block the Ceph client of
    // each such mapping individually. These entries expire after Ceph's default of one hour.
    for (const fs::path& file : fs::directory_iterator(discarded_)) {
      std::istringstream names(read_line(file));
      for (std::string name; names >> name;) ceph_->blocklist({"add", name});
      fs::remove(file);
    }
    ceph_->blocklist({"rm", clients});
  }

 private:
  static json handle_of(const Image& image) { return {{"version", 1}, {"id", image.id}}; }

  // Finds the volume's RBD image. Throws SKEP_E_NOTFOUND if it is missing, or if its id isn't the
  // one in `handle`, which means that it was deleted and recreated under the same name.
  Image image_of(const std::string& volume, const json& handle) const {
    sdk::require_file_name(volume, "volume");
    const std::optional<Image> image = ceph_->find(volume);
    if (image && (handle.is_null() || image->id == id_of(volume, handle))) return *image;
    throw Failure(SKEP_E_NOTFOUND,
                  "the image of volume " + volume + " is not in Ceph's pool " + ceph_->pool());
  }

  std::string id_of(const std::string& volume, const json& handle) const {
    sdk::require_file_name(volume, "volume");
    return handle.is_null() ? image_of(volume, handle).id : sdk::Fields(handle, "handle").id("id");
  }

  std::string snapshot_name(const sdk::SnapshotVolume& request) const {
    sdk::require_file_name(request.snapshot, "snapshot");
    image_of(request.volume, request.handle);
    return request.volume + "@" + request.snapshot;
  }

  // Creates the image under a temporary name, and renames it when it is complete. RBD's
  // exclusive-lock feature is left off: it doesn't stop a failed node from writing, and it would
  // make the next node that uses the image wait for a dead one.
  Image create_image(const std::string& name, const Wanted& wanted) const {
    const std::string draft = ".new." + name + "." + std::to_string(std::random_device()());
    const std::string pool = "--dest-pool=" + ceph_->pool();
    const std::string features = "--image-feature=layering";
    if (wanted.from.empty()) {
      ceph_->rbd({"create", draft, features,
                  size_option(wanted.bytes > 0 ? wanted.bytes : default_bytes_)});
    } else {
      ceph_->rbd({"clone", wanted.from, draft, pool, features, "--rbd-default-clone-format=2"});
    }
    try {
      if (wanted.from.empty()) {
        ceph_->rbd({"image-meta", "set", draft, kCreatedBlank, "yes"});
      } else if (ceph_->find(draft).value().bytes < wanted.bytes) {
        ceph_->rbd({"resize", draft, size_option(wanted.bytes), "--no-progress"});
      }
      ceph_->rbd({"rename", draft, name, pool});
    } catch (const Failure&) {
      ceph_->rbd({"rm", draft, "--no-progress"}, ENOENT);
      throw;
    }
    return image_of(name, nullptr);
  }

  // Deletes the RBD image with this id. rbd deletes by name, and a new image may take over the name
  // at any moment. So the image is first renamed to a name that no volume can have, and its id is
  // then checked again.
  void remove_image(const std::string& name, const std::string& id) const {
    const std::string doomed = ".removed." + id;
    const std::string pool = "--dest-pool=" + ceph_->pool();
    if (const std::optional<Image> image = ceph_->find(name); image && image->id == id) {
      if (const Arguments clients = ceph_->clients(name); !clients.empty()) {
        throw Failure(SKEP_E_BUSY, "image " + name + " is open at " + address_of(clients[0]));
      }
      ceph_->rbd({"rename", name, doomed, pool});
    }
    if (const std::optional<Image> image = ceph_->find(doomed); image && image->id != id) {
      ceph_->rbd({"rename", doomed, name, pool});
      return;
    }
    ceph_->rbd({"snap", "purge", doomed, "--no-progress"}, ENOENT, kUntilDeadline);
    // If the image has clones, Ceph moves it to the trash, and deletes it with its last clone.
    ceph_->rbd({"rm", doomed, "--no-progress", "--rbd-move-parent-to-trash-on-remove=true"}, ENOENT,
               kUntilDeadline);
  }

  std::string holder_unless_late(const sdk::AttachVolume& request) const {
    const std::string id = id_of(request.volume, request.handle);
    const Holder holder = holder_in(ceph_->metadata(request.volume), id);
    if (request.epoch >= holder.epoch) return holder.node;
    throw Failure(SKEP_E_PRECONDITION,
                  "epoch " + std::to_string(request.epoch) + " is late: image " + request.volume +
                      " has " + std::to_string(holder.epoch) + " in its key " + kHolder + id);
  }

  void record(const std::string& volume, const std::string& id, const Holder& holder) const {
    ceph_->rbd({"image-meta", "set", volume, kHolder + id,
                std::to_string(holder.epoch) + " " + holder.node});
  }

  // Lists the image's Ceph clients, space-separated. Throws `code` if one isn't at address `node`.
  std::string clients_only_at(const std::string& node, const std::string& volume,
                              skep_status code) const {
    std::string names;
    for (const std::string& client : ceph_->clients(volume)) {
      names += client + " ";
      if (address_of(client) == node) continue;
      throw Failure(code, "Ceph sees image " + volume + " open at " + address_of(client) +
                              ", not at " + node +
                              ": another machine uses it, or the driver's \"address\" is wrong");
    }
    return names;
  }

  // Maps the RBD image, checks that it is attached to this node, and mounts it. The order matters,
  // because this node could be put on Ceph's blocklist just after the check. unfence() refuses to
  // run while an image is mapped, so mapping first keeps the node blocked for as long as this
  // mapping could write.
  void map_and_mount(const sdk::StageVolume& request, const Image& image, Disk& disk) {
    const std::string& name = request.volume;
    const std::string address = ceph_->own_address();
    try {
      const std::string device = disk.map(image);
      wait_until([&] { return std::unique_lock(unfencing_, std::try_to_lock).owns_lock(); });
      const sdk::TextMap metadata = ceph_->metadata(name);
      const Holder holder = holder_in(metadata, image.id);
      if (sdk::Fields(request.context, "context").text("address", address) != address ||
          (holder.epoch >= request.epoch && holder.node != address)) {
        throw Failure(SKEP_E_BUSY, "volume " + name + " is not attached to this node, " + address);
      }
      const std::string clients = clients_only_at(address, name, SKEP_E_BUSY);
      if (clients.empty())
        throw Failure(SKEP_E_UNAVAILABLE, "Ceph doesn't see the mapping of " + name);
      write_line(disks_ / name / "clients", clients);
      if (is_new(metadata)) {
        format(device);
        ceph_->rbd({"image-meta", "set", name, kFormatted, "yes"});
      }
      disk.mount(device, image);
    } catch (const std::exception&) {
      disk.release();  // or the rightful node would find the image open
      throw;
    }
  }

  Disk disk_of(const std::string& volume) const {
    sdk::require_file_name(volume, "volume");
    const fs::path folder = disks_ / volume;
    return {folder,
            fuse_ ? fuse_mapping(*ceph_, folder) : kernel_mapping(*ceph_, folder, map_options_)};
  }

  Disk staged(const std::string& volume) const {
    if (disk_of(volume).ready()) return disk_of(volume);
    throw Failure(SKEP_E_NOTFOUND, "volume " + volume + " is not staged on this node");
  }

  // The members below are set by the `configure` operation.
  std::optional<Ceph> ceph_;
  bool fuse_ = false;
  std::string map_options_;
  int64_t default_bytes_ = 0;
  fs::path disks_;      // a folder for each volume on this node
  fs::path discarded_;  // files that name the clients of discarded mappings, until unfence

  std::mutex unfencing_;  // locked from the check of the mappings until the fence is lifted
};

}  // namespace
}  // namespace skep::volume_rbd

SKEP_PLUGIN(skep::volume_rbd::RbdVolumes, "volume-rbd", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::volume_rbd::kConfigSchema, .flags = SKEP_PLUGIN_PROCESS_ONLY);
