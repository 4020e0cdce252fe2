// A third party's volume driver, for tests/nodes/plugins: it keeps folders, and has a limit and some faults.
//
// Tests make other builds by replacing the version in the file. It chooses the behaviour:
//   6.0.1  crashes when it is loaded      6.0.3  crashes a second after it is configured
//   6.0.2  hangs when it is loaded        6.0.4  refuses every handle
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <csignal>

#include "skep/cpp/volume.hpp"

namespace {

namespace fs = std::filesystem;
using namespace skep::sdk;

bool has_fault(char number) {
  const volatile char* const version = skep_plugin_query()->version;
  return version[0] == '6' && version[4] == number;
}

constexpr const char* kConfigSchema = R"({
  "type": "object", "additionalProperties": false,
  "properties": {"max_volumes": {"type": "integer"}, "greeting": {"type": "string"}, "child": {"type": "boolean"},
                 "shelf": {"type": "string"}, "password": {"type": "string", "secret": true}}
})";
constexpr const char* kOptionsSchema =
    R"({"type": "object", "additionalProperties": false, "properties": {"size": {"type": "string"}}})";

class Disk final : public VolumeDriver {
 public:
  Disk() {
    if (has_fault('1')) std::abort();
    while (has_fault('2')) pause();
  }
  void configure(const Fields& config, const Place& place) override {
    root_ = fs::path(place.data_dir) / config.text("shelf", "");
    fs::create_directories(root_);
    max_volumes_ = config.integer("max_volumes", 100);
    std::printf("%s\n", config.text("greeting", "hello").c_str());
    if (has_fault('3')) alarm(1);
    if (config.boolean("child", false) && std::system("sleep 54321 &") != 0) std::abort();
  }
  void validate(const CreateVolume&) override {}  // that is left to the schema
  CreatedVolume create(const CreateVolume& request) override {
    if (!fs::exists(root_ / request.volume) && std::ssize(list()) >= max_volumes_)
      throw Failure(SKEP_E_EXHAUSTED, "the disk is full");
    fs::create_directory(root_ / request.volume);
    return {.handle = {{"version", 1}}};
  }
  void remove(const RemoveVolume& request) override { fs::remove_all(root_ / request.volume); }
  std::vector<Volume> list() override {
    std::vector<Volume> volumes;
    for (const fs::directory_entry& entry : fs::directory_iterator(root_)) {
      volumes.push_back({.volume = entry.path().filename(),
                         .handle = {{"version", 1}},
                         .capacity_bytes = 4096,
                         .path = entry.path(),
                         .status = {{"Shelf", "top"}}});
    }
    return volumes;
  }
  std::string publish(const PublishVolume& request) override { return get(request.volume).path; }
  int64_t newest_handle_version() const override { return has_fault('4') ? 0 : 1; }

 private:
  fs::path root_;
  int64_t max_volumes_ = 0;
};

}  // namespace

SKEP_PLUGIN(Disk, "fake-disk", "1.0.0", .config_schema = kConfigSchema,
            .options_schema = kOptionsSchema);
