// The part of TaskController that checks whether a task listens on the ports that lead to it, and
// tells the managers where it listens (core/rules/serving.hpp).
//
// It reads the kernel's list of sockets in the task's network namespace, and makes no connection.
// A socket on a loopback address doesn't count, because no client can reach it.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/features.hpp"
#include "core/rules/serving.hpp"
#include "daemon/agent/tasks/task_controller.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {
namespace {

using model::ConditionKind;
using Ports = std::set<uint16_t>;

// Interval for polling whether a task is listening. Doubles each time.
constexpr std::chrono::milliseconds kListenPauseFirst{5};
constexpr std::chrono::milliseconds kListenPauseMax{200};
// How often a running task that doesn't listen is checked again.
constexpr std::chrono::milliseconds kNotListeningPause{3000};
// A program may open a port for its metrics long before its main one. So a task that must serve a port and
// listens on another fails only after this many times AgentOptions::listen_wait_max.
constexpr int kStrayPortWaits = 3;
// The pause between looks at a running task is a quarter of its age, within these bounds. They end once it has
// listened for that long.
constexpr std::chrono::seconds kLookPauseMin{1};
constexpr std::chrono::seconds kLookPauseMax{60};

Ports without(Ports ports, const Ports& others) {
  std::erase_if(ports, [&](uint16_t port) { return others.contains(port); });
  return ports;
}

// The ports without which the task doesn't count as up.
Ports required_ports(const AssignedTask& assigned) {
  Ports ports = model::required_ports(assigned.service_labels);
  ports.insert(assigned.task.served_ports.begin(), assigned.task.served_ports.end());
  return ports;
}

// The required ports, and those in the container to which the task's published TCP ports lead.
Ports tcp_targets(NodeContext& node, const AssignedTask& assigned) {
  Ports targets = required_ports(assigned);
  std::vector<model::PortConfig> ports = node.networks.cluster.ports_of(assigned.task);
  std::ranges::copy(assigned.spec->host_ports, std::back_inserter(ports));
  for (const model::PortConfig& port : ports) {
    if (port.protocol == model::PortProtocol::tcp) targets.insert(port.target);
  }
  return targets;
}

// Names ports for a message: "container port 80 and 2 more".
std::string ports_text(const Ports& ports) {
  if (ports.empty()) return "no port";  // they were removed a moment ago
  const std::string first = fmt::format("container port {}", *ports.begin());
  return ports.size() == 1 ? first : fmt::format("{} and {} more", first, ports.size() - 1);
}

std::string not_listening_warning(const Ports& targets) {
  return fmt::format("listened on none of its published ports ({})", ports_text(targets));
}

enum class Listens : uint8_t { on_none, on_some, enough };

// Whether the task listens on each of `targets`. If there are very many, listening on one is enough,
// because a program with so many, such as an FTP server, opens them on demand.
Listens listens_on(NodeContext& node, const Ports& targets, const Ports& open) {
  // After a restart of skepd, the published ports are unknown until a manager sends them. Until
  // then, report that the task listens on only some of its ports, so that the caller keeps waiting.
  // The wait delays nothing: without a manager, the task's status can't be reported anyway.
  if (targets.empty())
    return node.networks.cluster.awaits_ports() ? Listens::on_some : Listens::enough;
  const size_t closed = without(targets, open).size();
  if (closed == targets.size()) return Listens::on_none;
  return targets.size() > model::kListeningPortsMax || closed == 0 ? Listens::enough
                                                                   : Listens::on_some;
}

// Says where the task listens in place of `wanted`, or returns "" if it may just be starting.
std::string stray_listener(const model::Task& task, const Ports& wanted, const Ports& targets,
                           const Listeners& found) {
  for (const uint16_t port : wanted) {
    if (found.loopback.contains(port)) return fmt::format("port {} only at 127.0.0.1", port);
  }
  // It has got as far as the task before it.
  const Ports former(task.former_ports.begin(), task.former_ports.end());
  if (!former.empty() && without(former, found.open).empty())
    return fmt::format("port {}", *former.begin());
  for (const uint16_t port : without(found.open, targets)) {
    if (port < model::kFirstRandomPort && !former.contains(port))
      return fmt::format("port {}", port);
  }
  return "";
}

// The condition about a running task's ports, if it deserves one. The published ports are checked
// only if it `was_warned` before, because a program may close them on purpose.
std::optional<model::TaskCondition> ports_condition(NodeContext& node, const AssignedTask& assigned,
                                                    const Ports& open, bool was_warned) {
  if (const Ports required = required_ports(assigned); !required.empty()) {
    const Ports closed = without(required, open);
    if (closed.empty()) return std::nullopt;
    std::string purpose;
    for (const model::FeatureLabel* label : model::feature_labels_in(assigned.service_labels)) {
      if (label->required_ports &&
          label->required_ports(assigned.service_labels).contains(*closed.begin()))
        model::append_item(purpose, " or ", label->name);
    }
    std::string text =
        "doesn't listen on its port for " + (purpose.empty() ? "a published one" : purpose) + ":";
    for (const uint16_t port : closed) text += " " + std::to_string(port);
    return model::TaskCondition{
        ConditionKind::required_ports_closed, text, {}, {closed.begin(), closed.end()}};
  }
  const Ports targets = tcp_targets(node, assigned);
  if (!was_warned || listens_on(node, targets, open) != Listens::on_none) return std::nullopt;
  return model::TaskCondition{ConditionKind::not_listening, not_listening_warning(targets)};
}

// What to report of `open`. The targets come first, because a published port's number may be high.
std::vector<uint16_t> reported_ports(const Ports& open, const Ports& targets) {
  std::vector<uint16_t> ports(open.begin(), open.end());
  const auto others =
      std::ranges::stable_partition(ports, [&](uint16_t port) { return targets.contains(port); });
  ports.erase(std::ranges::lower_bound(others, model::kFirstRandomPort), ports.end());
  ports.resize(std::min(ports.size(), model::kListeningPortsMax));
  std::ranges::sort(ports);
  return ports;
}

}  // namespace

bool TaskController::tells_its_ports() const {
  const AssignedTask& assigned = stored_.assigned;
  return model::has_own_namespace(*assigned.spec) &&
         (!assigned.task.addresses.empty() || !tcp_targets(node_, assigned).empty());
}

bool TaskController::fails_for(const std::string& stray, const Ports& closed,
                               base::MonoTime& since) {
  if (stray.empty() || closed.empty()) since = base::mono_time();
  if (closed.empty() || base::mono_time() - since < kStrayPortWaits * node_.options.listen_wait_max)
    return false;
  set({ConditionKind::unhealthy,
       fmt::format("it listens on {}, but not on {}, which has answered before; change the "
                   "program's port or address, or the one that leads there",
                   stray, ports_text(closed))});
  return true;
}

asio::awaitable<void> TaskController::await_health() {
  const std::optional<health::State>& checked = stored_.container.health;
  const model::Task& task = stored_.assigned.task;
  base::MonoTime stray_since = base::mono_time();
  note_health();
  while (goes_on() && checked && checked->condition == health::Condition::starting) {
    if (task.served_ports.empty()) {
      co_await container_.changed().changed();
    } else {
      const Result<Listeners> found = co_await node_.sandboxes.listening(SandboxId{task.id.bits});
      const Ports served(task.served_ports.begin(), task.served_ports.end());
      const Ports closed = found ? without(served, found->open) : Ports();
      if (fails_for(found ? stray_listener(task, closed, served, *found) : "", closed, stray_since))
        co_return;
      if (goes_on() && checked->condition == health::Condition::starting)
        co_await container_.changed().changed_within(kLookPauseMin);
    }
    note_health();
  }
}

asio::awaitable<std::string> TaskController::await_listening() {
  const base::MonoTime begun = base::mono_time();
  const AgentOptions& options = node_.options;
  const model::Task& task = stored_.assigned.task;
  const bool is_checked = stored_.container.health.has_value();  // and has passed
  Backoff backoff(kListenPauseFirst, kListenPauseMax);
  base::MonoTime stray_since = begun;
  bool announced = false;
  while (goes_on()) {
    const Ports served(task.served_ports.begin(), task.served_ports.end());
    const Ports published = is_checked ? served : tcp_targets(node_, stored_.assigned);
    Ports targets = published;
    if (!is_checked && tells_its_ports())
      targets.insert(task.former_ports.begin(), task.former_ports.end());
    Result<Listeners> found;
    if (!targets.empty()) found = co_await node_.sandboxes.listening(SandboxId{task.id.bits});
    if (!found) warn(found.error());
    if (!found || (is_checked && served.empty())) break;
    const Listens listens = listens_on(node_, targets, found->open);
    const Ports closed = without(served, found->open);
    if (listens == Listens::enough && closed.empty()) break;
    const std::string stray = stray_listener(task, closed, targets, *found);
    if (fails_for(stray, closed, stray_since)) break;
    const bool may_be_starting =
        listens == Listens::on_none && (stray.empty() || !published.empty());
    const auto limit = may_be_starting && task.made_for.rollout ? options.update_listen_wait_max
                                                                : options.listen_wait_max;
    const model::Nanoseconds waited = base::mono_time() - begun;
    if (closed.empty() && waited >= limit)
      co_return listens_on(node_, published, found->open) == Listens::on_none
          ? not_listening_warning(published)
          : "";
    if (!announced && waited >= std::min(kNotListeningPause, options.listen_wait_max)) {
      announced = true;
      stored_.status.message =
          closed.empty()
              ? fmt::format("waiting up to {} s for a listener on {}", limit.count() / 1000,
                            ports_text(without(targets, found->open)))
              : "waiting for a listener on " + ports_text(closed);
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
  const bool was_warned = has_closed_ports();
  const base::MonoTime now = base::mono_time();
  if (!first_port_look_) first_port_look_ = now;
  const model::Nanoseconds age = now - *first_port_look_;
  // A program may close a required port for a moment, so only a change of the spec finds fault with that. A new
  // version's server may also die early, under a script that goes on.
  const bool is_on_trial = age < kLookPauseMax && !stored_.assigned.task.served_ports.empty();
  const bool may_find_fault = std::exchange(ports_due_, false) || was_warned || is_on_trial;
  next_port_look_.reset();
  if (tells_its_ports() && (age < kLookPauseMax || stored_.status.listening_ports.empty()))
    next_port_look_ = now + std::clamp<model::Nanoseconds>(age / 4, kLookPauseMin, kLookPauseMax);
  if (was_warned) next_port_look_ = now + kNotListeningPause;  // a slow program may listen at last
  if (was_warned && node_.networks.cluster.awaits_ports()) co_return;
  const AssignedTask& assigned = stored_.assigned;
  if (!was_warned && !tells_its_ports() && required_ports(assigned).empty()) co_return;
  const Result<Listeners> found = co_await node_.sandboxes.listening(SandboxId{id().bits});
  if (!goes_on()) co_return;
  if (!found) co_return warn(found.error());
  const model::TaskStatus before = stored_.status;
  if (const auto ports = reported_ports(found->open, tcp_targets(node_, assigned));
      tells_its_ports() && !ports.empty())
    stored_.status.listening_ports = ports;
  if (may_find_fault) {
    model::Conditions& conditions = stored_.status.conditions;
    conditions.clear(ConditionKind::required_ports_closed);
    conditions.clear(ConditionKind::not_listening);
    if (const auto fault = ports_condition(node_, assigned, found->open, was_warned)) {
      conditions.set(*fault);
      next_port_look_ = now + kNotListeningPause;
    }
  }
  // The report of RUNNING follows at once.
  if (stored_.status != before && before.state == model::TaskState::running) publish_status();
}

}  // namespace skep::agent
