// Calls the volume drivers to attach, mount, unmount and detach cluster volumes.
//
// These calls hold the volume's lock, as does mounting the volume for a container. Such a mount
// rechecks the managers' permission and records the new holder with no co_await in between. So the
// node never confirms an unmount to the managers and then mounts for the same user.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/cluster_volumes.hpp"

#include <boost/asio/this_coro.hpp>
#include <filesystem>

#include "core/base/time_text.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/volume.pb.h"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/folders.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

using model::VolumeAction;

// Set by skep: Marks a cluster volume in a node's own database, from just before the node mounts
// or unmounts it until a manager has confirmed that the volume is still attached to that node.
constexpr const char* kUnconfirmedStageLabel = "skep.unconfirmed-stage";

bool stands_for(const std::string& holder, model::TaskId user) {
  return holder == container_id_of(user) || holder == user.str();
}

constexpr std::chrono::seconds kCallReportPause{1};  // between two attempts to reach the leader

// Whether the driver's mount or unmount may take the disk away from another node.
bool preempts(const model::ClusterDriver& driver) {
  return driver.single_node && !driver.attaches && driver.fence == model::VolumeFence::volume;
}

// Writes the volume's cached data to its disk, which `discard` doesn't promise. If another node has
// taken the disk, the writes fail and harm nobody.
asio::awaitable<void> flush_volume(StoredVolume volume) {
  constexpr std::chrono::seconds kFlushWaitMax{60};
  if (volume.path.empty()) co_return;  // no container has used it
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  PathProbes probes(loop, kFlushWaitMax);
  const Result<PathKind> done = co_await probes.kind_of(volume.path, PathQuestion::flush);
  if (!done)
    base::log_warning("agent", "can't flush volume " + volume.name + ": " + done.error().message);
}

bool only_removes(VolumeAction action) {
  return action == VolumeAction::remove || action == VolumeAction::remove_snapshot ||
         action == VolumeAction::detach || action == VolumeAction::force_detach;
}

model::StepOutcome outcome_of(VolumeAction action, ErrorKind error) {
  if (error == ErrorKind::not_found && only_removes(action)) return model::StepOutcome::done;
  if (error == ErrorKind::precondition && action == VolumeAction::stage)
    return model::StepOutcome::refused;
  return is_temporary(error) ? model::StepOutcome::failed : model::StepOutcome::invalid;
}

}  // namespace

VolumeQueues::Hooks ClusterVolumes::queue_hooks() {
  const auto is_mounted = [this](const model::ClusterVolume& volume, model::TaskId user) {
    const StoredVolume* stored = table_.find(volume.spec.name);
    const Result<Driver*> owner = drivers_.find(volume.spec.driver);
    return stored && (stored->cluster || (owner && (*owner)->named.name == stored->driver)) &&
           std::ranges::any_of(stored->holders, [&](const std::string& holder) {
             return !user || stands_for(holder, user);
           });
  };
  return {std::bind_front(&ClusterVolumes::run_step, this), options_.report_volume, is_mounted};
}

asio::awaitable<model::VolumeReport> ClusterVolumes::run_step(VolumeQueues::VolumeRow volume,
                                                              model::VolumeStep step) {
  // `unfence` gives this node its access to the storage back, possibly also to volumes that are no
  // longer assigned to it. Discard their leftover mounts first, so that they can't write stale
  // data.
  if (step.action == VolumeAction::unfence) co_await unstage_orphans(VolumeAction::discard);
  const async::NameLocks::Guard lock = co_await table_.lock(volume->spec.name);
  const Result<model::VolumeReport> done = co_await perform(*volume, step);
  if (done) co_return *done;
  const model::VolumeReport failed{step, outcome_of(step.action, done.error().kind),
                                   done.error().message};
  co_return failed;
}

asio::awaitable<Result<model::VolumeReport>> ClusterVolumes::perform(
    const model::ClusterVolume& volume, model::VolumeStep step) {
  const std::string& name = volume.spec.name;
  const Result<Driver*> owner = drivers_.find(volume.spec.driver);
  if (!owner) co_return fail(ErrorKind::unavailable, owner.error().message);
  SKEP_CO_TRY(co_await drivers_.ready(**owner, name));
  const StoredVolume* stored = table_.find(name);
  const bool is_ours = stored && stored->cluster;
  // Whether an unrelated volume on this node already has the cluster volume's name. An unused
  // volume with the same name and driver doesn't count: we assume that it is this very volume,
  // recorded here before it became a cluster volume.
  const bool is_taken =
      stored && (stored->driver != (*owner)->named.name || (!is_ours && !stored->holders.empty()));
  const bool unstages =
      step.action == VolumeAction::unstage || step.action == VolumeAction::discard;
  const model::VolumeReport nothing{step};
  if (unstages && (is_taken || (stored && !is_ours))) co_return nothing;
  if (is_taken && step.action == VolumeAction::stage) {
    co_return fail(ErrorKind::busy,
                   "this node has a volume of its own with that name; back that up and remove it, "
                   "or use another name");
  }
  if (step.action == VolumeAction::stage && (!is_ours || stored->handle != volume.handle)) {
    StoredVolume row{name,
                     (*owner)->named.name,
                     volume.spec.options,
                     volume.spec.labels,
                     options_.clock(),
                     VolumeStage::made,
                     volume.handle};
    row.cluster = true;
    SKEP_CO_TRY(co_await table_.commit(std::move(row)));
  }
  SKEP_CO_TRY_ASSIGN(model::VolumeReport report, co_await call_driver(**owner, volume, step));
  if (unstages && is_ours) {
    report.staged_late = table_.at(name).labels.contains(kUnconfirmedStageLabel);
    // At a shutdown, no report is sent. Keep the label for the report after the boot.
    const model::VolumeAttachment* own = queues_.own_attachment(name);
    if (report.staged_late && !step.node && own && own->state != model::AttachmentState::waiting)
      co_return report;
    SKEP_CO_TRY(table_.forget(name));
  }
  co_return report;
}

asio::awaitable<Result<model::VolumeReport>> ClusterVolumes::call_driver(
    Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step) {
  const model::ClusterDriver traits = driver.cluster.value_or(model::ClusterDriver());
  if (traits.attaches && step.node && step.action < VolumeAction::stage)
    co_return co_await call_as_controller(driver, volume, step);
  const bool moves_disk =
      step.action == VolumeAction::stage || step.action == VolumeAction::unstage;
  if (preempts(traits) && moves_disk && table_.find(volume.spec.name)) {
    const Status confirmed = co_await confirm_attachment(volume.spec.name);
    if (confirmed) co_return co_await call_and_confirm(driver, volume, step);
    if (step.node) co_return fail(confirmed.error());
    // The node is shutting down or leaving, and can't wait. The next mount takes the disk anyway.
    co_await flush_volume(table_.at(volume.spec.name));
    step.action = VolumeAction::discard;
  }
  co_return co_await driver.named.driver->perform(volume, step);
}

asio::awaitable<Result<model::VolumeReport>> ClusterVolumes::call_as_controller(
    Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step) {
  model::VolumeReport notice{step, model::StepOutcome::about_to_call};
  const Status allowed = co_await options_.report_volume(notice);
  if (!allowed) co_return fail(ErrorKind::busy, allowed.error().message);
  notice.outcome = model::StepOutcome::has_called;
  proto::VolumeReport record;
  codec::encode(notice, &record);
  const std::string file =
      calls_folder_ + "/" + volume.id.str() + "-" + model::time_text(options_.clock());
  const async::DiskQueue::Job write = [file, folder = calls_folder_,
                                       bytes = record.SerializeAsString()]() -> Status {
    SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
    return or_error(ErrorKind::internal, os::replace_file(file, bytes));
  };
  // A failover doesn't wait for a disk that is full or hangs.
  warn_on_error(table_.disk_queue().submit(write), "volume " + volume.spec.name);
  const Result<model::VolumeReport> result = co_await driver.named.driver->perform(volume, step);
  co_await report_call(file, notice);  // even a call that has failed may have had its effect
  co_return result;
}

asio::awaitable<void> ClusterVolumes::report_call(std::string file, model::VolumeReport notice) {
  while (queues_.self()) {  // a node that has left its cluster has no leader to tell
    const Status told = co_await options_.report_volume(notice);
    if (told) break;
    co_await async::sleep_for(kCallReportPause);
  }
  const async::DiskQueue::Job remove = [file] {
    std::filesystem::remove(file);
    return Status();
  };
  warn_on_error(table_.disk_queue().submit(remove), file);
}

void ClusterVolumes::load_interrupted_calls() {
  std::error_code absent;
  for (std::filesystem::directory_iterator at(calls_folder_, absent), end; !absent && at != end;
       at.increment(absent)) {
    proto::VolumeReport record;
    if (!record.ParseFromString(os::read_or_empty(at->path()))) continue;
    if (const auto notice = codec::decode(record)) interrupted_calls_[at->path()] = *notice;
  }
}

void ClusterVolumes::assign(const AssignmentSet& set) {
  queues_.assign(set);
  if (!set.self) return;
  for (const auto& [file, notice] : std::exchange(interrupted_calls_, {}))
    background_.start(report_call(file, notice));
}

// Checks with the leader that the volume is still attached to this node. If the node was frozen,
// the leader may have declared it down and taken the volume away unnoticed. The leader would then
// have ended the node's session too, so the test is whether it still accepts a report that changes
// nothing.
asio::awaitable<Status> ClusterVolumes::confirm_attachment(const std::string& name) {
  const VolumeQueues::VolumeRow volume = queues_.find(name);
  if (!volume) co_return fail(ErrorKind::busy, "this node no longer has it");
  const model::VolumeReport never_due{{volume->id, VolumeAction::confirm_unmount, queues_.self()}};
  const Status accepted = co_await options_.report_volume(never_due);
  const model::VolumeAttachment* own = queues_.own_attachment(name);
  if (!accepted || !queues_.is_current() || !own || own->is_revoked())
    co_return fail(ErrorKind::busy, "waiting for a manager to confirm that this node still has it");
  co_return Status();
}

// If the node has lost the volume during the call, the error keeps containers off the disk. The
// label then stays, so that the leader learns that the disk's next node may have lost it.
asio::awaitable<Result<model::VolumeReport>> ClusterVolumes::call_and_confirm(
    Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step) {
  StoredVolume row = table_.at(volume.spec.name);
  row.labels[kUnconfirmedStageLabel] = "";
  SKEP_CO_TRY(co_await table_.commit(row));
  SKEP_CO_TRY_ASSIGN(const model::VolumeReport report,
                     co_await driver.named.driver->perform(volume, step));
  SKEP_CO_TRY(co_await confirm_attachment(volume.spec.name));
  row.labels.erase(kUnconfirmedStageLabel);
  SKEP_CO_TRY(co_await table_.commit(std::move(row)));
  co_return report;
}

Status ClusterVolumes::check_holder(const std::string& name, const std::string& holder) const {
  if (const model::VolumeAttachment* own = queues_.own_attachment(name)) {
    for (const model::VolumeUser& user : own->users) {
      if (stands_for(holder, user.id) && queues_.check_grant(name, user.id)) return {};
    }
  }
  return fail(ErrorKind::busy,
              "volume " + name + " is a cluster volume, and was not handed out for this");
}

asio::awaitable<Result<StoredVolume>> ClusterVolumes::ensure_staged(std::string name,
                                                                    std::string holder) {
  SKEP_CO_TRY(check_holder(name, holder));
  const VolumeQueues::VolumeRow volume = queues_.find(name);
  const model::VolumeAttachment& own = *queues_.own_attachment(name);
  const model::VolumeStep step{volume->id, VolumeAction::stage, own.node, own.epoch,
                               own.capacity_bytes};
  const Result<model::VolumeReport> staged = co_await perform(*volume, step);
  if (!staged && outcome_of(step.action, staged.error().kind) == model::StepOutcome::refused)
    queues_.report_refusal(*volume);
  if (!staged) co_return fail(staged.error().within("volume " + name));
  SKEP_CO_TRY(check_holder(name, holder));
  co_return table_.at(name);
}

asio::awaitable<void> ClusterVolumes::unstage_orphans(VolumeAction how) {
  return unstage_if(how, [this](const std::string& name) {
    const model::VolumeAttachment* own = queues_.own_attachment(name);
    return queues_.is_current() && (!own || own->state == model::AttachmentState::waiting);
  });
}

asio::awaitable<void> ClusterVolumes::unstage_unused() {
  return unstage_if(VolumeAction::unstage, [](const std::string&) { return true; });
}

asio::awaitable<void> ClusterVolumes::unstage_if(VolumeAction how,
                                                 std::function<bool(const std::string&)> test) {
  const auto is_due = [&](const std::string& name) {
    const StoredVolume* stored = table_.find(name);
    return stored && stored->cluster && stored->holders.empty() && test(name);
  };
  std::vector<std::string> names;
  for (const auto& [name, row] : table_.all()) {
    if (is_due(name)) names.push_back(name);
  }
  for (const std::string& name : names) {
    const async::NameLocks::Guard lock = co_await table_.lock(name);
    if (!is_due(name)) continue;
    const StoredVolume& row = table_.at(name);
    const model::ClusterVolume volume{.spec = {name, row.driver}, .handle = row.handle};
    const model::VolumeStep step{.action = how};
    const Result<model::VolumeReport> done = co_await perform(volume, step);
    if (!done)
      base::log_warning("agent", "volume " + name + " stays mounted: " + done.error().message);
  }
}

}  // namespace skep::agent
