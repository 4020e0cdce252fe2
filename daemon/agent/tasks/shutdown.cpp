// Interrupts containers and waits for them. It polls, which also catches tasks that are assigned
// meanwhile.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/shutdown.hpp"

#include <algorithm>

#include "core/rules/validate.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

constexpr std::chrono::milliseconds kStopPollPause{50};
// The extra time that each stage of the shutdown allows for driver calls, on top of the containers'
// stop grace periods.
constexpr std::chrono::seconds kStopMargin{30};

bool stops_last(const TaskController& task) {
  return model::label_value(task.stored().assigned.service_labels, model::kOnDrainLabel) == "stay";
}

// How long stopping may take: the longest connection drain time of any task that hasn't ended, plus
// the longest stop grace period of any running container.
model::Nanoseconds longest_stop(const NodeContext& node, const TaskSet& tasks) {
  model::Nanoseconds drain{};
  for (const auto& [id, task] : tasks.all()) {
    if (task->has_ended()) continue;
    drain =
        std::max(drain, model::drain_time(task->stored().assigned.service_labels).value_or(drain));
  }
  int64_t grace_ms = 0;
  for (const std::shared_ptr<const Container>& container : node.table.list()) {
    if (container->pid != 0) grace_ms = std::max(grace_ms, stop_grace_ms(container->spec));
  }
  // Cap the wait at 24 hours, because `docker run --stop-timeout -1` asks for an unlimited stop
  // timeout.
  return drain + std::min<std::chrono::milliseconds>(std::chrono::milliseconds(grace_ms),
                                                     std::chrono::hours(24));
}

// Waits for the containers to stop. Calls `interrupt`, which returns how many are left, until it
// returns 0 or the wait times out.
asio::awaitable<void> await_stops(const NodeContext& node, const TaskSet& tasks,
                                  std::function<size_t()> interrupt) {
  const base::MonoTime begun = base::mono_time();
  model::Nanoseconds longest{};
  while (const size_t left = interrupt()) {
    co_await async::sleep_for(kStopPollPause);
    // Recompute the longest stop time in each round: if skepd has just started, the runtime may not
    // have reported all running containers yet.
    longest = std::max(longest, longest_stop(node, tasks));
    const std::string& outage = node.runtime_status.error;
    if (base::mono_time() - begun > kStopMargin + (outage.empty() ? longest : longest.zero())) {
      base::log_warning("agent", "the shutdown goes on although " + std::to_string(left) +
                                     " containers haven't stopped" +
                                     (outage.empty() ? "" : ": " + outage));
      co_return;
    }
  }
}

// Waits for the leader to unassign this node's cluster volumes, so that another node can use them
// without first cutting off this node's storage access (fencing). Then unmounts any unused volumes
// that remain, while the network is still up to carry their last writes.
asio::awaitable<bool> give_up_volumes(ClusterVolumes& volumes) {
  const base::MonoTime end = base::mono_time() + kStopMargin;
  while (volumes.assigned().is_current() && !volumes.assigned().empty() && base::mono_time() < end)
    co_await async::sleep_for(kStopPollPause);
  co_await volumes.unstage_unused();
  co_return true;
}

}  // namespace

bool has_tasks_to_move(const TaskSet& tasks) {
  return std::ranges::any_of(tasks.all(), [](const auto& entry) {
    const TaskController& task = *entry.second;
    return !task.unwanted() && !task.has_ended() && !stops_last(task);
  });
}

asio::awaitable<void> stop_containers(NodeContext& node, const TaskSet& tasks,
                                      NodeStandaloneContainers& standalone) {
  bool is_last_group = false;
  const std::function<size_t()> interrupt = [&] {
    size_t left = is_last_group ? 0 : standalone.interrupt();
    for (const auto& [id, task] : tasks.all()) {
      if (task->has_ended() || stops_last(*task) != is_last_group) continue;
      task->interrupt();
      ++left;
    }
    return left;
  };
  co_await await_stops(node, tasks, interrupt);
  const std::optional<bool> in_time =
      co_await async::within(2 * kStopMargin, give_up_volumes(node.volumes.cluster()));
  if (!in_time)
    base::log_warning("agent", "the shutdown goes on although a cluster volume is mounted");
  is_last_group = true;
  co_await await_stops(node, tasks, interrupt);
}

}  // namespace skep::agent
