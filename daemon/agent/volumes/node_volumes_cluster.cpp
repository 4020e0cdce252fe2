// The part of NodeVolumes that serves cluster volumes.
//
// A step and a publish each hold the volume's lock. The grant is checked again in the same turn of
// the loop in which its user becomes a holder. So no unmount is confirmed for a user that then mounts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

using model::VolumeAction;

// Marks a volume's row from before a stage until a manager has confirmed that it came in time.
constexpr const char* kUnconfirmedStageLabel = "skep.unconfirmed-stage";

bool stands_for(const std::string& holder, model::TaskId user) {
  return holder == container_id_of(user) || holder == user.str();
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

std::vector<model::ClusterDriver> NodeVolumes::cluster_drivers() const {
  std::vector<model::ClusterDriver> all;
  for (const auto& driver : drivers_) {
    if (driver->cluster) all.push_back(*driver->cluster);
  }
  return all;
}

asio::awaitable<Status> NodeVolumes::read_cluster_support(Driver& driver) {
  SKEP_CO_TRY_ASSIGN(std::optional<model::ClusterDriver> support,
                     co_await driver.named.driver->cluster_support());
  if (support) {
    support->name = driver.named.other_name;
    support->id = driver.named.name;
  }
  if (std::exchange(driver.cluster, support) != support && options_.description_changed)
    options_.description_changed();
  co_return Status();
}

void NodeVolumes::refresh_drivers() {
  for (const auto& driver : drivers_) {
    if (driver->ready && !std::exchange(driver->refreshing, true))
      background_.start(refresh(*driver));
  }
}

// The last answer stands meanwhile. The probes report a driver that is down.
asio::awaitable<void> NodeVolumes::refresh(Driver& driver) {
  const Status read = co_await read_cluster_support(driver);
  if (!read) base::log_debug("agent", "driver " + driver.named.name + ": " + read.error().message);
  driver.refreshing = false;
}

VolumeQueues::Hooks NodeVolumes::queue_hooks() {
  const auto is_mounted = [this](const model::ClusterVolume& volume, model::TaskId user) {
    const auto at = rows_.find(volume.spec.name);
    const Result<Driver*> owner = driver(volume.spec.driver);
    return at != rows_.end() &&
           (at->second.cluster || (owner && (*owner)->named.name == at->second.driver)) &&
           std::ranges::any_of(at->second.holders, [&](const std::string& holder) {
             return !user || stands_for(holder, user);
           });
  };
  return {std::bind_front(&NodeVolumes::run_step, this), options_.report_volume, is_mounted};
}

asio::awaitable<model::VolumeReport> NodeVolumes::run_step(VolumeQueues::VolumeRow volume,
                                                           model::VolumeStep step) {
  // The managers may have forgotten a volume that the fence covers.
  if (step.action == VolumeAction::unfence) co_await unstage_strays(VolumeAction::discard);
  const async::NameLocks::Held lock = co_await locks_.hold(volume->spec.name);
  const Result<model::VolumeReport> done = co_await perform(*volume, step);
  if (done) co_return *done;
  const model::VolumeReport failed{step, outcome_of(step.action, done.error().kind),
                                   done.error().message};
  co_return failed;
}

asio::awaitable<Result<model::VolumeReport>> NodeVolumes::perform(
    const model::ClusterVolume& volume, model::VolumeStep step) {
  const std::string& name = volume.spec.name;
  const Result<Driver*> owner = driver(volume.spec.driver);
  if (!owner) co_return fail(ErrorKind::unavailable, owner.error().message);
  SKEP_CO_TRY(co_await ready(**owner, name));
  const auto at = rows_.find(name);
  const bool is_ours = at != rows_.end() && at->second.cluster;
  // One of the same driver is the same volume, from before the managers knew it.
  const bool is_taken = at != rows_.end() && (at->second.driver != (*owner)->named.name ||
                                              (!is_ours && !at->second.holders.empty()));
  const bool unstages =
      step.action == VolumeAction::unstage || step.action == VolumeAction::discard;
  const model::VolumeReport nothing{step};
  if (unstages && (is_taken || (at != rows_.end() && !is_ours))) co_return nothing;
  if (is_taken && step.action == VolumeAction::stage) {
    co_return fail(ErrorKind::busy,
                   "this node has a volume of its own with that name; back that up and remove it, "
                   "or use another name");
  }
  if (step.action == VolumeAction::stage && (!is_ours || at->second.handle != volume.handle)) {
    StoredVolume row{name,
                     (*owner)->named.name,
                     volume.spec.options,
                     volume.spec.labels,
                     options_.clock(),
                     VolumeStage::made,
                     volume.handle};
    row.cluster = true;
    SKEP_CO_TRY(keep(std::move(row)));
  }
  const std::optional<model::ClusterDriver>& traits = (*owner)->cluster;
  if (step.action == VolumeAction::stage && traits && traits->single_node &&
      traits->fence == model::VolumeFence::volume)
    co_return co_await stage_and_confirm(**owner, volume, step);
  SKEP_CO_TRY_ASSIGN(model::VolumeReport report,
                     co_await (*owner)->named.driver->perform(volume, step));
  if (unstages && is_ours) {
    report.staged_late = rows_.at(name).labels.contains(kUnconfirmedStageLabel);
    SKEP_CO_TRY(forget(name));
  }
  co_return report;
}

// A node that was paused still believes in its attachment. But a node that is down has lost its
// session, so a report that the leader accepts proves that the volume wasn't taken for its silence.
asio::awaitable<Result<model::VolumeReport>> NodeVolumes::stage_and_confirm(
    Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step) {
  StoredVolume row = rows_.at(volume.spec.name);
  row.labels[kUnconfirmedStageLabel] = "";
  SKEP_CO_TRY(keep(row));
  SKEP_CO_TRY_ASSIGN(const model::VolumeReport report,
                     co_await driver.named.driver->perform(volume, step));
  const model::VolumeReport never_due{{volume.id, VolumeAction::confirm_unmount, step.node}};
  const Status accepted = co_await options_.report_volume(never_due);
  const model::VolumeAttachment* own = queues_.own_attachment(row.name);
  if (!accepted || !queues_.is_current() || !own || own->is_revoked())
    co_return fail(ErrorKind::busy, "waiting for a manager to confirm that this node still has it");
  row.labels.erase(kUnconfirmedStageLabel);
  SKEP_CO_TRY(keep(std::move(row)));
  co_return report;
}

Status NodeVolumes::check_holder(const std::string& name, const std::string& holder) const {
  if (const model::VolumeAttachment* own = queues_.own_attachment(name)) {
    for (const model::VolumeUser& user : own->users) {
      if (stands_for(holder, user.id) && queues_.check_grant(name, user.id)) return {};
    }
  }
  return fail(ErrorKind::busy,
              "volume " + name + " is a cluster volume, and was not handed out for this");
}

asio::awaitable<Result<StoredVolume>> NodeVolumes::ensure_staged(std::string name,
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
  co_return rows_.at(name);
}

asio::awaitable<void> NodeVolumes::unstage_strays(VolumeAction how) {
  const auto is_stray = [this](const std::string& name) {
    const auto at = rows_.find(name);
    const model::VolumeAttachment* own = queues_.own_attachment(name);
    return queues_.is_current() && (!own || own->state == model::AttachmentState::waiting) &&
           at != rows_.end() && at->second.cluster && at->second.holders.empty();
  };
  std::vector<std::string> names;
  for (const auto& [name, row] : rows_) {
    if (is_stray(name)) names.push_back(name);
  }
  for (const std::string& name : names) {
    const async::NameLocks::Held lock = co_await locks_.hold(name);
    if (!is_stray(name)) continue;
    const StoredVolume& row = rows_.at(name);
    const model::ClusterVolume volume{.spec = {name, row.driver}, .handle = row.handle};
    const model::VolumeStep step{.action = how};
    const Result<model::VolumeReport> done = co_await perform(volume, step);
    if (!done)
      base::log_warning("agent", "volume " + name + " stays mounted: " + done.error().message);
  }
}

}  // namespace skep::agent
