// The part of TaskController that observes a task's project folders (core/rules/project_folders.hpp) and
// anonymous volumes.
//
// The managers let a replica leave its node only while all reports say that its folders are unwritten.
// So a folder that can't be read counts as written, and the last look comes after the process has
// ended, and before that end is reported.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/project_folders.hpp"
#include "daemon/agent/lifecycle/anonymous_volumes.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/agent/tasks/task_controller.hpp"

namespace skep::agent {

bool TaskController::observes_folders() const {
  if (container_.config().observes_volumes && has_unwritten_volumes_) return true;
  return std::ranges::any_of(stored_.assigned.spec->container.mounts, [&](const auto& mount) {
    return model::is_observed(mount) && !written_folders_.contains(mount.source);
  });
}

asio::awaitable<std::vector<std::string>> TaskController::look_at_anonymous_volumes() {
  std::vector<std::string>& kept = stored_.status.anonymous_volumes;
  std::vector<std::string> unwritten;
  bool has_image_files = false;
  for (const std::string& name : slot_volumes_of(container_.config(), container_.stored())) {
    if (std::ranges::count(kept, name) > 0) continue;
    Contents contents = Contents::written;
    if (container_.config().observes_volumes) contents = co_await look_at_volume(node_, name);
    (contents == Contents::written ? kept : unwritten).push_back(name);
    has_image_files |= contents == Contents::image_files;
  }
  stored_.status.has_image_files = has_image_files;
  has_unwritten_volumes_ = !unwritten.empty();
  co_return unwritten;
}

asio::awaitable<bool> TaskController::look_at_folders() {
  constexpr int kPauseFactor = 50;  // so the looks take 2 % of a processor at most
  const base::MonoTime began = base::mono_time();
  const size_t kept = stored_.status.anonymous_volumes.size();
  std::vector<std::string> unwritten;
  if (was_prepared() && container_.config().observes_volumes && has_unwritten_volumes_)
    unwritten = co_await look_at_anonymous_volumes();
  const std::shared_ptr<const model::TaskSpec> spec = stored_.assigned.spec;
  for (const model::Mount& mount : spec->container.mounts) {
    const std::string& name = mount.source;
    if (!was_prepared() || !model::is_observed(mount) || written_folders_.contains(name)) continue;
    const Result<FolderLook> look = co_await look_at_folder(node_, name, folder_stamps_[name]);
    if (!look) {
      warn(look.error().within("can't look at " + mount.target));
    } else if (look->is_written) {
      written_folders_.insert(name);
    } else {
      folder_stamps_[name] = look->stamp;
      unwritten.push_back(name);
    }
  }
  const base::MonoTime now = base::mono_time();
  next_look_ =
      now + std::max<model::Nanoseconds>(node_.options.folder_period, kPauseFactor * (now - began));
  co_return std::exchange(stored_.status.unwritten_folders, unwritten) != unwritten ||
      stored_.status.anonymous_volumes.size() != kept;
}

}  // namespace skep::agent
