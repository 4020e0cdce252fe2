// Parses and prints a service's TaskTemplate and its parts: container, resources, restart policy
// and placement.
//
// Empty fields are omitted when printing. Clients send back the template that they have read, and
// it must then compare equal to the stored template.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

SKEP_NAMES(model::RestartCondition, Case::exact, {E::none, "none"}, {E::on_failure, "on-failure"},
           {E::any, "any"});
SKEP_NAMES(model::SeccompMode, Case::exact, {E::builtin, "default"}, {E::unconfined, "unconfined"},
           {E::custom, "custom"});
SKEP_NAMES(model::AppArmorMode, Case::exact, {E::builtin, "default"}, {E::disabled, "disabled"});

SKEP_TABLE(model::Ulimit) = {
    {"Name", SKEP_AT(name)},
    {"Soft", SKEP_AT(soft)},
    {"Hard", SKEP_AT(hard)},
};

SKEP_TABLE(model::DnsConfig) = {
    {"Nameservers", SKEP_AT(nameservers), Show::if_not_empty},
    {"Search", SKEP_AT(search), Show::if_not_empty},
    {"Options", SKEP_AT(options), Show::if_not_empty},
};

SKEP_TABLE(model::HealthCheck) = {
    {"Test", SKEP_AT(test), Show::if_not_empty},
    {"Interval", SKEP_AT(interval), Show::if_not_empty},
    {"Timeout", SKEP_AT(timeout), Show::if_not_empty},
    {"StartPeriod", SKEP_AT(start_period), Show::if_not_empty},
    {"StartInterval", SKEP_AT(start_interval), Show::if_not_empty},
    {"Retries", SKEP_AT(retries), Show::if_not_empty},
};

const Rows<model::GenericResource> kCountedRows = {{"Kind", SKEP_AT(kind)},
                                                   {"Value", SKEP_AT(count)}};
const Rows<model::GenericResource> kNamedRows = {{"Kind", SKEP_AT(kind)}, {"Value", SKEP_AT(name)}};

Status Codec<model::GenericResource>::parse(const Json& json, model::GenericResource& out,
                                            const Path& path) {
  const Json* counted = find_field(json, "DiscreteResourceSpec");
  const Json* named = find_field(json, "NamedResourceSpec");
  if (!counted == !named)
    return wrong_value(path, "expected either DiscreteResourceSpec or NamedResourceSpec");
  const Path inner{&path, named ? "NamedResourceSpec" : "DiscreteResourceSpec"};
  if (counted) return parse_fields(*counted, out, inner, kCountedRows);
  out.count = 1;
  return parse_fields(*named, out, inner, kNamedRows);
}

void Codec<model::GenericResource>::print(const model::GenericResource& value, Writer& out) {
  const bool named = !value.name.empty();
  const auto rows = named ? kNamedRows : kCountedRows;
  out.object([&] {
    out.field(named ? "NamedResourceSpec" : "DiscreteResourceSpec",
              [&] { print_fields(value, rows, out); });
  });
}

SKEP_TABLE(model::Resources) = {
    {"NanoCPUs", SKEP_AT(nano_cpus), Show::if_not_empty},
    {"MemoryBytes", SKEP_AT(memory_bytes), Show::if_not_empty},
    {"Pids", SKEP_AT(pids), Show::if_not_empty},
    {"GenericResources", SKEP_AT(generic), Show::if_not_empty},
};

SKEP_TABLE(model::RestartPolicy) = {
    {"Condition", SKEP_AT(condition)},
    {"Delay", SKEP_AT(delay), Show::if_not_null},
    {"MaxAttempts", SKEP_AT(max_attempts)},
    {"Window", SKEP_AT(window), Show::if_not_empty},
};

namespace {

// Parses placement preferences, such as [{"Spread": {"SpreadDescriptor": "node.labels.zone"}}].
Status parse_preferences(const Json& json, model::Placement& placement, const Path& path) {
  if (!json.is_array()) return wrong_type(path, "a list", json);
  placement.spread_over.clear();
  for (const Json& preference : json) {
    const Json* over = find_path(preference, "Spread.SpreadDescriptor");
    if (!over || !over->is_string()) {
      return wrong_value(path, "expected {\"Spread\": {\"SpreadDescriptor\": KEY}}");
    }
    placement.spread_over.push_back(over->get<std::string>());
  }
  return {};
}

void print_preferences(const model::Placement& placement, Writer& out) {
  out.list(placement.spread_over, [&](const std::string& key) {
    out.object([&] { out.object("Spread", [&] { out.field("SpreadDescriptor", key); }); });
  });
}

const Rows<model::TaskSpec> kTaskResourceRows = {
    {"Limits", SKEP_AT(limits), Show::if_not_null},
    {"Reservations", SKEP_AT(reservations), Show::if_not_null},
    {"SwapBytes", SKEP_AT(container.swap_bytes), Show::if_not_null},
    {"MemorySwappiness", SKEP_AT(container.swappiness), Show::if_not_null},
};

// Checks only that the profile is JSON with a defaultAction. The node's runtime checks its rules.
struct SeccompProfile : Base64 {
  static Status parse(const Json& json, std::string& out, const Path& path) {
    SKEP_TRY(Base64::parse(json, out, path));
    if (is_empty_value(json)) return {};
    const Result<Json> profile = parse_document(out);
    if (profile && profile->contains("defaultAction")) return {};
    return wrong_value(path, "expected a JSON object with a defaultAction");
  }
};

// An empty health check counts as absent. Some clients always send one, and that must not count as
// a change that replaces the tasks.
struct CheckIfSet : ByType {
  static Status parse(const Json& json, std::optional<model::HealthCheck>& out, const Path& path) {
    SKEP_TRY(ByType::parse(json, out, path));
    if (out == model::HealthCheck{}) out.reset();
    return {};
  }
};

const Rows<model::Privileges> kSeccompRows = {
    {"Mode", SKEP_AT(seccomp), Show::if_not_empty},
    {"Profile", SKEP_AS(SeccompProfile, seccomp_profile), Show::if_not_empty},
};

const Rows<model::Privileges> kApparmorRows = {{"Mode", SKEP_AT(apparmor), Show::if_not_empty}};

}  // namespace

SKEP_TABLE(model::SelinuxContext) = {
    {"Disable", SKEP_AT(disable), Show::if_not_empty}, {"User", SKEP_AT(user), Show::if_not_empty},
    {"Role", SKEP_AT(role), Show::if_not_empty},       {"Type", SKEP_AT(type), Show::if_not_empty},
    {"Level", SKEP_AT(level), Show::if_not_empty},
};

SKEP_TABLE(model::Privileges) = {
    {"SELinuxContext", SKEP_AT(selinux), Show::if_not_empty},
    {"Seccomp", &kSeccompRows, Show::if_not_empty},
    {"AppArmor", &kApparmorRows, Show::if_not_empty},
    {"NoNewPrivileges", SKEP_AT(no_new_privileges), Show::if_not_empty},
};

SKEP_TABLE(model::Placement) = {
    {"Constraints", SKEP_AT(constraints), Show::if_not_empty},
    {"Preferences", &parse_preferences, &print_preferences, Show::if_not_empty},
    {"MaxReplicas", SKEP_AT(max_replicas_per_node), Show::if_not_empty},
    {"Platforms", SKEP_AT(platforms), Show::if_not_empty},
};

SKEP_TABLE(model::LogDriver) = {
    {"Name", SKEP_AT(name), Show::if_not_empty},
    {"Options", SKEP_AT(options), Show::if_not_empty},
};

SKEP_TABLE(model::ContainerSpec) = {
    {"Image", SKEP_AT(image)},
    {"Labels", SKEP_AT(labels), Show::if_not_empty},
    {"Command", SKEP_AT(command), Show::if_not_empty},
    {"Args", SKEP_AT(args), Show::if_not_empty},
    {"Hostname", SKEP_AT(hostname), Show::if_not_empty},
    {"Env", SKEP_AT(env), Show::if_not_empty},
    {"Dir", SKEP_AT(working_dir), Show::if_not_empty},
    {"User", SKEP_AT(user), Show::if_not_empty},
    {"Groups", SKEP_AT(groups), Show::if_not_empty},
    {"Privileges", SKEP_AT(privileges), Show::if_not_empty},
    {"Init", SKEP_AT(init), Show::if_not_null},
    {"StopSignal", SKEP_AT(stop_signal), Show::if_not_empty},
    {"TTY", SKEP_AT(tty), Show::if_not_empty},
    {"OpenStdin", SKEP_AT(stdin_open), Show::if_not_empty},
    {"ReadOnly", SKEP_AT(read_only), Show::if_not_empty},
    {"StopGracePeriod", SKEP_AT(stop_grace_period), Show::if_not_null},
    {"Healthcheck", SKEP_AS(CheckIfSet, health_check), Show::if_not_empty},
    {"Hosts", SKEP_AT(hosts), Show::if_not_empty},
    {"DNSConfig", SKEP_AT(dns), Show::if_not_null},
    {"Isolation", SKEP_AT(isolation), Show::if_not_empty},
    {"Sysctls", SKEP_AT(sysctls), Show::if_not_empty},
    {"CapabilityAdd", SKEP_AT(capability_add), Show::if_not_empty},
    {"CapabilityDrop", SKEP_AT(capability_drop), Show::if_not_empty},
    {"Ulimits", SKEP_AT(ulimits), Show::if_not_empty},
    {"Mounts", SKEP_AT(mounts), Show::if_not_empty},
    references_row<model::Secret>(),
    references_row<model::Config>(),
    {"OomScoreAdj", SKEP_AT(oom_score_adj), Show::if_not_empty},
};

SKEP_TABLE(model::TaskSpec) = {
    {"ContainerSpec", SKEP_AT(container)},
    {"Resources", &kTaskResourceRows, Show::if_not_empty},
    {"RestartPolicy", SKEP_AT(restart), Show::if_not_null},
    {"Placement", SKEP_AT(placement), Show::if_not_null},
    {"Networks", SKEP_AT(networks), Show::if_not_empty},
    {"LogDriver", SKEP_AT(log_driver), Show::if_not_null},
    {"ForceUpdate", SKEP_AT(force_update)},
    {"Runtime", SKEP_AT(runtime), Show::if_not_empty},
};

}  // namespace skep::docker_json
