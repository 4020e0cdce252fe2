// The table of values that are newer than their fields. New fields are marked in tables.cpp.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/required_level.hpp"

#include <algorithm>

#include "core/model/allowed_clients.hpp"
#include "core/model/dependencies.hpp"
#include "core/model/local_volumes.hpp"
#include "core/model/log_drivers.hpp"
#include "core/model/modes.hpp"
#include "core/model/networks.hpp"
#include "core/model/port_addresses.hpp"
#include "core/model/shared_volumes.hpp"
#include "core/model/task_templates.hpp"
#include "core/model/validate.hpp"

namespace skep::codec {
namespace {

using model::FeatureLevel;
using model::ServiceSpec;

enum class ReadBy : uint8_t { managers, all_nodes };

struct NewSetting {
  std::string_view what;
  FeatureLevel level;
  ReadBy read_by;
  bool (*is_set)(const ServiceSpec&);
};

bool has_new_propagation(const model::Mount& mount) {
  return mount.bind && !mount.bind->propagation.empty() && mount.bind->propagation != "rprivate";
}

constexpr NewSetting kNewSettings[] = {
    {"the label skep.node-loss-grace", FeatureLevel::node_loss_grace, ReadBy::managers,
     [](const ServiceSpec& s) {
       return s.labels.contains(std::string(model::kNodeLossGraceLabel));
     }},
    {"a template", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return model::has_templates(s.task.container); }},
    {"a host-mode port", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return !model::host_ports_of(s).empty(); }},
    {"the network host or bridge", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return model::joins(s.task, model::kHostNetwork) ||
              model::joins(s.task, model::kBridgeNetwork);
     }},
    {"the label skep.api", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(model::kApiLabel)); }},
    {"this log driver or option", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return !model::is_basic(model::log_driver_of(s.task)); }},
    {"the failure action rollback for a rollback", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) {
       return s.rollback && s.rollback->failure_action == model::UpdateFailureAction::rollback;
     }},
    {"this option of a mount", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::any_of(s.task.container.mounts, &has_new_propagation);
     }},
    {"init", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.init.value_or(false); }},
    {"an open input without a terminal", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.stdin_open && !s.task.container.tty; }},
    // An old node would name a pinned task after slot 0, but it runs a replicated job as it is.
    {"a global mode", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return model::is_global(s.mode); }},
    {"the label skep.publish.allow", FeatureLevel::networks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(model::kAllowLabel)); }},
    {"the label skep.volumes", FeatureLevel::volumes, ReadBy::managers,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(model::kVolumesLabel)); }},
    {"a dot in a service's name", FeatureLevel::deploys, ReadBy::managers,
     [](const ServiceSpec& s) { return s.name.find('.') != std::string::npos; }},
    {"the label skep.publish.address", FeatureLevel::deploys, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(model::kAddressLabel)); }},
    {"skep.volumes=share", FeatureLevel::deploys, ReadBy::managers, &model::shares_volumes},
    // An older node's tasks claim no volumes.
    {"skep.volumes=share", FeatureLevel::volumes, ReadBy::all_nodes, &model::shares_volumes},
    {"a cluster volume", FeatureLevel::volumes, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::count(s.task.container.mounts, model::MountType::cluster,
                                 &model::Mount::type) > 0;
     }},
    {"the label skep.depends-on", FeatureLevel::deploys, ReadBy::managers,
     [](const ServiceSpec& s) { return s.labels.contains(model::kDependsOnLabel); }},
    {"a job", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) { return model::is_job(s.mode); }},
};

}  // namespace

RequiredLevel required_level(const model::ServiceSpec& spec) {
  RequiredLevel required = level_of_fields(spec);
  for (const NewSetting& setting : kNewSettings) {
    if (!setting.is_set(spec)) continue;
    if (setting.level > required.managers) {
      required.managers = setting.level;
      required.what = setting.what;
    }
    if (setting.read_by == ReadBy::all_nodes)
      required.nodes = std::max(required.nodes, setting.level);
  }
  return required;
}

}  // namespace skep::codec
