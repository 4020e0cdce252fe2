// The part of TaskController that checks whether a task listens on the ports that lead to it.
//
// It reads the kernel's list of sockets in the task's network namespace, and makes no connection.
// A socket on a loopback address doesn't count, because no client can reach it.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/features.hpp"
#include "daemon/agent/tasks/task_controller.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {
namespace {

using model::ConditionKind;

// Interval for polling whether a task is listening. Doubles each time.
constexpr std::chrono::milliseconds kListenPauseFirst{5};
constexpr std::chrono::milliseconds kListenPauseMax{200};
// How often a running task that doesn't listen is checked again.
constexpr std::chrono::milliseconds kNotListeningPause{3000};

// The container's ports that features require (FeatureLabel::required_ports).
struct RequiredPorts {
  std::set<model::Port> ports;
  std::string labels;  // the names of the labels that require them, for a message
};

RequiredPorts required_ports(const AssignedTask& assigned) {
  RequiredPorts required;
  for (const model::FeatureLabel* label : model::feature_labels_in(assigned.service_labels)) {
    if (!label->required_ports) continue;
    model::append_item(required.labels, " or ", label->name);
    for (const uint16_t number : label->required_ports(assigned.service_labels))
      required.ports.insert({number, model::PortProtocol::tcp});
  }
  return required;
}

// The required ports, and those in the container to which the task's published TCP ports lead.
std::set<model::Port> tcp_targets(NodeContext& node, const AssignedTask& assigned) {
  std::set<model::Port> targets = required_ports(assigned).ports;
  std::vector<model::PortConfig> ports = node.networks.cluster.ports_of(assigned.task);
  std::ranges::copy(assigned.spec->host_ports, std::back_inserter(ports));
  for (const model::PortConfig& port : ports) {
    if (port.protocol == model::PortProtocol::tcp) targets.insert({port.target, port.protocol});
  }
  return targets;
}

// Names those ports for a message: "container port 80 and 2 more".
std::string targets_text(NodeContext& node, const AssignedTask& assigned) {
  const std::set<model::Port> targets = tcp_targets(node, assigned);
  if (targets.empty()) return "no port";  // they were removed a moment ago
  const std::string first = fmt::format("container port {}", targets.begin()->number);
  return targets.size() == 1 ? first : fmt::format("{} and {} more", first, targets.size() - 1);
}

std::string not_listening_warning(NodeContext& node, const AssignedTask& assigned) {
  return fmt::format("listened on none of its published ports ({})", targets_text(node, assigned));
}

enum class Listens : uint8_t { on_none, on_some, enough };

// Whether the task listens on the container port of each of its published TCP ports. If there are
// more than kAwaitedTargetsMax such ports, listening on one is enough, because a program with so
// many, such as an FTP server, opens them on demand.
asio::awaitable<Result<Listens>> listens_on_ports(NodeContext& node, const AssignedTask& assigned) {
  constexpr size_t kAwaitedTargetsMax = 16;
  const SandboxId sandbox{assigned.task.id.bits};
  const std::set<model::Port> targets = tcp_targets(node, assigned);
  // After a restart of skepd, the published ports are unknown until a manager sends them. Until
  // then, report that the task listens on only some of its ports, so that the caller keeps waiting.
  // The wait delays nothing: without a manager, the task's status can't be reported anyway.
  if (targets.empty())
    co_return node.networks.cluster.awaits_ports() ? Listens::on_some : Listens::enough;
  SKEP_CO_TRY_ASSIGN(const auto open, co_await node.sandboxes.listening(sandbox, targets));
  if (open.empty()) co_return Listens::on_none;
  co_return targets.size() > kAwaitedTargetsMax || open == targets ? Listens::enough
                                                                   : Listens::on_some;
}

// The condition about a running task's ports, if it deserves one. The published ports are checked
// only if it `was_warned` before, because a program may close them on purpose.
asio::awaitable<Result<std::optional<model::TaskCondition>>> ports_condition(
    NodeContext& node, const AssignedTask& assigned, bool was_warned) {
  const SandboxId sandbox{assigned.task.id.bits};
  const RequiredPorts required = required_ports(assigned);
  const std::set<model::Port>& wanted = required.ports;
  model::TaskCondition found;
  if (!wanted.empty()) {
    SKEP_CO_TRY_ASSIGN(const auto open, co_await node.sandboxes.listening(sandbox, wanted));
    found = {ConditionKind::required_ports_closed,
             "doesn't listen on its port for " + required.labels + ":"};
    for (const model::Port port : wanted) {
      if (open.contains(port)) continue;
      found.ports.push_back(port.number);
      found.text += " " + std::to_string(port.number);
    }
    if (!found.ports.empty()) co_return found;
  } else if (was_warned) {
    SKEP_CO_TRY_ASSIGN(const Listens listens, co_await listens_on_ports(node, assigned));
    found = {ConditionKind::not_listening, not_listening_warning(node, assigned)};
    if (listens == Listens::on_none) co_return found;
  }
  co_return std::nullopt;
}

}  // namespace

asio::awaitable<std::string> TaskController::await_listening() {
  const base::MonoTime begun = base::mono_time();
  Backoff backoff(kListenPauseFirst, kListenPauseMax);
  const auto announce_after = std::min(kNotListeningPause, node_.options.listen_wait_max);
  bool announced = false;
  while (goes_on()) {
    const Result<Listens> listens = co_await listens_on_ports(node_, stored_.assigned);
    if (!listens) warn(listens.error());
    if (listens.value_or(Listens::enough) == Listens::enough) break;
    const bool not_listening = *listens == Listens::on_none;
    const auto limit = not_listening && stored_.assigned.task.made_for.rollout
                           ? node_.options.update_listen_wait_max
                           : node_.options.listen_wait_max;
    if (base::mono_time() - begun >= limit) {
      if (!not_listening) break;
      co_return not_listening_warning(node_, stored_.assigned);
    }
    if (!announced && base::mono_time() - begun >= announce_after) {
      announced = true;
      stored_.status.message =
          fmt::format("waiting up to {} s for a listener on {}", limit.count() / 1000,
                      targets_text(node_, stored_.assigned));
      set({ConditionKind::awaits_listener, stored_.status.message});
    }
    co_await container_.changed().changed_within(backoff.next());
  }
  co_return "";
}

bool TaskController::has_closed_ports() const {
  return stored_.status.conditions.has(ConditionKind::required_ports_closed) ||
         stored_.status.conditions.has(ConditionKind::not_listening);
}

asio::awaitable<void> TaskController::check_ports() {
  if (!std::exchange(ports_due_, false)) {
    // Look again later: a slow program may listen at last.
    co_await container_.changed().changed_within(kNotListeningPause);
    ports_due_ = true;
    co_return;
  }
  const bool was_warned = has_closed_ports();
  if (was_warned && node_.networks.cluster.awaits_ports()) co_return;
  const auto found = co_await ports_condition(node_, stored_.assigned, was_warned);
  if (!found) co_return warn(found.error());
  if (!goes_on()) co_return;
  model::Conditions conditions = stored_.status.conditions;
  conditions.clear(ConditionKind::required_ports_closed);
  conditions.clear(ConditionKind::not_listening);
  if (*found) conditions.set(**found);
  if (std::exchange(stored_.status.conditions, conditions) != conditions) publish_status();
}

}  // namespace skep::agent
