// The task template and its parts: container, resources, restart policy, placement.
//
// Empty fields are omitted when printing, because clients send back what they read and it must
// compare equal.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

#include "core/model/base64.hpp"

namespace skep::docker_json {

template <>
struct Words<model::RestartCondition> {
  static constexpr std::pair<model::RestartCondition, std::string_view> kWords[] = {
      {model::RestartCondition::none, "none"},
      {model::RestartCondition::on_failure, "on-failure"},
      {model::RestartCondition::any, "any"},
  };
};

template <>
struct Words<model::SeccompMode> {
  static constexpr std::pair<model::SeccompMode, std::string_view> kWords[] = {
      {model::SeccompMode::builtin, "default"},
      {model::SeccompMode::unconfined, "unconfined"},
      {model::SeccompMode::custom, "custom"},
  };
};

template <>
struct Words<model::AppArmorMode> {
  static constexpr std::pair<model::AppArmorMode, std::string_view> kWords[] = {
      {model::AppArmorMode::builtin, "default"},
      {model::AppArmorMode::disabled, "disabled"},
  };
};

std::span<const Field<model::Ulimit>> Table<model::Ulimit>::fields() {
  using T = model::Ulimit;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name"),
      field<T, &T::soft>("Soft"),
      field<T, &T::hard>("Hard"),
  };
  return rows;
}

template <>
struct Table<model::DnsConfig> {
  static std::span<const Field<model::DnsConfig>> fields() {
    using T = model::DnsConfig;
    static const Field<T> rows[] = {
        field<T, &T::nameservers>("Nameservers", Show::if_not_empty),
        field<T, &T::search>("Search", Show::if_not_empty),
        field<T, &T::options>("Options", Show::if_not_empty),
    };
    return rows;
  }
};

std::span<const Field<model::HealthCheck>> Table<model::HealthCheck>::fields() {
  using T = model::HealthCheck;
  static const Field<T> rows[] = {
      field<T, &T::test>("Test", Show::if_not_empty),
      field<T, &T::interval>("Interval", Show::if_not_empty),
      field<T, &T::timeout>("Timeout", Show::if_not_empty),
      field<T, &T::start_period>("StartPeriod", Show::if_not_empty),
      field<T, &T::start_interval>("StartInterval", Show::if_not_empty),
      field<T, &T::retries>("Retries", Show::if_not_empty),
  };
  return rows;
}

namespace {

template <auto Value>
std::span<const Field<model::GenericResource>> generic_resource_rows() {
  using T = model::GenericResource;
  static const Field<T> rows[] = {field<T, &T::kind>("Kind"), field<T, Value>("Value")};
  return rows;
}

}  // namespace

Status Codec<model::GenericResource>::parse(const Json& json, model::GenericResource& out,
                                            const Path& path) {
  using T = model::GenericResource;
  const Json* counted = find_member(json, "DiscreteResourceSpec");
  const Json* named = find_member(json, "NamedResourceSpec");
  if (!counted == !named)
    return wrong_value(path, "expected either DiscreteResourceSpec or NamedResourceSpec");
  const Path inner{&path, named ? "NamedResourceSpec" : "DiscreteResourceSpec"};
  if (counted) return parse_fields<T>(*counted, out, inner, generic_resource_rows<&T::count>());
  out.count = 1;
  return parse_fields<T>(*named, out, inner, generic_resource_rows<&T::name>());
}

void Codec<model::GenericResource>::print(const model::GenericResource& value, Writer& out) {
  using T = model::GenericResource;
  const bool named = !value.name.empty();
  const auto rows = named ? generic_resource_rows<&T::name>() : generic_resource_rows<&T::count>();
  out.object([&] {
    out.member(named ? "NamedResourceSpec" : "DiscreteResourceSpec",
               [&] { print_fields<T>(value, rows, out); });
  });
}

template <>
struct Table<model::Resources> {
  static std::span<const Field<model::Resources>> fields() {
    using T = model::Resources;
    static const Field<T> rows[] = {
        field<T, &T::nano_cpus>("NanoCPUs", Show::if_not_empty),
        field<T, &T::memory_bytes>("MemoryBytes", Show::if_not_empty),
        field<T, &T::pids>("Pids", Show::if_not_empty),
        field<T, &T::generic>("GenericResources", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<model::RestartPolicy> {
  static std::span<const Field<model::RestartPolicy>> fields() {
    using T = model::RestartPolicy;
    static const Field<T> rows[] = {
        field<T, &T::condition>("Condition"),
        field<T, &T::delay>("Delay", Show::if_not_null),
        field<T, &T::max_attempts>("MaxAttempts"),
        field<T, &T::window>("Window", Show::if_not_empty),
    };
    return rows;
  }
};

namespace {

// Preferences: [{"Spread": {"SpreadDescriptor": "node.labels.zone"}}].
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
    out.object([&] { out.object("Spread", [&] { out.member("SpreadDescriptor", key); }); });
  });
}

std::span<const Field<model::TaskSpec>> task_resource_rows() {
  using T = model::TaskSpec;
  // clang-format off
  static const Field<T> rows[] = {
      field<T, &T::limits>("Limits", Show::if_not_null),
      field<T, &T::reservations>("Reservations", Show::if_not_null),
      field<T, [](auto& t) -> auto& { return t.container.swap_bytes; }>(
          "SwapBytes", Show::if_not_null),
      field<T, [](auto& t) -> auto& { return t.container.swappiness; }>(
          "MemorySwappiness", Show::if_not_null),
  };
  return rows;
}
// clang-format on

// The rules are checked on the node, by the runtime.
Status parse_seccomp_profile(const Json& json, model::Privileges& privileges, const Path& path) {
  std::string text;
  SKEP_TRY(Codec<std::string>::parse(json, text, path));
  if (text.empty()) return {};
  const std::optional<std::string> bytes = model::from_base64(text);
  if (!bytes) return wrong_value(path, "not base64");
  const Result<Json> profile = parse_document(*bytes);
  if (!profile || !profile->contains("defaultAction")) {
    return wrong_value(path, "expected a JSON object with a defaultAction");
  }
  privileges.seccomp_profile = *bytes;
  return {};
}

// An empty check counts as absent. Some clients always send one, and it must not replace tasks.
Status parse_health_check(const Json& json, model::ContainerSpec& spec, const Path& path) {
  SKEP_TRY(Codec<std::optional<model::HealthCheck>>::parse(json, spec.health_check, path));
  if (spec.health_check == model::HealthCheck{}) spec.health_check.reset();
  return {};
}

std::span<const Field<model::Privileges>> seccomp_rows() {
  using T = model::Privileges;
  static const Field<T> rows[] = {
      field<T, &T::seccomp>("Mode", Show::if_not_empty),
      {"Profile", Show::if_not_empty, &parse_seccomp_profile,
       [](const T& privileges, Writer& out) {
         out.string(model::to_base64(privileges.seccomp_profile));
       }},
  };
  return rows;
}

std::span<const Field<model::Privileges>> apparmor_rows() {
  using T = model::Privileges;
  static const Field<T> rows[] = {field<T, &T::apparmor>("Mode", Show::if_not_empty)};
  return rows;
}

}  // namespace

template <>
struct Table<model::SelinuxContext> {
  static std::span<const Field<model::SelinuxContext>> fields() {
    using T = model::SelinuxContext;
    static const Field<T> rows[] = {
        field<T, &T::disable>("Disable", Show::if_not_empty),
        field<T, &T::user>("User", Show::if_not_empty),
        field<T, &T::role>("Role", Show::if_not_empty),
        field<T, &T::type>("Type", Show::if_not_empty),
        field<T, &T::level>("Level", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<model::Privileges> {
  static std::span<const Field<model::Privileges>> fields() {
    using T = model::Privileges;
    static const Field<T> rows[] = {
        field<T, &T::selinux>("SELinuxContext", Show::if_not_empty),
        group<T, &seccomp_rows>("Seccomp", Show::if_not_empty),
        group<T, &apparmor_rows>("AppArmor", Show::if_not_empty),
        field<T, &T::no_new_privileges>("NoNewPrivileges", Show::if_not_empty),
    };
    return rows;
  }
};

template <>
struct Table<model::Placement> {
  static std::span<const Field<model::Placement>> fields() {
    using T = model::Placement;
    static const Field<T> rows[] = {
        field<T, &T::constraints>("Constraints", Show::if_not_empty),
        {"Preferences", Show::if_not_empty, &parse_preferences, &print_preferences},
        field<T, &T::max_replicas_per_node>("MaxReplicas", Show::if_not_empty),
        field<T, &T::platforms>("Platforms", Show::if_not_empty),
    };
    return rows;
  }
};

std::span<const Field<model::LogDriver>> Table<model::LogDriver>::fields() {
  using T = model::LogDriver;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name", Show::if_not_empty),
      field<T, &T::options>("Options", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<model::ContainerSpec>> Table<model::ContainerSpec>::fields() {
  using T = model::ContainerSpec;
  constexpr Show kSet = Show::if_not_empty;
  static const Field<T> rows[] = {
      field<T, &T::image>("Image"),
      field<T, &T::labels>("Labels", kSet),
      field<T, &T::command>("Command", kSet),
      field<T, &T::args>("Args", kSet),
      field<T, &T::hostname>("Hostname", kSet),
      field<T, &T::env>("Env", kSet),
      field<T, &T::working_dir>("Dir", kSet),
      field<T, &T::user>("User", kSet),
      field<T, &T::groups>("Groups", kSet),
      field<T, &T::privileges>("Privileges", kSet),
      field<T, &T::init>("Init", Show::if_not_null),
      field<T, &T::stop_signal>("StopSignal", kSet),
      field<T, &T::tty>("TTY", kSet),
      field<T, &T::stdin_open>("OpenStdin", kSet),
      field<T, &T::read_only>("ReadOnly", kSet),
      field<T, &T::stop_grace_period>("StopGracePeriod", Show::if_not_null),
      {"Healthcheck", kSet, &parse_health_check,
       [](const T& spec, Writer& out) { out.print(spec.health_check); }},
      field<T, &T::hosts>("Hosts", kSet),
      field<T, &T::dns>("DNSConfig", Show::if_not_null),
      field<T, &T::isolation>("Isolation", kSet),
      field<T, &T::sysctls>("Sysctls", kSet),
      field<T, &T::capability_add>("CapabilityAdd", kSet),
      field<T, &T::capability_drop>("CapabilityDrop", kSet),
      field<T, &T::ulimits>("Ulimits", kSet),
      field<T, &T::mounts>("Mounts", kSet),
      references_row<model::Secret>(),
      references_row<model::Config>(),
      field<T, &T::oom_score_adj>("OomScoreAdj", kSet),
  };
  return rows;
}

std::span<const Field<model::TaskSpec>> Table<model::TaskSpec>::fields() {
  using T = model::TaskSpec;
  static const Field<T> rows[] = {
      field<T, &T::container>("ContainerSpec"),
      group<T, &task_resource_rows>("Resources", Show::if_not_empty),
      field<T, &T::restart>("RestartPolicy", Show::if_not_null),
      field<T, &T::placement>("Placement", Show::if_not_null),
      field<T, &T::networks>("Networks", Show::if_not_empty),
      field<T, &T::log_driver>("LogDriver", Show::if_not_null),
      field<T, &T::force_update>("ForceUpdate"),
      field<T, &T::runtime>("Runtime", Show::if_not_empty),
  };
  return rows;
}

}  // namespace skep::docker_json
