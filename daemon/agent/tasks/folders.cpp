// The part of TaskController that observes a task's project folders (core/rules/project_folders.hpp).
//
// The managers let a replica leave its node only while all reports say that its folders are unwritten.
// So a folder that can't be read counts as written, and the last look comes after the process has
// ended, and before that end is reported.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/project_folders.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/agent/tasks/task_controller.hpp"

namespace skep::agent {

bool TaskController::observes_folders() const {
  return std::ranges::any_of(stored_.assigned.spec->container.mounts, [&](const auto& mount) {
    return model::is_observed(mount) && !written_folders_.contains(mount.source);
  });
}

asio::awaitable<bool> TaskController::look_at_folders() {
  constexpr int kPauseFactor = 50;  // so the looks take 2 % of a processor at most
  const base::MonoTime began = base::mono_time();
  std::vector<std::string> unwritten;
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
  co_return std::exchange(stored_.status.unwritten_folders, unwritten) != unwritten;
}

}  // namespace skep::agent
