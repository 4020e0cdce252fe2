// volume-rexray: an adapter for one Docker volume plugin, such as REX-Ray or rclone.
//
// skepd repeats its calls after every crash, but a Docker plugin's Mount and Unmount are not
// idempotent: some plugins count calls, some count ids, some refuse a repetition. So the plugin
// sees the whole node as one client, with one Mount for a volume's first holder and one Unmount
// after the last. If a Mount's outcome is unknown, an Unmount is sent before the next Mount.
//
// The driver keeps a record of each volume created through it (records.hpp). It lists and restores
// them without the plugin, so an unavailable plugin delays only the tasks that need it. A volume
// that the plugin has forgotten is recreated with the same options.
//
// A cluster volume is recorded and mounted only from stage() to unstage(), and is never recreated.
// SPDX-License-Identifier: Apache-2.0
#include "client.hpp"
#include "mount_point.hpp"
#include "records.hpp"
#include "skep/cpp/volume.hpp"

namespace skep::volume_rexray {
namespace {

using sdk::Failure;
using sdk::json;

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "name": {"type": "string", "default": "rexray", "description": "of the Docker plugin"},
    "directories": {"type": "array", "items": {"type": "string"},
                    "description": "where NAME.sock, .spec or .json is; default: /run/docker/plugins"},
    "options": {"type": "object", "additionalProperties": {"type": "string", "secret": true},
                "description": "defaults for every volume; {volume} stands for its name"},
    "allowed_options": {"type": "array", "items": {"type": "string"},
                        "description": "the options that users may set; default: any"},
    "single_node": {"type": "boolean", "default": false,
                    "description": "a volume is a disk for one node at a time"},
    "preempt": {"type": "boolean", "default": false,
                "description": "the plugin's Mount takes the disk from the former node"},
    "timeout_ms": {"type": "integer", "minimum": 1, "default": 30000,
                   "description": "how long to wait for one answer"}
  }
})";

constexpr int64_t kTimeoutMsDefault = 30'000;
constexpr int64_t kTimeoutMsMax = 120'000;  // no driver call lasts longer
// Give up after this many refused Unmounts: another client of the plugin probably uses the volume.
constexpr int kRefusedUnmountsMax = 8;

std::string with_volume_name(std::string text, const std::string& volume) {
  constexpr std::string_view kPlaceholder = "{volume}";
  for (size_t at = 0; (at = text.find(kPlaceholder, at)) != std::string::npos;
       at += volume.size()) {
    text.replace(at, kPlaceholder.size(), volume);
  }
  return text;
}

class DockerVolumes final : public sdk::VolumeDriver {
 public:
  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    const std::string name = config.text("name", "rexray");
    sdk::require_file_name(name, "config.name");
    std::vector<std::string> directories = {"/run/docker/plugins"};
    if (config.has("directories")) directories = config.texts("directories");
    const std::chrono::milliseconds timeout(std::min(
        config.integer_within("timeout_ms", kTimeoutMsDefault, 1, INT64_MAX), kTimeoutMsMax));
    defaults_ = config.text_map("options");
    if (config.has("allowed_options")) allowed_ = config.texts("allowed_options");
    single_node_ = config.boolean("single_node", false);
    preempt_ = config.boolean("preempt", false);
    if (preempt_ && !single_node_)
      throw Failure(SKEP_E_INVALID, "\"config.preempt\" needs single_node");
    mount_id_ = "skep-" + place.node;
    // No volume may expose skepd's data or run directory. This driver is only told its own folders,
    // which are DIR/plugins/NAME, so go up two levels to find skepd's.
    for (const std::filesystem::path own : {place.data_dir, place.run_dir}) {
      const bool of_skepd = own.parent_path().filename() == "plugins";
      reserved_.push_back(of_skepd ? own.parent_path().parent_path() : own);
    }
    records_.emplace(place.data_dir + "/volumes");
    // curl_global_cleanup() is never called: other users of libcurl may share the process.
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
      throw Failure(SKEP_E_INTERNAL, "libcurl can't be initialised");
    }
    client_.emplace(name, std::move(directories), timeout);
  }

  sdk::Health probe() override {
    return client_ ? client_->probe() : sdk::Health::not_ready("the driver is not configured yet");
  }

  sdk::VolumeCapabilities capabilities() override {
    if (!single_node_ && !(client_ && client_->is_global())) return {};
    return {.scope = "global",
            .cluster = {{.nodes = single_node_ ? "single" : "multi",
                         .fence = preempt_ ? "volume" : "none"}}};
  }

  // Checks only this driver's own restrictions. Docker's volume plugin protocol has no dry run, so
  // the Docker plugin can't check the options until the volume is created.
  void validate(const sdk::CreateVolume& request) override {
    if (request.capacity_bytes) {
      throw Failure(SKEP_E_INVALID, "\"capacity_bytes\": use the plugin's own option for a size");
    }
    for (const auto& [option, value] : request.options) {
      if (allowed_ && std::ranges::count(*allowed_, option) == 0) {
        throw Failure(SKEP_E_INVALID, "the option \"" + option +
                                          "\" is not among the driver's allowed_options; leave it "
                                          "out, or allow it in skepd.toml");
      }
    }
  }

  sdk::CreatedVolume create(const sdk::CreateVolume& request) override {
    if (const std::optional<Record> present = records_->find(request.volume);
        present && !request.cluster) {
      if (present->options == request.options) return {.handle = handle()};
      throw Failure(SKEP_E_EXISTS,
                    "volume " + request.volume +
                        " exists with other options; remove it, or choose another name");
    }
    Record record;
    record.volume = request.volume;
    record.options = request.options;
    // Skip creating a volume that the Docker plugin already has (another node may have created it),
    // unless our own earlier Create request timed out and its answer is still awaited.
    if (client_->awaits("Create", record.volume) || !client_->look_up(record.volume)) {
      create_at_plugin(record, SKEP_E_INVALID);
    }
    if (!request.cluster) records_->put(record);
    return {.handle = handle()};
  }

  void remove(const sdk::RemoveVolume& request) override {
    try {
      if (!request.cluster && !client_->awaits("Remove", request.volume)) {
        Record record = record_of(request.volume);
        unmount(record);
      }
      const Answer removed = client_->change("Remove", request.volume, json::object());
      if (!removed.ok() && client_->look_up(request.volume)) {
        throw Failure(SKEP_E_BUSY, removed.refusal);
      }
    } catch (const Failure& failure) {
      if (!request.force || failure.code() == SKEP_E_NOTFOUND) throw;
      warn(request.volume, std::string("is dropped by force: ") + failure.what());
    }
    records_->erase(request.volume);
  }

  std::vector<sdk::Volume> list() override {
    std::vector<sdk::Volume> volumes;
    for (const Record& record : readable_records()) {
      if (!record.cluster) volumes.push_back(describe(record));
    }
    return volumes;
  }

  sdk::Volume get(const std::string& volume) override {
    if (single_node_ && !records_->find(volume) && client_->look_up(volume)) {
      return {.volume = volume, .handle = handle()};
    }
    return describe(record_of(volume));
  }

  void restore(const sdk::RestoreVolume& request) override { record_of(request.volume); }

  std::string publish(const sdk::PublishVolume& request) override {
    Record record = record_of(request.volume);
    if (!record.cluster) return ensure_mounted(record);
    if (is_mounted(record)) return record.path;
    throw Failure(SKEP_E_UNAVAILABLE, "volume " + record.volume + " is not mounted on this node");
  }

  void unpublish(const sdk::UnpublishVolume& request) override {
    Record record = record_of(request.volume);
    if (request.holders.empty() && !record.cluster) unmount(record);
  }

  void stage(const sdk::StageVolume& request) override {
    Record record = records_->find(request.volume).value_or(Record());
    record.volume = request.volume;
    record.options = request.options;
    // skep calls stage() only for cluster volumes, which follow their tasks between nodes, so mark
    // the record as such. If the driver option single_node was turned on recently, the volume may
    // still be mounted as an ordinary volume. In that case, save the changed record now.
    if (!std::exchange(record.cluster, true) && record.owes_unmount) records_->put(record);
    ensure_mounted(record);
  }

  void unstage(const sdk::UnstageVolume& request) override {
    Record record = record_of(request.volume);
    if (request.discard && single_node_) {
      drop_mount(record);
    } else if (record.owes_unmount) {
      hand_back(record);
    }
    records_->erase(record.volume);
  }

  // This operation should cut an unresponsive node off from a volume. With the driver option
  // `preempt` no action is needed: the Docker plugin takes the disk from that node when another
  // node mounts it.
  void fence(const sdk::AttachVolume&) override {
    if (!preempt_) throw Failure(SKEP_E_UNIMPLEMENTED, "without preempt this driver can't fence");
  }

  sdk::VolumeUsage usage(const std::string& volume) override {
    const Record record = record_of(volume);
    if (device_at(record.path) == record.device) return sdk::folder_usage(record.path);
    throw Failure(SKEP_E_UNAVAILABLE, "volume " + volume + " is not mounted on this node");
  }

  std::vector<sdk::VolumeMount> mounts() override {
    std::vector<sdk::VolumeMount> all;
    for (const Record& record : readable_records()) {
      if (record.owes_unmount && mount_of(record.volume, record.path)) {
        all.push_back({record.volume, record.path});
      }
    }
    return all;
  }

  // Called after a driver restart. Unmounts the volumes that containers stopped using while this
  // driver wasn't running.
  void restore_done(const std::vector<std::string>&) override {
    for (Record& record : readable_records()) {
      try {
        if (!record.cluster && holders_of(record.volume).empty()) unmount(record);
      } catch (const Failure& failure) {
        warn(record.volume, std::string("may still be mounted: ") + failure.what());
      }
    }
  }

 private:
  static json handle() { return {{"version", 1}}; }

  static sdk::Volume describe(const Record& record) {
    return {.volume = record.volume,
            .handle = handle(),
            .options = record.options,
            .path = record.device != 0 ? record.path : ""};
  }

  void warn(const std::string& volume, const std::string& text) const {
    log(SKEP_LOG_WARNING, "volume " + volume + " " + text);
  }

  Record record_of(const std::string& volume) const {
    if (std::optional<Record> record = records_->find(volume)) return *record;
    throw Failure(SKEP_E_NOTFOUND, "there is no volume " + volume);
  }

  // Skips damaged records, so that they don't block the other volumes.
  std::vector<Record> readable_records() const {
    std::vector<Record> all;
    for (const std::string& volume : records_->names()) {
      try {
        if (std::optional<Record> record = records_->find(volume)) all.push_back(*record);
      } catch (const Failure& failure) {
        warn(volume, std::string("is skipped: ") + failure.what());
      }
    }
    return all;
  }

  void create_at_plugin(const Record& record, skep_status if_refused) {
    sdk::TextMap options = record.options;
    for (const auto& [option, value] : defaults_) {
      options.emplace(option, with_volume_name(value, record.volume));
    }
    const Answer created = client_->change("Create", record.volume, {{"Opts", options}});
    // An error is fine if the volume exists now: another node may have created it first.
    if (!created.ok() && !client_->look_up(record.volume))
      throw Failure(if_refused, created.refusal);
  }

  // Returns why the mount point that the Docker plugin named is unsafe for a task, or null. A local
  // plugin runs as root anyway, but one reached over TCP must not be able to expose an arbitrary
  // folder of this machine.
  const char* objection(const std::string& volume, const std::string& path) const {
    for (const std::filesystem::path& folder : reserved_) {
      if (overlap(path, folder)) return "would expose skep's own files";
    }
    if (mount_of(volume, std::filesystem::canonical(path))) return nullptr;
    // The path isn't a mount of this volume. With the driver option single_node, that can mean that
    // drop_mount() has unmounted the disk without telling the Docker plugin. The plugin then
    // believes that the disk is still mounted, and returns the path of an empty folder.
    if (single_node_)
      return "is not a mount named after the volume, as it must be with single_node";
    if (client_->is_remote()) {
      return "is not a mount named after the volume, as it must be for a plugin over TCP";
    }
    return nullptr;
  }

  bool is_mounted(const Record& record) const {
    return device_at(record.path) == record.device && !objection(record.volume, record.path);
  }

  std::string ensure_mounted(Record& record) {
    if (client_->awaits("Mount", record.volume)) return mount(record);
    std::optional<std::string> path = client_->look_up(record.volume);
    if (is_mounted(record)) return record.path;
    unmount(record);
    if (!path && record.cluster) {
      throw Failure(SKEP_E_NOTFOUND, "this node's plugin doesn't know the volume " + record.volume);
    }
    if (!path) {
      warn(record.volume, "was forgotten by the plugin and is created again");
      create_at_plugin(record, SKEP_E_UNAVAILABLE);
      path = client_->look_up(record.volume);
    }
    // Save the path before asking the Docker plugin to mount. If it mounts the volume and dies
    // before it answers, we can then still find the mount.
    if (path && !path->empty()) record.path = *path;
    record.owes_unmount = true;
    records_->put(record);
    return mount(record);
  }

  // Sends Mount and returns the checked mount point. Failures are reported as temporary, so that
  // the task waits and shows the reason instead of being rejected and replaced again and again.
  // Waiting may help, too: another node may release the disk.
  std::string mount(Record& record) {
    const Answer mounted = client_->change("Mount", record.volume, {{"ID", mount_id_}});
    if (!mounted.ok()) throw Failure(SKEP_E_BUSY, mounted.refusal);
    const std::string path = mounted.text("/Mountpoint");
    const std::optional<uint64_t> device = device_at(path);
    const char* wrong =
        device ? objection(record.volume, path) : "is not a usable directory on this node";
    if (wrong) {
      unmount(record);
      throw Failure(SKEP_E_UNAVAILABLE,
                    "VolumeDriver.Mount answered " + json(path).dump() + ", which " + wrong);
    }
    record.path = path;
    record.device = *device;
    record.refused_unmounts = 0;
    records_->put(record);
    return path;
  }

  // Sends Unmount to the Docker volume plugin, unless every earlier Mount has already been undone.
  // An error from the plugin is ignored if the volume is in fact no longer mounted.
  void unmount(Record& record) {
    if (!record.owes_unmount) return;
    if (std::exchange(record.device, 0) != 0) records_->put(record);
    const Answer answer = client_->change("Unmount", record.volume, {{"ID", mount_id_}});
    const std::optional<std::string> left = mount_of(record.volume, record.path);
    if (is_disconnected(record.path)) {
      detach_mount(left.value_or(record.path));
    } else if (left && !answer.ok()) {
      if (!client_->look_up(record.volume)) {
        detach_mount(*left);  // the plugin has forgotten the volume and will never unmount it
      } else if (++record.refused_unmounts < kRefusedUnmountsMax) {
        records_->put(record);
        throw Failure(SKEP_E_BUSY, answer.refusal);
      } else {
        // Give up for now. owes_unmount stays set, so the next publish, remove or restart retries.
        return warn(record.volume, "stays mounted: " + answer.refusal);
      }
    }
    record.owes_unmount = false;
    records_->put(record);
  }

  // Unmounts a cluster volume so that another node can mount it. If the mount is gone but the
  // Docker plugin reports an error, the disk may still be attached to this node. Unlike unmount(),
  // this function then throws. After kRefusedUnmountsMax such errors it only warns, because after a
  // reboot the plugin may refuse for ever.
  void hand_back(Record& record) {
    if (std::exchange(record.device, 0) != 0) records_->put(record);
    const Answer answer = client_->change("Unmount", record.volume, {{"ID", mount_id_}});
    if (is_disconnected(record.path) || (!answer.ok() && !client_->look_up(record.volume)))
      return drop_mount(record);
    if (!mount_of(record.volume, record.path)) {
      if (answer.ok()) return;
      if (++record.refused_unmounts >= kRefusedUnmountsMax)
        return warn(record.volume, "may still be attached: " + answer.refusal);
      records_->put(record);
    }
    throw Failure(SKEP_E_BUSY,
                  answer.ok() ? "the plugin keeps " + record.path + " mounted" : answer.refusal);
  }

  // Unmounts the volume directly, without calling the Docker plugin. Another node may have taken
  // the disk over, and the plugin's Unmount might detach it from that node.
  void drop_mount(Record& record) {
    // Wait for a call that is still open: the other node can recover only once it has ended.
    if (client_->awaits("Unmount", record.volume))
      client_->change("Unmount", record.volume, {{"ID", mount_id_}});
    if (client_->awaits("Mount", record.volume)) mount(record);
    if (const auto left = mount_of(record.volume, record.path)) detach_mount(*left);
  }

  // configure() sets the members below.
  std::optional<Client> client_;
  std::optional<Records> records_;
  sdk::TextMap defaults_;
  std::optional<std::vector<std::string>> allowed_;
  bool single_node_ = false;
  bool preempt_ = false;
  std::string mount_id_;
  std::vector<std::filesystem::path> reserved_;
};

}  // namespace
}  // namespace skep::volume_rexray

SKEP_PLUGIN(skep::volume_rexray::DockerVolumes, "volume-rexray", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::volume_rexray::kConfigSchema);
