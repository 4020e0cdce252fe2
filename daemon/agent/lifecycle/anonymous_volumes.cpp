// Stamps a volume by a walk that reads no content, and has the step that records the stamp of an image's files.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/lifecycle/anonymous_volumes.hpp"

#include <fmt/core.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <filesystem>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/agent/lifecycle/steps.hpp"

namespace skep::agent {
namespace {

constexpr const char* kStampAttribute = "trusted.skep.stamp";
constexpr std::string_view kStampOfNothing = "0", kStampOfWritten = "written";
constexpr size_t kStampedEntriesMax = 20'000;  // each look walks them, on the thread for the disk

// If `expects_nothing`, the first file ends the walk.
std::string stamp_of(const std::string& folder, bool expects_nothing) {
  uint64_t stamp = 0;
  size_t entries = 0;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    struct stat about {};
    if (++entries > kStampedEntriesMax || lstat(entry->path().c_str(), &about) != 0)
      return std::string(kStampOfWritten);
    if (S_ISDIR(about.st_mode) || about.st_size == 0) continue;
    if (expects_nothing) return std::string(kStampOfWritten);
    stamp += model::fnv1a(fmt::format("{} {} {} {} {}", entry->path().native(), about.st_size,
                                      about.st_mtim.tv_sec, about.st_mtim.tv_nsec, about.st_ino));
  }
  return error ? std::string(kStampOfWritten) : std::to_string(stamp);
}

// If this fails, the volume's files count as written.
void record_stamp(const std::string& folder, std::string_view stamp) {
  setxattr(folder.c_str(), kStampAttribute, stamp.data(), stamp.size(), 0);
}

Contents contents_of(const std::string& folder) {
  char text[32];
  const ssize_t size = getxattr(folder.c_str(), kStampAttribute, text, sizeof text);
  const std::string_view recorded =
      size < 0 ? kStampOfNothing : std::string_view(text, static_cast<size_t>(size));
  if (recorded == kStampOfWritten) return Contents::written;
  const bool is_empty = recorded == kStampOfNothing;
  if (stamp_of(folder, is_empty) == recorded)
    return is_empty ? Contents::nothing : Contents::image_files;
  record_stamp(folder, kStampOfWritten);
  return Contents::written;
}

// Notes what the runtime has just copied from the image into a volume that was new.
class StampStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    for (const std::string& name : std::exchange(container_.new_volumes, {})) {
      SKEP_CO_TRY_ASSIGN(const Volume volume, container_.node.volumes.find(name));
      std::function<Status()> stamp = [folder = volume.path] {
        record_stamp(folder, stamp_of(folder, /*expects_nothing=*/false));
        return Status();
      };
      SKEP_CO_TRY(co_await container_.node.disk.run(std::move(stamp)));
    }
    co_return Status();
  }
};

}  // namespace

std::vector<std::string> slot_volumes_of(const ContainerConfig& config,
                                         const StoredContainer& stored) {
  const std::string& prefix = config.anonymous_volume_prefix;
  const std::vector<model::Mount>& own = config.spec.container.mounts;
  if (prefix.empty()) return {};
  std::vector<std::string> names;
  for (const model::Mount& mount :
       all_mounts(config, own, parse_image_config(stored.image_config))) {
    if (model::may_be_local(mount) && mount.source.starts_with(prefix) &&
        std::ranges::count(own, mount.source, &model::Mount::source) == 0)
      names.push_back(mount.source);
  }
  return names;
}

asio::awaitable<Contents> look_at_volume(NodeContext& node, std::string name) {
  const Result<Volume> volume = node.volumes.find(name);
  if (!volume || volume->path.empty() || !model::is_plain_volume({volume->driver, volume->options}))
    co_return Contents::written;
  const auto found = std::make_shared<Contents>(Contents::written);
  std::function<Status()> look = [found, folder = volume->path] {
    *found = contents_of(folder);
    return Status();
  };
  const Status looked = co_await node.disk.run(std::move(look));
  co_return looked ? *found : Contents::written;
}

asio::awaitable<Status> discard_unwritten_volumes(StepContext& container) {
  NodeContext& node = container.node;
  if (!container.config.observes_volumes) co_return Status();
  const HasStopped has_left = [&node](const std::string& holder) {
    const auto owner = node.owned.find(holder);
    const std::shared_ptr<const Container> row = node.table.get(holder);
    return row && !row->standalone && !row->has_process() &&
           (row->started_at || owner == node.owned.end() || !owner->second->is_wanted());
  };
  for (const std::string& name : slot_volumes_of(container.config, container.stored)) {
    const Result<Volume> volume = node.volumes.find(name);
    // With an id it has a row of the managers, and its removal would be a loss.
    if (!volume || volume->data.id || !std::ranges::all_of(volume->holders, has_left)) continue;
    const Contents contents = co_await look_at_volume(node, name);
    if (contents == Contents::written) continue;
    const Status gone = co_await node.volumes.discard(name, has_left);
    if (!gone && gone.error().kind != ErrorKind::conflict &&
        gone.error().kind != ErrorKind::not_found)
      co_return gone;
  }
  co_return Status();
}

std::unique_ptr<ContainerStep> stamp_step(StepContext& container) {
  return std::make_unique<StampStep>(container);
}

}  // namespace skep::agent
