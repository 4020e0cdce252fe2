// Derives events and log lines from changed rows. An update carries the old and new values of the
// attributes that changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/cluster_events.hpp"

#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/requests/feature_level.hpp"
#include "core/rules/files.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/scheduler/groups.hpp"

namespace skep::manager {
namespace {

using ClusterEvent = Control::ClusterEvent;

// Docker's names, in the order of model::NodeState and model::NodeAvailability.
constexpr const char* kNodeStateNames[] = {"unknown", "down", "ready", "disconnected"};
constexpr const char* kAvailabilityNames[] = {"active", "pause", "drain"};

template <class Row>
ClusterEvent bare_event(const store::Replaced<Row>& change, std::string_view type, std::string id,
                        std::string name) {
  ClusterEvent event{type, ClusterEvent::Action::update, std::move(id), std::move(name), {}, {}};
  if (!change.after) event.action = ClusterEvent::Action::remove;
  if (!change.before) event.action = ClusterEvent::Action::create;
  if constexpr (requires { change.row().spec.owner; }) event.owner = change.row().spec.owner;
  return event;
}

// Adds the attributes KEY.new and KEY.old, if the values differ. An empty old value is left out.
void add_if_changed(ClusterEvent& event, const std::string& key, std::string_view was,
                    std::string_view is) {
  if (was == is) return;
  event.attributes[key + ".new"] = is;
  if (!was.empty()) event.attributes[key + ".old"] = was;
}

std::optional<ClusterEvent> row_event(const store::Replaced<model::Node>& change,
                                      const store::View&) {
  const auto& [before, after] = change;
  const model::Node& node = change.row();
  ClusterEvent event = bare_event(change, "node", node.id.str(), node.description.hostname);
  if (!before || !after) return event;
  add_if_changed(event, "state", kNodeStateNames[static_cast<size_t>(before->status.state)],
                 kNodeStateNames[static_cast<size_t>(after->status.state)]);
  add_if_changed(event, "availability",
                 kAvailabilityNames[static_cast<size_t>(before->spec.availability)],
                 kAvailabilityNames[static_cast<size_t>(after->spec.availability)]);
  return event;
}

std::string_view update_state_text(const model::Service& service) {
  return service.rollout ? model::update_state_name(*service.rollout) : std::string_view();
}

std::optional<ClusterEvent> row_event(const store::Replaced<model::Service>& change,
                                      const store::View& view) {
  const auto& [before, after] = change;
  ClusterEvent event = bare_event(change, "service", change.row().id.str(), change.row().name);
  if (const auto spec = view.spec_of(change.row())) event.owner = spec->owner;
  if (!before || !after) return event;
  if (before->log_nodes != after->log_nodes) {
    model::Service rest = *after;
    rest.meta = before->meta;
    rest.log_nodes = before->log_nodes;
    if (rest == *before) return std::nullopt;
  }
  add_if_changed(event, "updatestate", update_state_text(*before), update_state_text(*after));
  const store::Row<model::ServiceSpec> then = view.spec_of(*before);
  const store::Row<model::ServiceSpec> now = view.spec_of(*after);
  if (!then || !now) return event;
  add_if_changed(event, "image", then->task.container.image, now->task.container.image);
  const auto* was = std::get_if<model::Replicated>(&then->mode);
  const auto* is = std::get_if<model::Replicated>(&now->mode);
  if (was && is)
    add_if_changed(event, "replicas", std::to_string(was->replicas), std::to_string(is->replicas));
  return event;
}

std::optional<ClusterEvent> row_event(const store::Replaced<model::Network>& change,
                                      const store::View&) {
  if (change.before && change.after) return std::nullopt;  // only the allocator's cursor changes
  return bare_event(change, "network", change.row().id.str(), change.row().spec.name);
}

bool has_moved(const store::Replaced<model::VolumeClaim>& change) {
  const auto& [before, after] = change;
  return before && after && !after->former_hostname.empty() &&
         (before->former_hostname != after->former_hostname ||
          before->moved_task != after->moved_task);
}

// A claim causes an event only when its replica changes nodes.
std::optional<ClusterEvent> row_event(const store::Replaced<model::VolumeClaim>& change,
                                      const store::View& view) {
  if (!has_moved(change)) return std::nullopt;
  const model::VolumeClaim& claim = *change.after;
  const std::string hostname = data::place_of(view, claim).hostname;
  ClusterEvent event = bare_event(change, "volume", claim.volume, claim.volume);
  event.attributes = {{"service", claim.service},
                      {"slot", std::to_string(claim.slot)},
                      {"node.new", hostname},
                      {"node.old", claim.former_hostname},
                      {"message", model::move_warning(claim, hostname)}};
  return event;
}

std::optional<ClusterEvent> row_event(const store::Replaced<model::ClusterVolume>& change,
                                      const store::View&) {
  const model::ClusterVolumeSpec& spec = change.row().spec;
  ClusterEvent event = bare_event(change, "volume", spec.name, spec.name);
  event.attributes["driver"] = spec.driver;
  if (!change.before || !change.after) return event;
  event.attributes["message"] = volume_changes(*change.before, *change.after);
  return event.attributes["message"].empty() ? std::nullopt : std::optional(event);
}

template <class Row>
concept IsFileRow = std::is_same_v<decltype(Row::spec), model::FileSpec>;

// The overload for all types of stored objects that have no overload of their own. Among those
// types, only configs and secrets cause events.
template <class Row>
std::optional<ClusterEvent> row_event(const store::Replaced<Row>& change, const store::View&) {
  if constexpr (IsFileRow<Row>) {
    const Row& file = change.row();
    return bare_event(change, model::kKindOf<Row>.noun, file.id.str(), file.spec.name);
  }
  return std::nullopt;
}

}  // namespace

std::optional<Control::ClusterEvent> event_of(const store::RowChange& change,
                                              const store::View& view, model::WallTime time) {
  auto event = std::visit([&](const auto& replaced) { return row_event(replaced, view); }, change);
  if (event) event->time = time;
  return event;
}

// --- log lines
//
// Each overload of line_of() returns the log line, if any, for a change to one type of row.

namespace {

using base::LogLevel;

std::string counted(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::optional<LogLine> line_of(const store::Replaced<model::Node>& change,
                               const store::View& view) {
  using model::NodeState;
  const auto& [before, after] = change;
  const model::Node& node = change.row();
  const std::string name = requests::described(node) + " (" + node.id.str() + ")";
  if (!after) return LogLine{LogLevel::info, name + " was removed"};
  const NodeState was = before ? before->status.state : NodeState::unknown;
  if (node.status.state == NodeState::ready && was != NodeState::ready) {
    const std::string role = node.role == model::NodeRole::manager ? "manager" : "worker";
    const bool has_refusal = node.status.message != node.description.error;
    return LogLine{has_refusal ? LogLevel::warning : LogLevel::info,
                   name + (was == NodeState::down ? " is back" : " joined as a " + role) + ", at " +
                       node.status.address + (has_refusal ? ": " + node.status.message : "")};
  }
  if (node.status.state == NodeState::down && was != NodeState::down) {
    uint64_t kept = 0;
    view.each_task_of_node(node.id, [&](const store::Row<model::Task>& task) {
      kept += task->wanted() && !task->ended();
    });
    const std::string grace =
        kept == 0 ? "" : "; the grace period begins for " + counted(kept, "task");
    return LogLine{LogLevel::warning, name + " is down: " + node.status.message + grace};
  }
  if (before && !before->is_shutting_down() && node.is_shutting_down())
    return LogLine{LogLevel::info, name + " is shutting down"};
  if (before && before->spec.availability != node.spec.availability) {
    constexpr const char* kWords[] = {" is active", " is paused", " is being drained"};
    const std::string text = name + kWords[static_cast<size_t>(node.spec.availability)];
    const bool drained = node.spec.availability == model::NodeAvailability::drain;
    const std::string warning = drained ? scheduler::drain_warning(view, node) : "";
    if (warning.empty()) return LogLine{LogLevel::info, text};
    return LogLine{LogLevel::warning, text + "; " + warning};
  }
  return std::nullopt;
}

std::optional<LogLine> line_of(const store::Replaced<model::Service>& change,
                               const store::View& view) {
  const auto& [before, after] = change;
  const std::string name = "service " + change.row().name;
  if (!after) return LogLine{LogLevel::info, name + " was removed"};
  const store::Row<model::ServiceSpec> spec = view.spec_of(*after);
  if (!spec) return std::nullopt;
  const auto* replicated = std::get_if<model::Replicated>(&spec->mode);
  const std::string what = (replicated ? counted(replicated->replicas, "replica")
                                       : std::string(model::mode_name(spec->mode)) + " tasks") +
                           " of " + spec->task.container.image;
  if (!before) return LogLine{LogLevel::info, name + " was created: " + what};
  if (after->is_scheduled() && before->job) {
    const model::JobStatus& job = *after->job;
    if (job.runs != before->job->runs) return LogLine{LogLevel::info, name + " begins a run"};
    if (job.idle && !before->job->idle && !job.failure.empty())
      return LogLine{LogLevel::warning, name + ": " + job.failure};
  }
  if (before->spec_version != after->spec_version) {
    if (model::is_rollback(*after) && after->rollout->is_active()) {
      return LogLine{LogLevel::warning,
                     name + " rolls back to " + what + ": " + model::rollout_message(*after)};
    }
    return LogLine{LogLevel::info, name + " was updated: " + what};
  }
  if (!after->rollout || (before->rollout && model::update_state_name(*before->rollout) ==
                                                 model::update_state_name(*after->rollout))) {
    return std::nullopt;
  }
  return LogLine{model::is_paused(*after) ? LogLevel::warning : LogLevel::info,
                 name + ": " + model::rollout_message(*after)};
}

std::optional<LogLine> line_of(const store::Replaced<model::Task>& change,
                               const store::View& view) {
  const auto& [before, after] = change;
  if (!before || !after) return std::nullopt;
  std::string what;
  const model::TaskState state = after->status.state;
  if (!before->ended() &&
      (state == model::TaskState::failed || state == model::TaskState::rejected)) {
    what =
        (state == model::TaskState::failed ? "failed: " : "was rejected: ") + after->status.error();
  } else if (!before->wanted() && after->wanted()) {
    what = "is kept: its node returned before it was replaced";
  } else {
    return std::nullopt;
  }
  const store::Row<model::Node> node = view.node(after->node);
  const std::string where = node ? " on " + requests::described(*node) : "";
  return LogLine{LogLevel::warning, "task " + model::task_name(*after) + where + " " + what};
}

std::optional<LogLine> line_of(const store::Replaced<model::Cluster>& change, const store::View&) {
  const auto& [before, after] = change;
  if (!before || !after) return std::nullopt;
  const bool encrypts = after->spec.encrypt_networks.value_or(false);
  std::string text;
  if (encrypts != before->spec.encrypt_networks.value_or(false))
    text = std::string("the encryption of all networks was switched ") + (encrypts ? "on" : "off");
  if (after->spec.network_key_generation != before->spec.network_key_generation)
    model::append_item(text, ", and ", "every node gets a new network key");
  if (text.empty()) return std::nullopt;
  return LogLine{LogLevel::info, text};
}

std::optional<LogLine> line_of(const store::Replaced<model::VolumeClaim>& change,
                               const store::View& view) {
  if (!has_moved(change)) return std::nullopt;
  const store::Row<model::VolumeClaim>& after = change.after;
  const std::string hostname = data::place_of(view, *after).hostname;
  return LogLine{after->moved_task ? LogLevel::warning : LogLevel::info,
                 fmt::format("{}.{} has moved to {}, where {}", after->service, after->slot,
                             hostname, model::move_warning(*after, hostname))};
}

std::optional<LogLine> line_of(const store::Replaced<model::ClusterVolume>& change,
                               const store::View&) {
  const auto& [before, after] = change;
  if (!after) return LogLine{LogLevel::info, "volume " + before->spec.name + " is removed"};
  const std::string changes = before ? volume_changes(*before, *after) : "";
  if (changes.empty()) return std::nullopt;
  return LogLine{LogLevel::info, "volume " + after->spec.name + ": " + changes};
}

template <class Row>
std::optional<LogLine> line_of(const store::Replaced<Row>&, const store::View&) {
  return std::nullopt;
}

}  // namespace

std::string volume_changes(const model::ClusterVolume& before, const model::ClusterVolume& after) {
  using State = model::AttachmentState;
  std::string text;
  const auto add = [&](const std::string& more) { model::append_item(text, "; ", more); };
  if (before.spec != after.spec) add("its settings have changed");
  if (before.failure.failures == 0 && after.failure.failures > 0) add(after.failure.error);
  for (const model::VolumeAttachment& was : before.attachments) {
    const model::VolumeAttachment* is = attachment_of(after, was.node);
    if (is && is->state == was.state) {
      if (was.failure.failures == 0 && is->failure.failures > 0) {
        add(std::string(model::kAttachmentStates[static_cast<size_t>(is->state)]) + " " +
            was.hostname + " fails: " + is->failure.error);
      }
      continue;
    }
    if (is && is->state == State::attached) add("attached to " + was.hostname);
    if (is && is->state == State::fencing) add("fencing " + was.hostname);
    if (was.state == State::detaching) add("released by " + was.hostname);
    if (was.state == State::breaking) add("taken from " + was.hostname);
    if (was.state == State::unfencing) add(was.hostname + " has dropped it, and may use it again");
  }
  return text;
}

std::optional<LogLine> log_line_of(const store::RowChange& change, const store::View& view) {
  return std::visit([&](const auto& replaced) { return line_of(replaced, view); }, change);
}

}  // namespace skep::manager
