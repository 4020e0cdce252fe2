// Parses the labels that give a service access to its host. A device is written as for `docker run
// --device`: SOURCE[:TARGET][:PERMISSIONS].
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/host_grants.hpp"
#include "core/base/text.hpp"

#include <algorithm>

namespace skep::model {
namespace {

constexpr size_t kDevicesMax = 256;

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

bool is_cdi_name(std::string_view source) {
  constexpr size_t kBytesMax = 200;
  const size_t slash = source.find('/'), equals = source.find('=');
  const auto is_word = [&](size_t from, size_t to, std::string_view more) {
    return from < to && is_alphanumeric(source.substr(from, to - from), more);
  };
  return slash < equals && equals != source.npos && source.size() <= kBytesMax &&
         is_word(0, slash, "-_.") && is_word(slash + 1, equals, "-_.") &&
         is_word(equals + 1, source.size(), "-_.:");
}

Device parse_device(std::string_view text) {
  if (is_cdi_name(text)) return {.source = std::string(text)};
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

Result<std::vector<std::string>> cdi_names(const std::string& driver, int64_t count,
                                           const std::vector<std::string>& ids) {
  if (!driver.empty() && !is_among(driver, "nvidia amd cdi"))
    return fail(ErrorKind::invalid,
                "there is no device driver " + driver + "; use nvidia, amd or cdi");
  if (count != 0 && !ids.empty())
    return fail(ErrorKind::invalid, "a request for devices takes either a count or ids");
  if (count > static_cast<int64_t>(kDevicesMax))
    return fail(ErrorKind::invalid, "a container can have at most 256 devices");
  std::vector<std::string> names = ids;
  if (count < 0) names = {"all"};
  for (int64_t index = 0; index < count; ++index) names.push_back(std::to_string(index));
  for (std::string& name : names) {
    if (driver != "cdi") name = (driver.empty() ? "nvidia" : driver) + ".com/gpu=" + name;
    if (!is_cdi_name(name))
      return fail(ErrorKind::invalid, "'" + name + "' isn't a CDI name such as nvidia.com/gpu=0");
  }
  return names;
}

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
    container.devices.push_back(parse_device(rest.substr(0, comma)));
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
    if (is_cdi_name(device.source)) continue;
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
