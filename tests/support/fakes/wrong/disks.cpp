// A correct driver of cluster volumes for one node at a time, with selectable mistakes.
//
// Its storage is a folder beside the driver's own, which all instances of a case share. A mapping
// is a link into it, through one more link that stands for the network and that a fence removes.
// SPDX-License-Identifier: Apache-2.0
#include <fstream>

#include "skep/cpp/volume.hpp"
#include "tests/support/fakes/wrong/wrong.hpp"

namespace wrong_driver {

const char* const interfaces = "skep.base/1 skep.volume/1";
const char* const config_schema = R"({"type": "object"})";

namespace {

namespace fs = std::filesystem;
using namespace skep::sdk;

class Disks : public VolumeDriver {
 public:
  void configure(const Fields&, const Place& place) override {
    node_ = place.run_dir;
    store_ = node_.parent_path().parent_path() / "store";
    if (fs::create_directory(store_)) fs::create_symlink(".", store_ / "network");
  }
  VolumeCapabilities capabilities() override { return {.cluster = {{"single", "node"}}}; }
  std::vector<Volume> list() override { return {}; }

  CreatedVolume create(const CreateVolume& request) override {
    if (wrong("create-does-not-adopt")) fs::remove_all(store_ / request.volume);
    fs::create_directories(store_ / request.volume / "data");
    return {};
  }
  void remove(const RemoveVolume& request) override { fs::remove_all(disk(request.volume)); }

  json attach(const AttachVolume& request) override {
    const json holder = holder_unless_late(request);
    if (!holder.is_null() && holder != request.node && !wrong("attaches-twice")) {
      throw Failure(SKEP_E_PRECONDITION, "it is attached elsewhere");
    }
    note(request.volume, "holder", request.node);
    return nullptr;
  }
  void detach(const DetachVolume& request) override {
    if (holder_unless_late({request.volume, request.handle, request.node, request.epoch}) ==
            request.node ||
        wrong("detaches-anybody"))
      note(request.volume, "holder", nullptr);
  }

  void stage(const StageVolume& request) override {
    if (fs::exists(store_ / "fenced")) throw Failure(SKEP_E_PRECONDITION, "this node is fenced");
    if (wrong("stage-creates")) create({request.volume});
    const bool keeps_size = wrong("file-system-stays-small") && noted(request.volume, "room") > 0;
    if (!keeps_size)
      note(request.volume, "room", std::max<json>(1, noted(request.volume, "bytes")));
    fs::remove(node_ / request.volume);
    fs::create_symlink(store_ / "network" / request.volume / "data", node_ / request.volume);
  }
  void unstage(const UnstageVolume& request) override { fs::remove(node_ / request.volume); }
  std::string publish(const PublishVolume& request) override {
    if (fs::is_symlink(node_ / request.volume)) return node_ / request.volume;
    throw Failure(SKEP_E_NOTFOUND, "it is not staged");
  }
  VolumeUsage usage(const std::string& volume) override {
    return {0, noted(volume, "room").get<int64_t>()};
  }
  void restore_done(const std::vector<std::string>&) override {
    if (!wrong("restore-done-unstages")) return;
    for (const fs::path& mapping : fs::directory_iterator(node_)) fs::remove(mapping);
  }

  void fence(const AttachVolume&) override {
    fs::create_directory(store_ / "fenced");
    if (!wrong("fence-spares-mappings")) fs::remove(store_ / "network");
  }
  void unfence(const AttachVolume&) override {
    if (!fs::is_empty(node_) && !wrong("unfences-while-mapped"))
      throw Failure(SKEP_E_BUSY, "a volume is still mapped");
    fs::remove(store_ / "fenced");
    if (!fs::exists(store_ / "network")) fs::create_symlink(".", store_ / "network");
  }

  int64_t expand(const ExpandVolume& request) override {
    if (noted(request.volume, "bytes") < request.capacity_bytes || wrong("shrinks"))
      note(request.volume, "bytes", request.capacity_bytes);
    return noted(request.volume, "bytes");
  }
  json snapshot(const SnapshotVolume& request) override {
    if (!fs::create_directory(disk(request.volume) / request.snapshot) && wrong("snapshots-once"))
      throw Failure(SKEP_E_EXISTS, "the snapshot exists");
    return nullptr;
  }

 protected:
  fs::path disk(const std::string& volume) const {
    if (fs::exists(store_ / volume)) return store_ / volume;
    throw Failure(SKEP_E_NOTFOUND, "there is no volume " + volume);
  }

 private:
  json noted(const std::string& volume, const char* key) const {
    std::ifstream file(disk(volume) / key);
    return file ? json::parse(file) : json();
  }
  void note(const std::string& volume, const char* key, const json& value) const {
    std::ofstream(disk(volume) / key) << value;
  }
  json holder_unless_late(const AttachVolume& request) const {
    if (noted(request.volume, "epoch") > request.epoch && !wrong("ignores-epochs"))
      throw Failure(SKEP_E_PRECONDITION, "the epoch is late");
    note(request.volume, "epoch", request.epoch);
    return noted(request.volume, "holder");
  }

  fs::path node_;
  fs::path store_;
};

class CompleteDisks final : public Disks {
 public:
  void remove_snapshot(const SnapshotVolume& request) override {
    fs::remove(disk(request.volume) / request.snapshot);
  }
};

}  // namespace

const skep_instance* make(const skep_host* host) {
  return wrong("lacks-remove-snapshot") ? make_instance<Disks>(host)
                                        : make_instance<CompleteDisks>(host);
}

}  // namespace wrong_driver
