// Declares the field tables and enum names. Each table is defined in the .cpp file named after its
// object type.
//
// Internal to this folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/files.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/field_table.hpp"

namespace skep::docker_json {

#define SKEP_TABLE(Type)                          \
  template <>                                     \
  struct Table<Type> {                            \
    static std::span<const Field<Type>> fields(); \
  }

SKEP_TABLE(TrustView);
SKEP_TABLE(model::NodeSpec);
SKEP_TABLE(NodeView);
SKEP_TABLE(model::EnginePlugin);
SKEP_TABLE(model::TaskSpec);
SKEP_TABLE(model::ContainerSpec);
SKEP_TABLE(model::HealthCheck);
SKEP_TABLE(model::Ulimit);
SKEP_TABLE(model::Mount);
SKEP_TABLE(model::Platform);
SKEP_TABLE(model::LogDriver);
SKEP_TABLE(model::UpdateConfig);
SKEP_TABLE(model::PortConfig);
SKEP_TABLE(model::EndpointSpec);
SKEP_TABLE(model::NetworkAttachment);
SKEP_TABLE(model::NetworkAddress);
SKEP_TABLE(model::ServiceSpec);
SKEP_TABLE(model::TaskCounts);
SKEP_TABLE(ServiceView);
SKEP_TABLE(model::ContainerStatus);
SKEP_TABLE(TaskView);
SKEP_TABLE(model::ClusterSpec);
SKEP_TABLE(SwarmView);
SKEP_TABLE(SwarmInit);
SKEP_TABLE(SwarmJoin);
SKEP_TABLE(NetworkView);
SKEP_TABLE(VolumeView);
SKEP_TABLE(VolumeCreate);
SKEP_TABLE(ExecCreate);
SKEP_TABLE(ExecStart);
SKEP_TABLE(RegistryLogin);

#undef SKEP_TABLE

// Addresses and subnets are strings. An empty string means unset.
template <class A>
concept IsAddress = std::is_same_v<A, model::Ipv4> || std::is_same_v<A, model::Cidr>;

template <IsAddress A>
struct Codec<A> {
  static Status parse(const Json& json, A& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    if (text.empty()) return {};
    if (text.find(':') != std::string::npos) {
      return fail(ErrorKind::unimplemented, "not implemented yet: " + path.text() + ": IPv6");
    }
    out = A::parse(text).value_or(A());
    if (out) return {};
    const char* noun = std::is_same_v<A, model::Cidr> ? "subnet" : "address";
    return wrong_value(path, "'" + text + "' is not a valid " + noun);
  }
  static void print(const A& value, Writer& out) { out.string(value ? value.str() : ""); }
};

// {"DiscreteResourceSpec": {"Kind", "Value"}}, or the same with "NamedResourceSpec".
template <>
struct Codec<model::GenericResource> {
  static Status parse(const Json& json, model::GenericResource& out, const Path& path);
  static void print(const model::GenericResource& value, Writer& out);
};

// Uses the table, with special handling for a missing type.
template <>
struct Codec<model::Mount> {
  static Status parse(const Json& json, model::Mount& out, const Path& path);
  static void print(const model::Mount& value, Writer& out);
};

// Uses the table, with special handling for absent fields.
template <>
struct Codec<model::UpdateConfig> {
  static Status parse(const Json& json, model::UpdateConfig& out, const Path& path);
  static void print(const model::UpdateConfig& value, Writer& out);
};

// Uses the table, and preserves the form that the client sent.
template <>
struct Codec<model::ServiceSpec> {
  static Status parse(const Json& json, model::ServiceSpec& out, const Path& path);
  static void print(const model::ServiceSpec& value, Writer& out);
};

template <>
struct Words<model::NodeAvailability> {
  static constexpr bool kAnyCase = true;
  static constexpr std::pair<model::NodeAvailability, std::string_view> kWords[] = {
      {model::NodeAvailability::active, "active"},
      {model::NodeAvailability::pause, "pause"},
      {model::NodeAvailability::drain, "drain"},
  };
};

template <>
struct Words<model::NodeRole> {
  static constexpr bool kAnyCase = true;
  static constexpr std::pair<model::NodeRole, std::string_view> kWords[] = {
      {model::NodeRole::worker, "worker"},
      {model::NodeRole::manager, "manager"},
  };
};

// "Version": {"Index": n} and the two timestamps: the first rows of every stored object.
template <class T, auto GetMeta>
Field<T> version_row() {
  return {"Version", Show::always,
          [](const Json& json, T& object, const Path& path) -> Status {
            const Json* index = find_member(json, "Index");
            if (!index) return {};
            const Path inner{&path, "Index"};
            return Codec<uint64_t>::parse(*index, std::invoke(GetMeta, object).version, inner);
          },
          [](const T& object, Writer& out) {
            out.object([&] { out.member("Index", std::invoke(GetMeta, object).version); });
          }};
}
template <class T, auto GetMeta>
Field<T> created_row() {
  // clang-format off
  return field<T, [](auto& o) -> auto& { return std::invoke(GetMeta, o).created_at; }>("CreatedAt");
  // clang-format on
}
template <class T, auto GetMeta>
Field<T> updated_row() {
  // clang-format off
  return field<T, [](auto& o) -> auto& { return std::invoke(GetMeta, o).updated_at; }>("UpdatedAt");
  // clang-format on
}

// Reads Docker's ClusterVolumeSpec. What it doesn't mention stays.
Status parse_cluster_spec(const Json& json, model::ClusterVolumeSpec& spec, const Path& path);

// A container's "Configs" or "Secrets".
template <class File>
Field<model::ContainerSpec> references_row();

// Fails with `unimplemented`, naming the first key that is set in `json` and listed in
// unsupported.cpp. `noun` is "ServiceSpec", "SwarmSpec", ...
Status refuse_unsupported(std::string_view noun, const Json& json);
// Reads a container's settings for one network, which may be null. Defined in network.cpp.
Status parse_endpoint_config(const Json& json, model::NetworkAttachment& network, const Path& path);
// Reads the member Links of `object`, if it has any, into the network's options.
Status parse_links(const Json& object, model::NetworkAttachment& network, const Path& path);
// Reads the object's MacAddress, if it has one, into the option kMacOption.
Status parse_mac(const Json& object, model::NetworkAttachment& network, const Path& path);
// The same for each element of the list at `path` in `json`, if there is such a list.
Status refuse_unsupported_in_list(std::string_view noun, const Json& json, std::string_view path);
// The same for each of the mounts at `path`. Also checks their types.
Status refuse_unsupported_mounts(const Json& json,
                                 std::string_view path = "TaskTemplate.ContainerSpec.Mounts");

}  // namespace skep::docker_json
