// Parses the labels that give a service access to its host. A device is written as for `docker run
// --device`: SOURCE[:TARGET][:PERMISSIONS].
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/host_grants.hpp"

#include <algorithm>

namespace skep::model {
namespace {

constexpr size_t kDevicesMax = 256;

Device device_of(std::string_view text) {
  Device device{.permissions = "rwm"};
  const size_t last = text.rfind(':');
  if (last != text.npos && !text.substr(last + 1).starts_with('/')) {
    device.permissions = text.substr(last + 1);
    text = text.substr(0, last);
  }
  const size_t colon = text.find(':');
  device.source = text.substr(0, colon);
  device.target = colon == text.npos ? text : text.substr(colon + 1);
  return device;
}

// Parses the label `name`: true if it equals `on`, false if `off` or absent, else an error.
Result<bool> switch_label(const Labels& labels, std::string_view name, const std::string& on,
                          const std::string& off) {
  const auto label = labels.find(std::string(name));
  if (label == labels.end() || label->second == off) return false;
  if (label->second == on) return true;
  return fail(ErrorKind::invalid, "Labels: label '" + label->first + "' is '" + label->second +
                                      "'; expected " + on + " or " + off);
}

}  // namespace

Status apply_router_label(const Labels& labels, ContainerSpec& container) {
  SKEP_TRY_ASSIGN(container.router, switch_label(labels, kRouterLabel, "true", "false"));
  return {};
}

Status apply_host_labels(const Labels& service_labels, ContainerSpec& container) {
  SKEP_TRY(apply_router_label(service_labels, container));
  SKEP_TRY_ASSIGN(container.privileged,
                  switch_label(service_labels, kPrivilegedLabel, "true", "false"));
  SKEP_TRY_ASSIGN(container.host_pid, switch_label(service_labels, kPidLabel, "host", "private"));
  container.devices.clear();
  const auto label = service_labels.find(std::string(kDeviceLabel));
  if (label == service_labels.end()) return {};
  for (std::string_view rest = label->second; !rest.empty();) {
    const size_t comma = std::min(rest.find(','), rest.size());
    container.devices.push_back(device_of(rest.substr(0, comma)));
    rest.remove_prefix(std::min(comma + 1, rest.size()));
  }
  return validate_devices("Labels: label 'skep.device'", container.devices);
}

std::vector<std::string> grants_needed(const ContainerSpec& container) {
  const bool needed[] = {!container.devices.empty(), container.privileged, container.host_pid};
  std::vector<std::string> names;
  for (size_t i = 0; i < kHostGrants.size(); ++i) {
    if (needed[i]) names.emplace_back(kHostGrants[i]);
  }
  return names;
}

Status validate_devices(std::string_view field, const std::vector<Device>& devices) {
  const auto wrong = [field](const std::string& why) {
    return fail(ErrorKind::invalid, std::string(field) + ": " + why);
  };
  if (devices.size() > kDevicesMax) return wrong("more than 256 devices");
  for (const Device& device : devices) {
    for (const std::string& path : {device.source, device.target}) {
      if (!path.starts_with('/') || path.find('\0') != path.npos)
        return wrong("'" + path + "' is not an absolute path");
    }
    if (device.permissions.empty() ||
        device.permissions.find_first_not_of("rwm") != std::string::npos)
      return wrong("the permissions '" + device.permissions + "' are not some of r, w and m");
  }
  return {};
}

}  // namespace skep::model
