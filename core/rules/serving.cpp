// Compares the ports of two specs, and tells a spec's choices from its defaults.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/serving.hpp"

#include <algorithm>

#include "core/rules/features.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"

namespace skep::model {

bool has_own_namespace(const TaskSpec& task) {
  return task.network_of.empty() && !joins(task, kHostNetwork);
}

std::set<uint16_t> required_ports(const Labels& service_labels) {
  std::set<uint16_t> ports;
  for (const FeatureLabel* label : feature_labels_in(service_labels)) {
    if (label->required_ports) ports.merge(label->required_ports(service_labels));
  }
  return ports;
}

std::vector<uint16_t> served_ports(const ServiceSpec& before, const std::vector<uint16_t>& listened,
                                   const ServiceSpec& spec) {
  if (listened.empty()) return {};
  const auto was_open = [&](uint16_t port) { return std::ranges::count(listened, port) > 0; };
  std::set<uint16_t> ports;
  if (const std::set<uint16_t> former = required_ports(before.labels);
      !former.empty() && std::ranges::all_of(former, was_open))
    ports = required_ports(spec.labels);
  const EndpointSpec old = before.endpoint.value_or(EndpointSpec());
  const EndpointSpec next = spec.endpoint.value_or(EndpointSpec());
  for (const PortConfig& answered : old.ports) {
    if (answered.protocol != PortProtocol::tcp || !was_open(answered.target)) continue;
    for (const PortConfig& port : next.ports) {
      if (port.protocol == PortProtocol::tcp && port.published == answered.published &&
          (port.published != 0 || port.target == answered.target))
        ports.insert(port.target);
    }
  }
  // A program with more, such as an FTP server, opens them on demand.
  if (ports.size() >= kListeningPortsMax) return {};
  return {ports.begin(), ports.end()};
}

bool names_failure_action(const ServiceSpec& spec) {
  return spec.update && !spec.as_given.contains("/UpdateConfig/FailureAction");
}

bool starts_first_by_default(const ServiceSpec& spec, Direction direction) {
  const auto names_order = [&](const std::optional<UpdateConfig>& config, const char* pointer) {
    return config && !spec.as_given.contains(pointer);
  };
  // Who wants no overlap in an update wants none in a rollback.
  if ((names_order(spec.update, "/UpdateConfig/Order") &&
       (direction == Direction::update || spec.update->order == UpdateOrder::stop_first)) ||
      (direction == Direction::rollback && names_order(spec.rollback, "/RollbackConfig/Order")))
    return false;
  const TaskSpec& task = spec.task;
  const auto is_written = [](const Mount& mount) {
    return !mount.read_only && mount.type != MountType::tmpfs;
  };
  return !required_ports(spec.labels).empty() &&
         std::ranges::none_of(task.container.mounts, is_written) && task.host_ports.empty() &&
         task.container.devices.empty() && has_own_namespace(task) && !has_fixed_address(task);
}

}  // namespace skep::model
