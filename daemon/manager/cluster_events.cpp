// An update carries the old and new values of the attributes that changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/cluster_events.hpp"

#include "core/model/files.hpp"
#include "core/model/local_volumes.hpp"
#include "daemon/manager/cluster_log.hpp"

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

// Only a move is an event.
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

}  // namespace skep::manager
