// The timeline's sentences about nodes, and about the addresses that follow them.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/system_objects.hpp"
#include "features/history/rules/timeline.hpp"

namespace skep::history {
namespace {

using Level = Entry::Level;

void say_of(Story& story, const model::Node& node, Level level, const std::string& what) {
  const std::string name = node.shown_name();
  story.add(
      {.kind = "node", .level = level, .text = name + " " + what, .name = name, .node = name});
}

std::string role_of(const model::Node& node) {
  return node.role == model::NodeRole::manager ? "a manager" : "a worker";
}

void tell_down(Story& story, const model::Node& node) {
  if (node.has_left()) return say_of(story, node, Level::info, "left the cluster");
  if (node.is_shutting_down()) return say_of(story, node, Level::info, "shut down");
  std::set<std::string> services;
  story.view.each_task_of_node(node.id, [&](const store::Row<model::Task>& task) {
    if (task->status.state == model::TaskState::running &&
        !model::is_system_name(task->service_name))
      services.insert(task->service_name);
  });
  say_of(story, node, Level::critical,
         "fell silent" + (services.empty() ? "" : ". It ran " + listed(services)));
}

void tell_state(Story& story, const model::Node& before, const model::Node& node) {
  const uint64_t boot = before.description.boot_id;
  const bool has_booted = boot != 0 && boot != node.description.boot_id;
  if (node.is_down() && !before.is_down()) {
    tell_down(story, node);
  } else if (node.is_ready() && before.is_down()) {
    const model::WallTime since = before.status.down_since;
    say_of(story, node, Level::ok,
           std::string(has_booted ? "has booted, and is back" : "is back") +
               (since ? " after " + span_text(story.applied.time - since) : ""));
  } else if (has_booted) {
    say_of(story, node, before.is_shutting_down() ? Level::info : Level::warning, "has rebooted");
  }
}

void tell_address(Story& story, const model::FloatingAddress& before,
                  const model::FloatingAddress& after) {
  const std::string& name = after.spec.name;
  const bool is_same_move = before.epoch == after.epoch;
  if (after.is_removed || after.targets.empty()) return;
  std::set<std::string> nodes;
  for (const model::AddressTarget& target : after.targets)
    nodes.insert(story.node_name(target.node));
  if (after.successes > 0 && (!is_same_move || before.successes == 0)) {
    const std::string cause = before.cause.empty() ? "" : ", because " + before.cause;
    story.add({.kind = "address",
               .level = Level::ok,
               .text = "The address " + name + " moved to " + listed(nodes) + cause,
               .name = name});
  } else if (after.failures > 0 && (!is_same_move || before.failures == 0)) {
    story.add({.kind = "address",
               .level = Level::critical,
               .text = "The address " + name + " couldn't be led to " + listed(nodes) + ": " +
                       after.problem,
               .name = name});
  }
}

}  // namespace

void tell(Story& story, const store::Replaced<model::Node>& change) {
  const model::Node& node = change.row();
  if (!change.after) return say_of(story, node, Level::info, "was removed");
  // A node has no name until its first session.
  if (!change.before || change.before->description.hostname.empty()) {
    if (!node.description.hostname.empty())
      say_of(story, node, Level::info, "joined as " + role_of(node));
    return;
  }
  const model::Node& before = *change.before;
  tell_state(story, before, node);
  if (before.role != node.role) say_of(story, node, Level::info, "became " + role_of(node));
  if (before.spec.availability != node.spec.availability) {
    constexpr const char* kWords[] = {"was activated", "was paused", "was drained"};
    say_of(story, node, Level::info, kWords[static_cast<size_t>(node.spec.availability)]);
  }
  if (before.description.engine_version != node.description.engine_version)
    say_of(story, node, Level::info, "now runs skep " + node.description.engine_version);
}

void tell(Story& story, const store::Replaced<model::Cluster>& change) {
  const auto& [before, after] = change;
  if (!before || !after) return;
  for (const model::FloatingAddress& address : after->addresses) {
    const auto known = std::ranges::find_if(
        before->addresses, [&](const auto& one) { return one.spec.name == address.spec.name; });
    tell_address(story, known == before->addresses.end() ? model::FloatingAddress() : *known,
                 address);
  }
  tell_backups(story, before->backups, after->backups);
  tell_failing_services(story, *before, *after);
}

}  // namespace skep::history
