// volume-dir: volumes as subdirectories of the driver's data directory, or of one on another disk.
//
// A volume is the directory DATA/NAME: create makes it, and publish returns it to every holder. The
// driver mounts nothing and keeps no state, so a restart loses nothing. skep/volume.h is the
// contract.
// SPDX-License-Identifier: Apache-2.0
#include <filesystem>

#include "skep/cpp/volume.hpp"

namespace {

using namespace skep::sdk;
namespace fs = std::filesystem;

constexpr const char* config_schema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {"root": {"type": "string", "description": "where the folders are made"}}
})";

class Folders final : public VolumeDriver {
 public:
  void configure(const Fields& config, const Place& place) override {
    root_ = config.text("root", place.data_dir);
    if (!root_.is_absolute()) throw Failure(SKEP_E_INVALID, "\"config.root\" must be absolute");
    fs::create_directories(root_);
  }
  CreatedVolume create(const CreateVolume& request) override {
    fs::create_directory(folder(request.volume));
    return {.handle = {{"version", 1}}};
  }
  void remove(const RemoveVolume& request) override { fs::remove_all(folder(request.volume)); }
  std::vector<Volume> list() override {
    std::vector<Volume> volumes;
    for (const fs::directory_entry& entry : fs::directory_iterator(root_)) {
      const std::string name = entry.path().filename();
      if (entry.is_directory()) {
        volumes.push_back({.volume = name, .handle = {{"version", 1}}, .path = entry.path()});
      }
    }
    return volumes;
  }
  std::string publish(const PublishVolume& request) override { return get(request.volume).path; }

 private:
  fs::path folder(const std::string& volume) const {
    require_file_name(volume, "volume");
    return root_ / volume;
  }
  fs::path root_;
};

}  // namespace

SKEP_PLUGIN(Folders, "volume-dir", "0.1.0", .config_schema = config_schema);
