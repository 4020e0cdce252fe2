// Finds the settings that only the role `admin` may use. Where practical, the checks use
// allowlists, so that a newly added setting is refused by default.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/roles.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/features.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/log_drivers.hpp"
#include "core/rules/metadata.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/redaction.hpp"
#include "core/rules/scopes.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/ties.hpp"
#include "core/rules/validate.hpp"

namespace skep::model {
namespace {

constexpr size_t kUserNameMax = 64;  // the limit of a certificate's common name
// The skep labels that a user with the role `deploy` may set. skep.api is harmless because it only
// affects bind mounts, which that role can use only for the time zone.
constexpr std::array kHarmlessLabels = {kProgressDeadlineLabel,
                                        kDrainTimeLabel,
                                        kRollbackWithinLabel,
                                        kNodeLossGraceLabel,
                                        kApiLabel,
                                        kAllowLabel,
                                        kAddressLabel,
                                        kVolumesLabel,
                                        kGroupLabel,
                                        kScheduleLabel,
                                        kVolumeOverlapLabel,
                                        kAnonymousVolumesLabel,
                                        kStoppedLabel,
                                        kAttendedLabel,
                                        std::string_view(kStartupLabel),
                                        std::string_view(kWrittenForLabel),
                                        std::string_view(kDependsOnLabel)};

// The ports of the node's own servers. Publishing one counts as access to the host: a service could
// take over the port while its server is stopped, or before the node is promoted to manager.
constexpr std::pair<Port, std::string_view> kPortsOfTheNode[] = {
    {{22}, "the published port 22 (ssh)"},
    {{53}, "the published port 53 (DNS)"},
    {{53, PortProtocol::udp}, "the published port 53 (DNS)"},
    {{2376}, "the published port 2376 (the API)"},
    {{kManagerPortDefault}, "the published port 2377 (the managers)"},
    {{kManagerPortDefault, PortProtocol::udp}, "the published port 2377 (the witnesses)"},
    {{4789, PortProtocol::udp}, "the published port 4789 (the tunnels)"},
    {{4790, PortProtocol::udp}, "the published port 4790 (the tunnels)"},
    {{kEncryptionPort, PortProtocol::udp}, "the published port 7946 (the tunnels)"},
};

// Sysctls with these prefixes affect only the container's own namespaces. "net.netfilter." is left
// out on purpose: on some kernels, a part of it affects the whole node.
constexpr std::array kHarmlessSysctlPrefixes = {"net.core.",  "net.ipv4.",  "net.ipv6.",
                                                "net.unix.",  "fs.mqueue.", "kernel.msg",
                                                "kernel.sem", "kernel.shm", "kernel.domainname"};

// Whether the mount only lets a container read the node's time zone.
bool is_time_zone_bind(const Mount& mount) {
  const BindOptions options = mount.bind.value_or(BindOptions());
  return mount.read_only && options.propagation.find("shared") == std::string::npos &&
         is_among(mount.source, "/etc/localtime /etc/timezone /usr/share/zoneinfo");
}

std::string_view access_of_ports(const std::vector<PortConfig>& ports) {
  for (const PortConfig& port : ports) {
    const std::string_view access = host_access(port.on_node(), port.published);
    if (!access.empty()) return access;
  }
  return "";
}

std::string_view access_of_kernel_settings(const ContainerSpec& container) {
  for (const auto& sysctl : container.sysctls) {
    const auto allows = [&](const char* prefix) { return sysctl.first.starts_with(prefix); };
    if (std::ranges::none_of(kHarmlessSysctlPrefixes, allows))
      return "a sysctl that may be the node's";
  }
  // The ulimits rtprio and nice grant what CAP_SYS_NICE does. They may also be spelt "RLIMIT_...".
  for (Ulimit limit : container.ulimits) {
    limit.name = lower_case(limit.name);
    if (limit.hard != 0 && (limit.name.ends_with("rtprio") || limit.name.ends_with("nice")))
      return "the ulimit rtprio or nice";
  }
  return "";
}

}  // namespace

void hide_from(Role role, ContainerSpec& container) {
  if (role != Role::read) return;
  Redactor(container).apply(container);
  container.env.clear();
  for (Mount& mount : container.mounts) {
    if (mount.volume && mount.volume->driver) mount.volume->driver->options.clear();
  }
}

// Assume that any volume option, not only `device`, can give access to the host's files: each
// volume driver has its own way to name a path on the host.
std::string_view host_access(const std::map<std::string, std::string>& volume_options) {
  return volume_options.empty() ? "" : "an option of a volume's driver";
}

std::string_view host_access(Port first, uint16_t last) {
  for (const auto& [port, what] : kPortsOfTheNode) {
    if (port.protocol == first.protocol && first.number <= port.number && port.number <= last)
      return what;
  }
  return "";
}

std::string_view host_access(const ContainerSpec& container) {
  for (const Mount& mount : container.mounts) {
    if (!mount.is_volume() && mount.type != MountType::tmpfs && !is_time_zone_bind(mount))
      return "a bind";
    if (!mount.volume || !mount.volume->driver) continue;
    const std::string_view option = host_access(mount.volume->driver->options);
    if (!option.empty()) return option;
  }
  if (container.privileged) return "the privileged mode";
  if (container.host_pid) return "the host's PID namespace";
  if (container.router) return "the label skep.router";
  if (asks_for_metadata(container)) return "a cloud's metadata service";
  if (!container.devices.empty()) return "a device";
  if (!container.capability_add.empty()) return "an added capability";
  if (container.oom_score_adj < 0) return "a negative OomScoreAdj";
  if (const auto access = access_of_kernel_settings(container); !access.empty()) return access;
  Privileges rest = container.privileges;
  rest.no_new_privileges = false;
  if (rest.seccomp == SeccompMode::builtin) rest.seccomp = SeccompMode::unset;
  if (rest.apparmor == AppArmorMode::builtin) rest.apparmor = AppArmorMode::unset;
  return rest == Privileges() ? "" : "a change to seccomp, AppArmor or SELinux";
}

std::string_view host_access(const TaskSpec& task) {
  if (joins(task, kHostNetwork)) return "the host network";
  if (has_fixed_address(task)) return "a fixed address";
  if (is_chosen(task.log_driver)) {
    // A log server counts as host access: the user could make the node write the container's
    // output, as root, to any socket or address.
    const Result<LogSettings> logs = log_settings(log_driver_of(task));
    if (!logs || logs->server) return "a log driver that sends to a server";
  }
  if (const auto access = access_of_ports(task.host_ports); !access.empty()) return access;
  return host_access(task.container);
}

std::string_view host_access(const ServiceSpec& service) {
  if (const std::string_view access = host_access(service.task); !access.empty()) return access;
  // The other service is found by its name whenever a task starts, so it may have become a router
  // by then, even if it is harmless now.
  if (service.labels.contains(std::string(kNetworkOfLabel))) return "another service's network";
  for (const auto& label : service.labels) {
    const std::string_view key = label.first;
    if (!key.starts_with("skep.") || std::ranges::count(kHarmlessLabels, key) > 0) continue;
    const FeatureLabel* of_feature = find_feature_label(key);
    if (!of_feature || of_feature->needs > Role::deploy) return "this skep label";
  }
  return service.endpoint ? access_of_ports(service.endpoint->ports) : "";
}

Status may_change(const Principal& principal, const ServiceSpec& present) {
  SKEP_TRY(may_manage(principal, present.name));
  const std::string_view access = host_access(present);
  if (access.empty()) return {};
  return may_use_host(principal, "changing a service with " + std::string(access));
}

Status may_use_host(const Principal& principal, std::string_view what) {
  if (!principal.scope) return admin_only(principal, what);
  if (what.empty() || is_granted(*principal.scope, kHostGrant)) return {};
  return lacks_grants(principal, what, {std::string(kHostGrant)});
}

Status admin_only(const Principal& principal, std::string_view what) {
  if (what.empty() || principal.role == Role::admin) return {};
  return fail(ErrorKind::denied, std::string(what) + " needs the role admin, but " +
                                     principal.name + " has the role " +
                                     std::string(role_name(principal.role)));
}

Status validate_user_name(std::string_view name) {
  if (!name.empty() && name.size() <= kUserNameMax && is_alphanumeric(name.substr(0, 1), "_") &&
      is_alphanumeric(name, "_.-"))
    return {};
  return fail(ErrorKind::invalid,
              "a user's name has 1 to 64 letters, digits, '_', '.' or '-', and doesn't begin with "
              "'.' or '-'");
}

}  // namespace skep::model
