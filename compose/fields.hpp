// Tables of the Compose keys that map directly to one field of the Docker API's JSON.
//
// Deploying a Compose file maps keys to fields; exporting a stack maps fields back to keys.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>

#include "compose/tree.hpp"

namespace skep::compose {

struct Field {
  enum Unit : uint8_t { same, nanoseconds, nano_cpus };

  const char* key;      // "deploy.endpoint_mode"
  const char* pointer;  // "/EndpointSpec/Mode"
  Unit unit = same;
};

// Translates the Compose keys in `from` to API fields in `to`, using the table `fields`. If two
// keys map to the same API field, the key listed first in the table wins.
void write_fields(std::span<const Field> fields, const Node& from, Json& to);
// Translates the API fields in `from` to Compose keys in `to`, using the table `fields`. Empty
// values are left out, but 0 and false are kept.
void read_fields(std::span<const Field> fields, const Json& from, Json& to);

inline constexpr Field kContainerFields[] = {
    {"entrypoint", "/Command"},
    {"command", "/Args"},
    {"working_dir", "/Dir"},
    {"user", "/User"},
    {"group_add", "/Groups"},
    {"hostname", "/Hostname"},
    {"init", "/Init"},
    {"tty", "/TTY"},
    {"stdin_open", "/OpenStdin"},
    {"read_only", "/ReadOnly"},
    {"stop_signal", "/StopSignal"},
    {"stop_grace_period", "/StopGracePeriod", Field::nanoseconds},
    {"cap_add", "/CapabilityAdd"},
    {"cap_drop", "/CapabilityDrop"},
    {"sysctls", "/Sysctls"},
    {"oom_score_adj", "/OomScoreAdj"},
    {"isolation", "/Isolation"},
    {"dns", "/DNSConfig/Nameservers"},
    {"dns_search", "/DNSConfig/Search"},
    {"dns_opt", "/DNSConfig/Options"},
    {"healthcheck.test", "/Healthcheck/Test"},
    {"healthcheck.interval", "/Healthcheck/Interval", Field::nanoseconds},
    {"healthcheck.timeout", "/Healthcheck/Timeout", Field::nanoseconds},
    {"healthcheck.start_period", "/Healthcheck/StartPeriod", Field::nanoseconds},
    {"healthcheck.start_interval", "/Healthcheck/StartInterval", Field::nanoseconds},
    {"healthcheck.retries", "/Healthcheck/Retries"},
};

inline constexpr Field kTaskFields[] = {
    {"logging.driver", "/LogDriver/Name"},
    {"logging.options", "/LogDriver/Options"},
    {"deploy.resources.limits.cpus", "/Resources/Limits/NanoCPUs", Field::nano_cpus},
    {"cpus", "/Resources/Limits/NanoCPUs"},
    {"deploy.resources.limits.memory", "/Resources/Limits/MemoryBytes"},
    {"mem_limit", "/Resources/Limits/MemoryBytes"},
    {"deploy.resources.limits.pids", "/Resources/Limits/Pids"},
    {"pids_limit", "/Resources/Limits/Pids"},
    {"deploy.resources.reservations.cpus", "/Resources/Reservations/NanoCPUs", Field::nano_cpus},
    {"deploy.resources.reservations.memory", "/Resources/Reservations/MemoryBytes"},
    {"mem_reservation", "/Resources/Reservations/MemoryBytes"},
    {"mem_swappiness", "/Resources/MemorySwappiness"},
    {"deploy.restart_policy.condition", "/RestartPolicy/Condition"},
    {"deploy.restart_policy.delay", "/RestartPolicy/Delay", Field::nanoseconds},
    {"deploy.restart_policy.max_attempts", "/RestartPolicy/MaxAttempts"},
    {"deploy.restart_policy.window", "/RestartPolicy/Window", Field::nanoseconds},
    {"deploy.placement.constraints", "/Placement/Constraints"},
    {"deploy.placement.max_replicas_per_node", "/Placement/MaxReplicas"},
};

inline constexpr Field kPreferenceFields[] = {{"spread", "/Spread/SpreadDescriptor"}};
inline constexpr Field kGenericFields[] = {
    {"discrete_resource_spec.kind", "/DiscreteResourceSpec/Kind"},
    {"discrete_resource_spec.value", "/DiscreteResourceSpec/Value"},
};
// The Compose keys that hold a list. In each pair, the Field maps the list itself to an API field,
// and the table maps the keys inside each list entry.
inline constexpr std::pair<Field, std::span<const Field>> kTaskLists[] = {
    {{"deploy.placement.preferences", "/Placement/Preferences"}, kPreferenceFields},
    {{"deploy.resources.reservations.generic_resources",
      "/Resources/Reservations/GenericResources"},
     kGenericFields},
};

inline constexpr std::pair<const char*, const char*> kUpdateKeys[] = {
    {"update_config", "UpdateConfig"}, {"rollback_config", "RollbackConfig"}};
inline constexpr Field kUpdateFields[] = {
    {"parallelism", "/Parallelism"},           {"delay", "/Delay", Field::nanoseconds},
    {"failure_action", "/FailureAction"},      {"monitor", "/Monitor", Field::nanoseconds},
    {"max_failure_ratio", "/MaxFailureRatio"}, {"order", "/Order"},
};

inline constexpr std::pair<const char*, const char*> kModes[] = {
    {"replicated", "Replicated"},
    {"global", "Global"},
    {"replicated-job", "ReplicatedJob"},
    {"global-job", "GlobalJob"}};
// The conditions of depends_on, each with its name in the label skep.depends-on.
inline constexpr std::pair<const char*, const char*> kConditions[] = {
    {"service_started", "started"},
    {"service_healthy", "healthy"},
    {"service_completed_successfully", "completed"}};

// The parts of an SELinux label, as in the security option "label=type:NAME", and their fields in the API.
inline constexpr std::pair<const char*, const char*> kSelinuxParts[] = {
    {"user", "User"}, {"role", "Role"}, {"type", "Type"}, {"level", "Level"}};

inline constexpr Field kUlimitFields[] = {{"soft", "/Soft"}, {"hard", "/Hard"}};

inline constexpr Field kPortFields[] = {
    {"name", "/Name"},         {"target", "/TargetPort"}, {"published", "/PublishedPort"},
    {"protocol", "/Protocol"}, {"mode", "/PublishMode"},
};

inline constexpr Field kMountFields[] = {
    {"type", "/Type"},
    {"source", "/Source"},
    {"target", "/Target"},
    {"read_only", "/ReadOnly"},
    {"consistency", "/Consistency"},
    {"bind.propagation", "/BindOptions/Propagation"},
    {"bind.create_host_path", "/BindOptions/CreateMountpoint"},
    {"volume.nocopy", "/VolumeOptions/NoCopy"},
    {"volume.subpath", "/VolumeOptions/Subpath"},
    {"tmpfs.size", "/TmpfsOptions/SizeBytes"},
    {"tmpfs.mode", "/TmpfsOptions/Mode"},
};
// Maps each value of the Compose key bind.recursive to the flag it sets in the API's BindOptions.
inline constexpr std::pair<const char*, const char*> kRecursions[] = {
    {"disabled", "NonRecursive"},
    {"writable", "ReadOnlyNonRecursive"},
    {"readonly", "ReadOnlyForceRecursive"}};

inline constexpr Field kVolumeFields[] = {{"labels", "/Labels"},
                                          {"driver", "/DriverConfig/Name"},
                                          {"driver_opts", "/DriverConfig/Options"}};

// Maps the Compose sections to the prefix of their API fields, as in "Configs" and "ConfigName".
inline constexpr std::pair<const char*, const char*> kFileSections[] = {{"configs", "Config"},
                                                                        {"secrets", "Secret"}};
inline constexpr Field kFileFields[] = {
    {"name", "/Name"}, {"labels", "/Labels"}, {"template_driver", "/Templating/Name"}};
inline constexpr Field kReferenceFields[] = {
    {"target", "/File/Name"}, {"uid", "/File/UID"}, {"gid", "/File/GID"}, {"mode", "/File/Mode"}};

inline constexpr Field kNetworkFields[] = {
    {"labels", "/Labels"}, {"internal", "/Internal"}, {"attachable", "/Attachable"}};
inline constexpr Field kSubnetFields[] = {{"subnet", "/Subnet"},
                                          {"ip_range", "/IPRange"},
                                          {"gateway", "/Gateway"},
                                          {"aux_addresses", "/AuxiliaryAddresses"}};
inline constexpr Field kAttachmentFields[] = {{"aliases", "/Aliases"},
                                              {"driver_opts", "/DriverOpts"}};

}  // namespace skep::compose
