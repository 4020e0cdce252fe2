// Service labels for devices, `privileged` and the host's PID namespace, which Docker's service API
// lacks. A node must *grant* each of them in its setting `services_may_use`.
//
// A node reports its grants in its plugin list, so that the scheduler can pick a suitable node. The
// node checks each task again. Standalone containers need no grant. Pure; any thread.
//
// The rules: docs/reference/containers.md#services
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// Service label: Devices of the node that the tasks get, each as `PATH[:TARGET[:PERMISSIONS]]`, or
// as a CDI name such as `nvidia.com/gpu=all`. The service runs only on nodes whose `services_may_use`
// has "devices", and that offer those CDI devices.
// Example: skep.device=/dev/fuse,/dev/sda:/dev/xvda:r
inline constexpr std::string_view kDeviceLabel = "skep.device";
// Service label: With the value `true`, the tasks are privileged, as with `docker run
// --privileged`. The service runs only on nodes whose `services_may_use` has "privileged".
// Example: skep.privileged=true
inline constexpr std::string_view kPrivilegedLabel = "skep.privileged";
// Service label: With the value `host`, the tasks see all processes of their node. The service runs
// only on nodes whose `services_may_use` has "host-pid".
// Example: skep.pid=host
inline constexpr std::string_view kPidLabel = "skep.pid";
// Service label: With the value `true`, the tasks may send packets from any address on their
// overlays and user-defined bridges, as a router or a VPN must. It needs the role `admin`, and
// works on a standalone container too.
// Example: skep.router=true
inline constexpr std::string_view kRouterLabel = "skep.router";

inline constexpr std::array<std::string_view, 3> kHostGrants = {"devices", "privileged",
                                                                "host-pid"};
inline constexpr const char* kGrantPluginType = "Grant";    // of an EnginePlugin
inline constexpr const char* kDevicePluginType = "Device";  // likewise; its name is a CDI name

// Whether `source`, of a Device, has the form VENDOR/CLASS=NAME of the Container Device Interface.
// Such a Device has neither a target nor permissions: the node's CDI files say what it brings.
bool is_cdi_name(std::string_view source);
// Parses a device as `docker run --device` does. validate_devices() checks the result.
Device parse_device(std::string_view text);
// The CDI names for a request as in Docker's DeviceRequests and Compose's reservations: the devices
// `ids` of `driver`, or else its first `count`, or all if that is negative. The driver is "nvidia",
// which is the default, "amd", or "cdi" for ids that are CDI names. Errors: invalid.
Result<std::vector<std::string>> cdi_names(const std::string& driver, int64_t count,
                                           const std::vector<std::string>& ids);

// Sets the container's devices, `privileged`, `host_pid` and `router` from a service's labels.
// Errors: invalid.
Status apply_host_labels(const Labels& service_labels, ContainerSpec& container);
// Sets only `container.router`, from the label skep.router. Errors: invalid.
Status apply_router_label(const Labels& labels, ContainerSpec& container);

// Returns the kinds of host access that this container needs (devices, privileged mode, the host's
// PID namespace), by their names in kHostGrants.
std::vector<std::string> grants_needed(const ContainerSpec& container);

// Validates a container's device mappings. Errors: invalid; the message starts with `field`.
Status validate_devices(std::string_view field, const std::vector<Device>& devices);

}  // namespace skep::model
