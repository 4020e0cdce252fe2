// The table of settings that are newer than the first release.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/required_level.hpp"

#include <algorithm>

#include "core/model/log_drivers.hpp"
#include "core/model/modes.hpp"
#include "core/model/networks.hpp"
#include "core/model/task_templates.hpp"
#include "core/model/validate.hpp"

namespace skep::model {
namespace {

enum class ReadBy : uint8_t { managers, all_nodes };

struct NewSetting {
  std::string_view what;
  FeatureLevel level;
  ReadBy read_by;
  bool (*is_set)(const ServiceSpec&);
};

// Compares with what 0.5 knew, so a new option needs no row of its own.
bool has_new_options(const Mount& mount) {
  const BindOptions bind = mount.bind.value_or(BindOptions());
  const VolumeOptions volume = mount.volume.value_or(VolumeOptions());
  const TmpfsOptions tmpfs = mount.tmpfs.value_or(TmpfsOptions());
  return (bind != BindOptions() && bind != BindOptions{"rprivate"}) ||
         volume != VolumeOptions{volume.no_copy, volume.labels, volume.driver} ||
         tmpfs != TmpfsOptions{tmpfs.size_bytes, tmpfs.mode};
}

constexpr NewSetting kNewSettings[] = {
    {"the label skep.node-loss-grace", FeatureLevel::node_loss_grace, ReadBy::managers,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(kNodeLossGraceLabel)); }},
    {"a template", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return has_templates(s.task.container); }},
    {"a bind of Docker's socket or data folder", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.maps_docker_paths; }},
    {"a host-mode port", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return !host_ports_of(s).empty(); }},
    {"the network host or bridge", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return joins(s.task, kHostNetwork) || joins(s.task, kBridgeNetwork);
     }},
    {"the label skep.api", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) { return s.labels.contains(std::string(kApiLabel)); }},
    {"a health check", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.health_check.has_value(); }},
    {"this log driver or option", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return s.task.cluster_log_driver.has_value() || !is_basic(log_driver_of(s.task));
     }},
    {"a config", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return !s.task.container.configs.empty(); }},
    {"a secret", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return !s.task.container.secrets.empty(); }},
    {"the failure action rollback for a rollback", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) {
       return s.rollback && s.rollback->failure_action == UpdateFailureAction::rollback;
     }},
    {"this option of a mount", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::any_of(s.task.container.mounts, &has_new_options);
     }},
    {"init", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.init.value_or(false); }},
    {"an open input without a terminal", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.stdin_open && !s.task.container.tty; }},
    {"a swap setting", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return s.task.container.swap_bytes || s.task.container.swappiness;
     }},
    {"an SELinux label", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return s.task.container.privileges.selinux != SelinuxContext(); }},
    {"a generic resource", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return s.task.reservations && !s.task.reservations->generic.empty();
     }},
    {"an internal network", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::any_of(s.task.networks, &NetworkAttachment::internal);
     }},
    {"a network with several subnets", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::any_of(s.task.networks, &NetworkAttachment::several_subnets);
     }},
    {"an option of a network attachment", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) {
       return std::ranges::any_of(s.task.networks,
                                  [](const auto& network) { return !network.options.empty(); });
     }},
    // An old node would name a pinned task after slot 0, but it runs a replicated job as it is.
    {"a global mode", FeatureLevel::stacks, ReadBy::all_nodes,
     [](const ServiceSpec& s) { return is_global(s.mode); }},
    {"a job", FeatureLevel::stacks, ReadBy::managers,
     [](const ServiceSpec& s) { return is_job(s.mode); }},
};

}  // namespace

RequiredLevel required_level(const ServiceSpec& spec) {
  RequiredLevel required;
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

}  // namespace skep::model
