// What backups, restores and moves need of a node's volumes: reservations, and the label of a spare copy.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/archive_process.hpp"
#include "daemon/agent/volumes/moved_label.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

asio::awaitable<Status> NodeVolumes::relabel(std::string name, model::Labels labels) {
  const async::NameLocks::Held lock = co_await locks_.hold(name);
  SKEP_CO_TRY(find(name));
  StoredVolume row = rows_.at(name);
  if (row.labels == labels) co_return Status();
  row.labels = std::move(labels);
  SKEP_CO_TRY(keep(std::move(row)));
  co_await to_disk();
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::admit(std::string holder, model::Mount mount) {
  const std::string name = name_of(holder, mount);
  if (const auto at = reserved_.find(name); at != reserved_.end() && at->second != holder)
    co_return fail(ErrorKind::busy, "volume " + name + " is being backed up, restored or moved");
  Result<Volume> volume = find(name);
  const bool is_copy = mount.target.empty();
  if (is_copy || !volume) co_return Status();
  const bool was_spare = volume->labels.erase(kSpareVolumeLabel) > 0;
  if (volume->labels.erase(kMovedHereLabel) == 0 && !was_spare) co_return Status();
  if (was_spare)
    base::log_info("agent",
                   "volume " + name + " is no longer a spare copy: " + holder + " mounts it");
  co_return co_await relabel(name, volume->labels);
}

// The managers grant the volume to no other user during a restore, so none is in progress.
asio::awaitable<Status> NodeVolumes::recover_files(std::string path, std::string holder) {
  if (options_.archive_program.empty()) co_return Status();
  ArchiveProcess process(loop_);
  SKEP_CO_TRY(process.start({options_.archive_program, "recover", path, holder}));
  const Result<archiver::Head> done =
      co_await process.wait_for(archiver::Kind::done, ArchiveProcess::kStepMax);
  co_await process.end();
  co_return done ? Status() : fail(done.error().within("checking for an interrupted restore"));
}

}  // namespace skep::agent
