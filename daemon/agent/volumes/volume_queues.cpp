// One coroutine per cluster volume runs its pending operations, such as attach and mount. They
// aren't stored, but derived again from the volume's latest assignment after every wait.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/volume_queues.hpp"

#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kStepPauseMax{30};
constexpr std::chrono::seconds kReportPause{1};  // until the row shows the report's effect

std::chrono::seconds pause_after(uint32_t failures) {
  return std::min(std::chrono::seconds((1 << std::min(failures, 6u)) / 2), kStepPauseMax);
}

}  // namespace

void VolumeQueues::assign(const AssignmentSet& set) {
  self_ = set.self;
  volumes_ = set.volumes;
  current_ = true;
  for (const auto& [id, volume] : volumes_) {
    if (running_.insert(id).second) group_.start(run(id));
  }
  wake();
}

VolumeQueues::VolumeRow VolumeQueues::find(std::string_view name) const {
  for (const auto& [id, volume] : volumes_) {
    if (volume->spec.name == name) return volume;
  }
  return nullptr;
}

const model::VolumeAttachment* VolumeQueues::own_attachment(std::string_view name) const {
  const VolumeRow volume = find(name);
  return volume ? attachment_of(*volume, self_) : nullptr;
}

Status VolumeQueues::check_grant(std::string_view name, model::TaskId user) const {
  if (const VolumeRow volume = current_ ? find(name) : nullptr)
    return model::check_grant(*volume, self_, user);
  return fail(ErrorKind::busy, "waiting for a manager to hand out volume " + std::string(name));
}

std::vector<model::DueStep> VolumeQueues::own_steps(model::VolumeId id) const {
  const model::ClusterVolume& volume = *volumes_.at(id);
  std::vector<model::DueStep> steps = model::due_steps(volume);
  std::erase_if(steps, [&](const model::DueStep& due) {
    const bool needs_unmount = due.step.action > model::VolumeAction::stage;
    return due.worker != self_ || (needs_unmount && hooks_.is_mounted(volume, due.step.user));
  });
  return steps;
}

void VolumeQueues::report_refusal(const model::ClusterVolume& volume) {
  const model::VolumeAttachment* own = attachment_of(volume, self_);
  if (!own) return;  // the node has joined another cluster meanwhile
  const model::VolumeStep step{volume.id, model::VolumeAction::stage, self_, own->epoch,
                               own->capacity_bytes};
  group_.start(send({step, model::StepOutcome::refused}));
}

asio::awaitable<void> VolumeQueues::send(model::VolumeReport report) {
  const Status sent = co_await hooks_.report(std::move(report));
  if (!sent) base::log_debug("agent", "a volume's report is repeated: " + sent.error().message);
}

// The leader forgets a pending `unfence` when its volume is removed. It may then give this node
// another volume and fence it again, and the slow call would lift that new fence. This is harmless
// as long as the node doesn't stage that volume. So `stage` begins only after the call has ended,
// and after the leader has then confirmed that the volume is still this node's.
asio::awaitable<model::VolumeReport> VolumeQueues::perform(VolumeRow volume,
                                                           model::VolumeStep step) {
  const model::VolumeAttachment* own = attachment_of(*volume, step.node);
  const model::VolumeFence scope = own ? own->driver.fence : model::VolumeFence::none;
  const std::string fence = scope == model::VolumeFence::node ? "" : volume->spec.name;
  if (step.action == model::VolumeAction::stage && scope != model::VolumeFence::none) {
    const model::VolumeReport question{step, model::StepOutcome::about_to_call};
    Status allowed = fail(ErrorKind::busy, "the node is still lifting an earlier fence");
    if (!lifting_.contains(fence)) allowed = co_await hooks_.report(question);
    if (!allowed) {
      const model::VolumeReport failed{step, model::StepOutcome::failed, allowed.error().message};
      co_return failed;
    }
  }
  if (step.action != model::VolumeAction::unfence) co_return co_await hooks_.perform(volume, step);
  const auto call = lifting_.insert(fence);
  const model::VolumeReport result = co_await hooks_.perform(volume, step);
  lifting_.erase(call);
  co_return result;
}

asio::awaitable<void> VolumeQueues::run(model::VolumeId id) {
  std::optional<model::DueStep> chosen;
  std::optional<model::VolumeReport> result;  // of `chosen`
  base::MonoTime next_at;
  while (volumes_.contains(id)) {
    const std::vector<model::DueStep> steps = own_steps(id);
    if (result && std::ranges::count(steps, *chosen) == 0) result.reset();
    if (!current_ || steps.empty()) {
      co_await changed_.changed();
      continue;
    }
    if (!result && std::exchange(chosen, steps.front()) != steps.front())
      next_at = base::mono_time() + pause_after(chosen->failures);
    if (const auto left = next_at - base::mono_time(); left > left.zero()) {
      co_await changed_.changed_within(left);
    } else if (result) {
      co_await send(*result);
      next_at = base::mono_time() + kReportPause;
    } else if (chosen->step.action == model::VolumeAction::confirm_unmount) {
      result = model::VolumeReport{chosen->step};
    } else {
      result = co_await perform(volumes_.at(id), chosen->step);
    }
  }
  running_.erase(id);
}

}  // namespace skep::agent
