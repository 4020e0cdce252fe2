// Derives a cluster volume's pending driver calls from its row, and applies their results.
// kTransitions lists the states of a volume attachment that need such a call.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/volume_steps.hpp"

#include <utility>

#include "core/base/printable.hpp"

namespace skep::model {
namespace {

constexpr size_t kStepErrorBytesMax = 1024;
constexpr size_t kStepReplyBytesMax = 16 * 1024;  // a reply is stored in the row
constexpr size_t kSnapshotReplyBytesMax = 1024;   // a row has many snapshots

struct Transition {
  AttachmentState from;
  VolumeAction action;
  AttachmentState to;
};

constexpr Transition kTransitions[] = {
    {AttachmentState::attaching, VolumeAction::attach, AttachmentState::staging},
    {AttachmentState::staging, VolumeAction::stage, AttachmentState::attached},
    {AttachmentState::releasing, VolumeAction::unstage, AttachmentState::detaching},
    {AttachmentState::detaching, VolumeAction::detach, AttachmentState::waiting},
    {AttachmentState::fencing, VolumeAction::fence, AttachmentState::breaking},
    {AttachmentState::breaking, VolumeAction::force_detach, AttachmentState::fenced},
    {AttachmentState::fenced, VolumeAction::discard, AttachmentState::dropped},
    {AttachmentState::unfencing, VolumeAction::unfence, AttachmentState::waiting},
};

void note_failure(VolumeFailure& failure, const VolumeReport& report) {
  failure.error = printable(report.text.substr(0, kStepErrorBytesMax));
  ++failure.failures;
  // Stop retrying a create, expand or snapshot that the driver rejects as invalid. Other actions
  // are retried forever, because they clean up or because a task waits for them.
  const VolumeAction action = report.step.action;
  failure.given_up = report.outcome == StepOutcome::invalid &&
                     (action == VolumeAction::create || action == VolumeAction::expand ||
                      action == VolumeAction::snapshot);
}

void report_to_attachment(ClusterVolume& volume, const VolumeReport& report, WallTime now) {
  const VolumeStep& step = report.step;
  VolumeAttachment& attachment = *attachment_of(volume, step.node);
  // The storage refused the node's `stage` (mount) call, so the node is still fenced, that is,
  // blocked from the volume. Either an old request to block it arrived late, or it has been blocked
  // since before it rejoined the cluster. The only safe way to unblock the node is to take its
  // attachment through all fencing steps again, from the start.
  if (report.outcome == StepOutcome::refused && step.action == VolumeAction::stage &&
      attachment.driver.fence != VolumeFence::none) {
    ++attachment.refusals;
    return enter(volume, attachment, AttachmentState::fencing, now);
  }
  if (report.outcome != StepOutcome::done) return note_failure(attachment.failure, report);
  const bool unmounts =
      step.action == VolumeAction::discard || step.action == VolumeAction::unstage;
  std::erase_if(attachment.users, [&](const VolumeUser& user) {
    return user.id == step.user || (unmounts && user.state != UserState::waiting);
  });
  // A delayed mount or unmount on the volume's previous node may have taken the disk away from
  // the node that uses it now. Fence that node (revoke its access to the volume), which makes it
  // drop its broken mount and mount the volume again.
  if (step.action == VolumeAction::discard && report.staged_late) {
    for (VolumeAttachment& next : volume.attachments) {
      if (next.driver.single_node && next.driver.fence == VolumeFence::volume &&
          (next.state == AttachmentState::staging || next.state == AttachmentState::attached))
        enter(volume, next, AttachmentState::fencing, now);
    }
  }
  if (step.action == VolumeAction::attach) attachment.context = report.text;
  if (step.action == VolumeAction::stage) {
    attachment.capacity_bytes = step.capacity_bytes;
    attachment.refusals = 0;
  }
  const auto* transition = std::ranges::find(kTransitions, step.action, &Transition::action);
  if (transition != std::end(kTransitions)) enter(volume, attachment, transition->to, now);
}

void report_to_snapshot(ClusterVolume& volume, const VolumeReport& report) {
  const auto one = std::ranges::find(volume.snapshots, report.step.snapshot, &VolumeSnapshot::name);
  if (report.outcome != StepOutcome::done) {
    note_failure(one->failure, report);
  } else if (one->state == StorageState::removing) {
    volume.snapshots.erase(one);
  } else {
    *one = {one->name, one->created_at, StorageState::ready, {}, report.text};
  }
}

// Estimates by how many bytes the stored ClusterVolume grows when it records `report`, a node's
// result of a successful volume operation.
size_t reply_bytes(const VolumeReport& report) {
  constexpr size_t kEntryBytes = 8;
  size_t bytes = report.text.size() + kEntryBytes * report.accessible.size();
  for (const Topology& topology : report.accessible) {
    for (const auto& [key, value] : topology.segments)
      bytes += kEntryBytes + key.size() + value.size();
  }
  return bytes;
}

}  // namespace

std::vector<DueStep> due_steps(const ClusterVolume& volume) {
  std::vector<DueStep> all;
  const auto add = [&](VolumeStep step, const VolumeFailure& failure) {
    if (failure.given_up) return;
    DueStep& due = all.emplace_back(DueStep{step, step.node, failure.failures});
    if (due.is_for_controller()) due.worker = volume.controller;
  };
  for (const VolumeAttachment& one : volume.attachments) {
    if (volume.state == StorageState::creating) break;  // these steps need the volume's handle
    const bool attached = one.state == AttachmentState::attached;
    for (const VolumeUser& user : one.users) {
      if (attached && user.state == UserState::leaving)
        add({volume.id, VolumeAction::confirm_unmount, one.node, one.epoch, 0, user.id}, {});
    }
    const bool has_grown = attached && one.capacity_bytes < volume.capacity_bytes;
    const auto* next = std::ranges::find(
        kTransitions, has_grown ? AttachmentState::staging : one.state, &Transition::from);
    if (next == std::end(kTransitions)) continue;
    const int64_t bytes = next->action == VolumeAction::stage ? volume.capacity_bytes : 0;
    add({volume.id, next->action, one.node, one.epoch, bytes}, one.failure);
  }
  const int64_t required = volume.spec.required_bytes;
  if (volume.state == StorageState::creating) {
    const int64_t bytes = required != 0 ? required : volume.spec.limit_bytes;
    add({volume.id, VolumeAction::create, {}, 0, bytes}, volume.failure);
  } else if (volume.state == StorageState::removing) {
    if (std::ranges::none_of(volume.attachments, &VolumeAttachment::has_access))
      add({volume.id, VolumeAction::remove}, volume.failure);
  } else if (volume.capacity_bytes < required) {
    add({volume.id, VolumeAction::expand, {}, 0, required}, volume.failure);
  }
  for (const VolumeSnapshot& one : volume.snapshots) {
    if (one.state == StorageState::ready) continue;
    const bool is_new = one.state == StorageState::creating;
    add({.volume = volume.id,
         .action = is_new ? VolumeAction::snapshot : VolumeAction::remove_snapshot,
         .epoch = static_cast<uint64_t>(one.created_at.unix_ns),
         .snapshot = one.name},
        one.failure);
  }
  std::ranges::stable_sort(all, {}, &DueStep::failures);
  return all;
}

std::optional<ClusterVolume> after_report(ClusterVolume volume, NodeId worker,
                                          const VolumeReport& report, WallTime now) {
  std::vector<DueStep> all = due_steps(volume);
  // A node's result for an operation is normally ignored unless that operation is pending. But a
  // node that already has the volume attached repeats the driver call `stage` before each mount.
  // The storage refuses that call if an old request to block (fence) the node has taken effect
  // late. Treat `stage` as pending in that case, so that the refusal is handled below.
  const VolumeAttachment* own = attachment_of(volume, worker);
  if (report.outcome == StepOutcome::refused && own && own->state == AttachmentState::attached &&
      own->driver.fence != VolumeFence::none)
    all.push_back(
        {{volume.id, VolumeAction::stage, worker, own->epoch, own->capacity_bytes}, worker});
  const auto due = std::ranges::find(all, report.step, &DueStep::step);
  if (due == all.end() || due->worker != worker) return volume;
  const size_t bytes_max =
      report.step.action == VolumeAction::snapshot ? kSnapshotReplyBytesMax : kStepReplyBytesMax;
  if (report.outcome == StepOutcome::done && reply_bytes(report) > bytes_max) {
    const VolumeReport refusal{
        report.step, StepOutcome::invalid,
        "the driver's reply is over " + std::to_string(bytes_max / 1024) + " KiB"};
    return after_report(std::move(volume), worker, refusal, now);
  }
  const bool failed = report.outcome != StepOutcome::done;
  if (failed && due->is_for_controller()) volume.controller = {};  // let another node try
  if (report.step.node) {
    report_to_attachment(volume, report, now);
  } else if (!report.step.snapshot.empty()) {
    report_to_snapshot(volume, report);
  } else if (failed) {
    note_failure(volume.failure, report);
  } else if (report.step.action == VolumeAction::remove) {
    return std::nullopt;
  } else {
    const bool is_new = std::exchange(volume.state, StorageState::ready) == StorageState::creating;
    if (is_new) {
      volume.handle = report.text;
      volume.accessible = report.accessible;
    }
    // `create` may have found an existing volume on the storage, smaller than requested. Record its
    // real size, so that an `expand` follows.
    volume.capacity_bytes = is_new && report.capacity_bytes > 0
                                ? report.capacity_bytes
                                : std::max(report.capacity_bytes, report.step.capacity_bytes);
    volume.failure = {};
  }
  return volume;
}

void enter(ClusterVolume& volume, VolumeAttachment& attachment, AttachmentState state,
           WallTime now) {
  volume.epoch = std::max(volume.epoch + 1, static_cast<uint64_t>(now.unix_ns / 1000));
  attachment.epoch = volume.epoch;
  attachment.state = state;
  attachment.failure = {};
  // `refusals` counts how often staging the volume found the node unexpectedly fenced (cut off from
  // the storage). If that happens more than once, the fence apparently can't be lifted. Count the
  // refusals as failures, so that retries back off.
  if (state == AttachmentState::staging && attachment.refusals > 1)
    attachment.failure = {"the storage refuses this node", attachment.refusals};
}

void add_user(ClusterVolume& volume, const Node& node, VolumeUser user) {
  if (!attachment_of(volume, node.id))
    volume.attachments.push_back({node.id, node.description.hostname});
  std::vector<VolumeUser>& users = attachment_of(volume, node.id)->users;
  const auto known = std::ranges::find(users, user.id, &VolumeUser::id);
  if (known == users.end()) {
    users.push_back(user);
  } else {
    known->use = std::max(known->use, user.use);  // a task may mount a volume twice
  }
}

Status check_grant(const ClusterVolume& volume, NodeId node, TaskId user) {
  const VolumeAttachment* own = attachment_of(volume, node);
  if (!own) return fail(ErrorKind::busy, "");
  const auto found = std::ranges::find(own->users, user, &VolumeUser::id);
  if (own->state == AttachmentState::attached && found != own->users.end() &&
      found->state == UserState::granted) {
    return {};
  }
  std::string why = own->wait_reason.empty() ? own->failure.error : own->wait_reason;
  if (why.empty() && own->is_revoked()) why = own->hostname + " is fenced";
  return fail(ErrorKind::busy,
              why.empty() ? "" : "waiting for volume " + volume.spec.name + ": " + why);
}

bool uses_conflict(VolumeSharing sharing, VolumeUse one, VolumeUse other) {
  if (std::max(one, other) >= VolumeUse::observes) return std::max(one, other) == VolumeUse::owns;
  return sharing == VolumeSharing::none ||
         (sharing == VolumeSharing::onewriter && std::min(one, other) == VolumeUse::writes);
}

const ClusterDriver* cluster_driver_of(const Node& node, std::string_view name) {
  for (const ClusterDriver& driver : node.description.cluster_drivers) {
    if (driver.name == name || driver.id == name) return &driver;
  }
  return nullptr;
}

bool can_use_driver(const Node& node, std::string_view name) {
  const ClusterDriver* driver = cluster_driver_of(node, name);
  return driver && !driver->is_waiting &&
         std::ranges::count(node.description.plugins, EnginePlugin{"Volume", driver->name}) > 0;
}

bool is_in_topology(const Node& node, const ClusterVolume& volume) {
  if (volume.accessible.empty()) return true;
  const ClusterDriver* driver = cluster_driver_of(node, volume.spec.driver);
  return driver && std::ranges::any_of(volume.accessible, [&](const Topology& part) {
           return std::includes(driver->topology.begin(), driver->topology.end(),
                                part.segments.begin(), part.segments.end());
         });
}

std::string no_controller_text(const ClusterVolume& volume) {
  if (!volume.managers_only) return "no node with the driver " + volume.spec.driver + " is ready";
  return "the driver " + volume.spec.driver + " is ready on no manager; see skep plugin ls there";
}

std::string release_advice(const ClusterVolume& volume, const VolumeAttachment& holder) {
  return "once you are sure that " + holder.hostname + " is off: skep volume release --force " +
         volume.spec.name;
}

}  // namespace skep::model
