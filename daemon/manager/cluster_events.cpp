// Derives events and log lines from changed rows. An update carries the old and new values of the
// attributes that changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/cluster_events.hpp"

#include "core/model/files.hpp"
#include "core/model/local_volumes.hpp"
#include "core/model/modes.hpp"
#include "core/model/words.hpp"
#include "core/planner/feature_level.hpp"
#include "core/scheduler/homes.hpp"

namespace skep::manager {
namespace {

std::string_view state_text(model::NodeState state) {
  switch (state) {
    case model::NodeState::unknown:
      return "unknown";
    case model::NodeState::down:
      return "down";
    case model::NodeState::ready:
      return "ready";
    case model::NodeState::disconnected:
      return "disconnected";
  }
  return "unknown";
}

std::string update_state_text(const model::Service& service) {
  if (!service.rollout) return "";
  return std::string(model::update_state_name(*service.rollout));
}

std::string_view availability_text(model::NodeAvailability availability) {
  switch (availability) {
    case model::NodeAvailability::active:
      return "active";
    case model::NodeAvailability::pause:
      return "pause";
    case model::NodeAvailability::drain:
      return "drain";
  }
  return "active";
}

// A volume claim causes an event only when it moves to another node.
std::optional<Control::ClusterEvent> claim_event(const store::Replaced<model::VolumeClaim>& change,
                                                 model::WallTime time) {
  if (!change.before || !change.after) return std::nullopt;
  const model::VolumeClaim& claim = *change.after;
  return Control::ClusterEvent{.type = "volume",
                               .action = Control::ClusterEvent::Action::update,
                               .id = claim.volume,
                               .name = claim.volume,
                               .attributes = {{"service", claim.service},
                                              {"slot", std::to_string(claim.slot)},
                                              {"node.new", claim.hostname},
                                              {"node.old", claim.former_hostname},
                                              {"message", model::move_warning(claim)}},
                               .time = time};
}

std::optional<Control::ClusterEvent> volume_event(
    const store::Replaced<model::ClusterVolume>& change, Control::ClusterEvent::Action action,
    model::WallTime time) {
  const model::ClusterVolumeSpec& spec = (change.after ? change.after : change.before)->spec;
  Control::ClusterEvent event{"volume", action, spec.name, spec.name, {{"driver", spec.driver}},
                              time};
  if (!change.before || !change.after) return event;
  event.attributes["message"] = volume_news(*change.before, *change.after);
  return event.attributes["message"].empty() ? std::nullopt : std::optional(event);
}

}  // namespace

std::optional<Control::ClusterEvent> event_of(const store::RowChange& change,
                                              const store::View& view, model::WallTime time) {
  using Action = Control::ClusterEvent::Action;
  const auto action = [](const auto& replaced) {
    if (!replaced.before) return Action::create;
    return replaced.after ? Action::update : Action::remove;
  };
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    const model::Node& row = node->after ? *node->after : *node->before;
    model::Labels attributes;
    if (node->before && node->after) {
      if (node->before->status.state != row.status.state) {
        attributes["state.new"] = state_text(row.status.state);
        attributes["state.old"] = state_text(node->before->status.state);
      }
      if (node->before->spec.availability != row.spec.availability) {
        attributes["availability.new"] = availability_text(row.spec.availability);
        attributes["availability.old"] = availability_text(node->before->spec.availability);
      }
    }
    return Control::ClusterEvent{
        "node", action(*node), row.id.str(), row.description.hostname, std::move(attributes), time};
  }
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    const model::Service& row = service->after ? *service->after : *service->before;
    model::Labels attributes;
    if (service->before && service->after) {
      const auto now = view.spec_of(row);
      const auto then = view.spec_of(*service->before);
      const auto* count_now = now ? std::get_if<model::Replicated>(&now->mode) : nullptr;
      const auto* count_then = then ? std::get_if<model::Replicated>(&then->mode) : nullptr;
      if (count_now && count_then && *count_now != *count_then) {
        attributes["replicas.new"] = std::to_string(count_now->replicas);
        attributes["replicas.old"] = std::to_string(count_then->replicas);
      }
      if (now && then && now->task.container.image != then->task.container.image) {
        attributes["image.new"] = now->task.container.image;
        attributes["image.old"] = then->task.container.image;
      }
      const std::string state_now = update_state_text(row);
      const std::string state_then = update_state_text(*service->before);
      if (state_now != state_then) {
        attributes["updatestate.new"] = state_now;
        if (!state_then.empty()) attributes["updatestate.old"] = state_then;
      }
    }
    return Control::ClusterEvent{"service", action(*service),      row.id.str(),
                                 row.name,  std::move(attributes), time};
  }
  if (const auto* network = std::get_if<store::Replaced<model::Network>>(&change)) {
    if (network->before && network->after)
      return std::nullopt;  // only the allocator's cursor changes
    const model::Network& row = network->after ? *network->after : *network->before;
    return Control::ClusterEvent{"network", action(*network), row.id.str(), row.spec.name, {},
                                 time};
  }
  if (const auto* claim = std::get_if<store::Replaced<model::VolumeClaim>>(&change))
    return claim_event(*claim, time);
  if (const auto* volume = std::get_if<store::Replaced<model::ClusterVolume>>(&change))
    return volume_event(*volume, action(*volume), time);
  std::optional<Control::ClusterEvent> event;
  model::each_file_type([&]<class File>() {
    const auto* file = std::get_if<store::Replaced<File>>(&change);
    if (!file) return;
    const File& row = file->after ? *file->after : *file->before;
    event = Control::ClusterEvent{
        model::kKindOf<File>.noun, action(*file), row.id.str(), row.spec.name, {}, time};
  });
  return event;
}

// --- log lines
//
// One function for each kind of row gives its line in the log.

namespace {

using base::LogLevel;

std::string counted(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::optional<LogLine> line_of(const store::Replaced<model::Node>& change,
                               const store::View& view) {
  using model::NodeState;
  const auto& [before, after] = change;
  const model::Node& node = after ? *after : *before;
  const std::string name = planner::described(node) + " (" + node.id.str() + ")";
  if (!after) return LogLine{LogLevel::info, name + " was removed"};
  const NodeState was = before ? before->status.state : NodeState::unknown;
  if (node.status.state == NodeState::ready && was != NodeState::ready) {
    const std::string role = node.role == model::NodeRole::manager ? "manager" : "worker";
    const bool has_refusal = node.status.message != node.description.trouble;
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
  const std::string name = "service " + (after ? after : before)->name;
  if (!after) return LogLine{LogLevel::info, name + " was removed"};
  const store::Row<model::ServiceSpec> spec = view.spec_of(*after);
  if (!spec) return std::nullopt;
  const auto* replicated = std::get_if<model::Replicated>(&spec->mode);
  const std::string what = (replicated ? counted(replicated->replicas, "replica")
                                       : std::string(model::mode_name(spec->mode)) + " tasks") +
                           " of " + spec->task.container.image;
  if (!before) return LogLine{LogLevel::info, name + " was created: " + what};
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
        (state == model::TaskState::failed ? "failed: " : "was rejected: ") + after->status.error;
  } else if (!before->wanted() && after->wanted()) {
    what = "is kept: its node returned before it was replaced";
  } else {
    return std::nullopt;
  }
  const store::Row<model::Node> node = view.node(after->node);
  const std::string where = node ? " on " + planner::described(*node) : "";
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
                               const store::View&) {
  const auto& [before, after] = change;
  if (!before || !after) return std::nullopt;
  return LogLine{after->moved_task ? LogLevel::warning : LogLevel::info,
                 after->service + "." + std::to_string(after->slot) + " has moved to " +
                     after->hostname + ", where " + model::move_warning(*after)};
}

std::optional<LogLine> line_of(const store::Replaced<model::ClusterVolume>& change,
                               const store::View&) {
  const auto& [before, after] = change;
  if (!after) return LogLine{LogLevel::info, "volume " + before->spec.name + " is removed"};
  const std::string news = before ? volume_news(*before, *after) : "";
  if (news.empty()) return std::nullopt;
  return LogLine{LogLevel::info, "volume " + after->spec.name + ": " + news};
}

template <class Row>
std::optional<LogLine> line_of(const store::Replaced<Row>&, const store::View&) {
  return std::nullopt;
}

}  // namespace

std::string volume_news(const model::ClusterVolume& before, const model::ClusterVolume& after) {
  using State = model::AttachmentState;
  std::string text;
  const auto add = [&](const std::string& more) { model::append_item(text, "; ", more); };
  if (before.spec != after.spec) add("its settings have changed");
  if (before.trouble.failures == 0 && after.trouble.failures > 0) add(after.trouble.error);
  for (const model::VolumeAttachment& was : before.attachments) {
    const model::VolumeAttachment* is = attachment_of(after, was.node);
    if (is && is->state == was.state) {
      if (was.trouble.failures == 0 && is->trouble.failures > 0) {
        add(std::string(model::kAttachmentStates[static_cast<size_t>(is->state)]) + " " +
            was.hostname + " fails: " + is->trouble.error);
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
