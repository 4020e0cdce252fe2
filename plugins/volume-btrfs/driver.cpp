// volume-btrfs: node-local volumes with snapshots, which it can send to another node.
//
// In the pool (pool.hpp), all of these are subvolumes:
//
//   NAME/                a volume
//   NAME/_data           its files
//   NAME/snapshots/ID    its snapshots, read-only
//   .scratch-N/          the work of one call, which appears under its real name by one rename
//
// So after a crash a volume or a snapshot is whole or absent, and restore_done deletes the scratch.
// Nothing is cached. A node whose kernel lacks btrfs can load this driver; only create fails there.
// SPDX-License-Identifier: Apache-2.0
#include <atomic>
#include <condition_variable>
#include <random>
#include <shared_mutex>
#include <thread>

#include "pool.hpp"
#include "sdk/os/files.hpp"
#include "skep/cpp/volume.hpp"
#include "streams.hpp"

namespace skep::volume_btrfs {
namespace {

using sdk::Failure;

constexpr std::chrono::milliseconds kWatchPeriod{100};
constexpr std::string_view kScratchPrefix = ".scratch-";

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "root": {"type": "string", "pattern": "^/",
             "description": "the folder of the volumes, best on btrfs; default: the driver's data"}
  }
})";

constexpr const char* kOptionsSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "from": {"type": "string", "pattern": "@", "description": "VOLUME@SNAPSHOT: begin with its files"}
  }
})";

std::vector<std::string> names_in(const fs::path& folder) {
  std::vector<std::string> names;
  for (const fs::path& entry : fs::directory_iterator(folder)) names.push_back(entry.filename());
  return names;
}

class BtrfsVolumes final : public sdk::VolumeDriver {
 public:
  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    const fs::path root = config.text("root", place.data_dir);
    if (!root.is_absolute()) throw Failure(SKEP_E_INVALID, "\"config.root\" must be absolute");
    fs::create_directories(root);
    pool_.emplace(fs::canonical(root));
    watcher_ = std::jthread([this](std::stop_token stop) { watch(stop); });
  }

  sdk::VolumeCapabilities capabilities() override { return {.snapshots = true, .sends = true}; }

  void validate(const sdk::CreateVolume& request) override {
    sdk::require_known_options(request.options, {"from"});
    if (request.capacity_bytes)
      throw Failure(SKEP_E_INVALID, "\"capacity_bytes\": this driver can't limit a volume's size");
  }

  sdk::CreatedVolume create(const sdk::CreateVolume& request) override {
    sdk::require_file_name(request.volume, "volume");
    const std::string from = request.options.contains("from") ? request.options.at("from") : "";
    const fs::path source =
        from.empty() ? ""
                     : snapshot_at(from.substr(0, from.find('@')), from.substr(from.find('@') + 1));
    const std::shared_lock keeps_pool(creating_);
    pool_->create();
    notice_pool();
    const fs::path volume = pool_->folder() / request.volume;
    if (!fs::exists(volume)) {
      const Scratch draft(*this);
      create_subvolume(draft.path);
      if (from.empty()) {
        create_subvolume(draft.path / "_data");
        fs::permissions(draft.path / "_data", fs::perms{0755});
      } else {
        snapshot_subvolume(source, draft.path / "_data", Access::writable);
      }
      fs::create_directory(draft.path / "snapshots");
      os::must(os::write_file(draft.path / "from", from));
      os::must(os::sync_path(draft.path / "from"));
      fs::rename(draft.path, volume);
    } else if (os::read_or_empty(volume / "from") != from) {
      throw Failure(SKEP_E_EXISTS, "volume " + request.volume + " exists with other options");
    }
    commit_rename(volume);
    return {.handle = handle()};
  }

  void remove(const sdk::RemoveVolume& request) override {
    {
      const fs::path volume = volume_at(request.volume);
      const Scratch removed(*this);
      fs::rename(volume, removed.path);
      commit_rename(removed.path);
    }
    const std::unique_lock no_creation(creating_);
    pool_->delete_if_empty();
  }

  std::vector<sdk::Volume> list() override {
    std::vector<sdk::Volume> volumes;
    for (const std::string& name :
         pool_->open() ? names_in(pool_->folder()) : std::vector<std::string>()) {
      const fs::path data = pool_->folder() / name / "_data";
      if (name[0] != '.' && fs::exists(data))
        volumes.push_back({.volume = name, .handle = handle(), .path = data});
    }
    return volumes;
  }

  sdk::Volume get(const std::string& name) override {
    const fs::path folder = volume_at(name);
    sdk::Volume volume{.volume = name, .handle = handle(), .path = folder / "_data"};
    for (const std::string& snapshot : names_in(folder / "snapshots")) {
      if (snapshot[0] != '.')
        volume.snapshots.push_back({snapshot, folder / "snapshots" / snapshot});
    }
    for (const sdk::LocalSnapshot& one : volume.snapshots)
      volume.status["Snapshots"].push_back(one.snapshot);
    return volume;
  }

  std::string publish(const sdk::PublishVolume& request) override {
    return volume_at(request.volume) / "_data";
  }

  sdk::VolumeUsage usage(const std::string& volume) override {
    return {sdk::folder_usage(volume_at(volume) / "_data").used_bytes,
            pool_->make_room().available_bytes};
  }

  void restore_done(const std::vector<std::string>&) override {
    if (!pool_->open()) return;
    notice_pool();
    const std::unique_lock no_creation(creating_);
    for (const std::string& name : names_in(pool_->folder())) {
      if (name.starts_with(kScratchPrefix) && !name.starts_with(scratch_prefix_))
        delete_or_log(pool_->folder() / name);
    }
    pool_->delete_if_empty();
  }

  sdk::json snapshot(const sdk::SnapshotVolume& request) override {
    const fs::path data = volume_at(request.volume) / "_data";
    const fs::path snapshot = place_for(request.volume, request.snapshot);
    if (fs::exists(snapshot)) return nullptr;
    if (has_nested_subvolume(data))
      throw Failure(SKEP_E_PRECONDITION,
                    "a btrfs subvolume was made inside it, and a snapshot would lack its files; "
                    "replace that by a plain folder");
    snapshot_subvolume(data, snapshot, Access::read_only);
    return nullptr;
  }

  void remove_snapshot(const sdk::SnapshotVolume& request) override {
    delete_subvolume(place_for(request.volume, request.snapshot));
  }

  void send(const sdk::TransferSnapshot& request) override {
    const auto may_go_on = [&] {
      sdk::throw_if_cancelled();
      if (room_ == Room::critical && !holders_of(request.volume).empty())
        throw Failure(SKEP_E_EXHAUSTED,
                      "its disk is nearly full, and the volume's containers need the space that a "
                      "snapshot holds; make room there, or stop them");
    };
    may_go_on();
    send_stream({request.fifo, base_of(request), may_go_on},
                snapshot_at(request.volume, request.snapshot));
  }

  void receive(const sdk::TransferSnapshot& request) override {
    const fs::path snapshot = place_for(request.volume, request.snapshot);
    if (fs::exists(snapshot))
      throw Failure(SKEP_E_EXISTS, "snapshot " + request.snapshot + " exists");
    const auto may_go_on = [&] {
      sdk::throw_if_cancelled();
      if (pool_->make_room().room != Room::plenty)
        throw Failure(SKEP_E_EXHAUSTED, "its disk has no room for the copy; make room there");
    };
    may_go_on();
    const Transfer transfer{request.fifo, base_of(request), may_go_on};
    const Scratch scratch(*this);
    receive_stream(transfer, scratch.path, request.snapshot);
    // A read-only snapshot can be renamed only within its folder.
    const fs::path draft = snapshot.parent_path() / ".new";
    delete_subvolume(draft);
    snapshot_subvolume(scratch.path, draft, Access::read_only);
    fs::rename(draft, snapshot);
    commit_rename(snapshot);
  }

  void revert(const sdk::SnapshotVolume& request) override {
    const fs::path snapshot = snapshot_at(request.volume, request.snapshot);
    const fs::path data = volume_at(request.volume) / "_data";
    const Scratch other(*this);
    snapshot_subvolume(snapshot, other.path, Access::writable);
    check(renameat2(AT_FDCWD, other.path.c_str(), AT_FDCWD, data.c_str(), RENAME_EXCHANGE) == 0,
          "replace", data);
    commit_rename(data);
  }

 private:
  // A new path in the pool. The subvolume that is there in the end is deleted.
  struct Scratch {
    explicit Scratch(BtrfsVolumes& owner)
        : driver(owner),
          path(owner.pool_->folder() /
               (owner.scratch_prefix_ + std::to_string(++owner.scratches_))) {}
    Scratch(const Scratch&) = delete;
    ~Scratch() { driver.delete_or_log(path); }
    BtrfsVolumes& driver;
    const fs::path path;
  };

  static sdk::json handle() { return {{"version", 1}}; }

  fs::path volume_at(const std::string& name) {
    sdk::require_file_name(name, "volume");
    if (pool_->open() && fs::exists(pool_->folder() / name / "_data"))
      return pool_->folder() / name;
    throw Failure(SKEP_E_NOTFOUND, "there is no volume " + name);
  }

  fs::path place_for(const std::string& volume, const std::string& snapshot) {
    sdk::require_file_name(snapshot, "snapshot");
    return volume_at(volume) / "snapshots" / snapshot;
  }

  fs::path snapshot_at(const std::string& volume, const std::string& snapshot) {
    if (const fs::path path = place_for(volume, snapshot); fs::exists(path)) return path;
    throw Failure(SKEP_E_NOTFOUND, "volume " + volume + " has no snapshot " + snapshot);
  }

  fs::path base_of(const sdk::TransferSnapshot& request) {
    return request.base.empty() ? "" : snapshot_at(request.volume, request.base);
  }

  // What stays is tried again at the next start.
  void delete_or_log(const fs::path& path) noexcept {
    try {
      delete_subvolume(path);
    } catch (const std::exception& error) {
      log(SKEP_LOG_WARNING, error.what());
    }
  }

  void notice_pool() {
    const std::scoped_lock lock(watching_);
    has_pool_ = true;
    pool_noticed_.notify_one();
  }

  // Keeps room for the volumes in use: grows the pool, or else deletes their snapshots.
  void watch(std::stop_token stop) {
    std::unique_lock lock(watching_);
    pool_noticed_.wait(lock, stop, [this] { return has_pool_; });
    lock.unlock();
    for (std::string last_error; !stop.stop_requested();
         std::this_thread::sleep_for(kWatchPeriod)) {
      try {
        room_ = pool_->make_room().room;
        if (room_ == Room::critical) delete_snapshots_in_use();
      } catch (const std::exception& error) {
        if (std::exchange(last_error, error.what()) != last_error)
          log(SKEP_LOG_WARNING, last_error);
      }
    }
  }

  void delete_snapshots_in_use() {
    for (const sdk::Volume& volume : list()) {
      if (holders_of(volume.volume).empty()) continue;
      for (const sdk::LocalSnapshot& one : get(volume.volume).snapshots) {
        delete_subvolume(one.path);
        log(SKEP_LOG_WARNING,
            "the disk is nearly full, so a snapshot of " + volume.volume + " was deleted");
      }
    }
    free_deleted(pool_->folder());
  }

  std::optional<Pool> pool_;    // set by configure
  std::shared_mutex creating_;  // shared by each create, so that its pool isn't deleted as empty
  const std::string scratch_prefix_ =
      std::string(kScratchPrefix) + std::to_string(std::random_device()()) + "-";
  std::atomic<uint64_t> scratches_ = 0;
  std::atomic<Room> room_ = Room::plenty;
  std::mutex watching_;
  std::condition_variable_any pool_noticed_;
  bool has_pool_ = false;  // guarded by watching_
  std::jthread watcher_;   // last, so that it ends first
};

}  // namespace
}  // namespace skep::volume_btrfs

SKEP_PLUGIN(skep::volume_btrfs::BtrfsVolumes, "volume-btrfs", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::volume_btrfs::kConfigSchema,
            .options_schema = skep::volume_btrfs::kOptionsSchema);
