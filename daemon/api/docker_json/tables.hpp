// Declares the field tables (mappings of a struct's members to JSON keys) and the JSON converters
// that the files of this folder share. Each table is defined in the .cpp file for its object type.
//
// Internal to this folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/base64.hpp"
#include "core/rules/files.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/field_table.hpp"

namespace skep::docker_json {

SKEP_TABLE(TrustView);
SKEP_TABLE(NodeView);
SKEP_TABLE(model::EnginePlugin);
SKEP_TABLE(model::TaskSpec);
SKEP_TABLE(model::HealthCheck);
SKEP_TABLE(model::Ulimit);
SKEP_TABLE(model::Mount);
SKEP_TABLE(model::Platform);
SKEP_TABLE(model::UpdateConfig);
SKEP_TABLE(model::PortConfig);
SKEP_TABLE(model::EndpointSpec);
SKEP_TABLE(model::NetworkAttachment);
SKEP_TABLE(model::NetworkAddress);
SKEP_TABLE(model::ServiceSpec);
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
    const char* type_name = std::is_same_v<A, model::Cidr> ? "subnet" : "address";
    return wrong_value(path, "'" + text + "' is not a valid " + type_name);
  }
  static void print(const A& value, Writer& out) { out.string(value ? value.str() : ""); }
};

// A generic resource, such as a GPU. Its JSON is {"DiscreteResourceSpec": {"Kind": K, "Value": V}},
// or has the key "NamedResourceSpec" instead.
template <>
struct Codec<model::GenericResource> {
  static Status parse(const Json& json, model::GenericResource& out, const Path& path);
  static void print(const model::GenericResource& value, Writer& out);
};

// Parses a mount by its field table. A mount without a Type is a bind mount.
template <>
Status Codec<model::Mount>::parse(const Json& json, model::Mount& out, const Path& path);

// Parses an UpdateConfig. As in Docker, an absent Parallelism means 0: all tasks at once.
template <>
Status Codec<model::UpdateConfig>::parse(const Json& json, model::UpdateConfig& out,
                                         const Path& path);

// Converts a service spec. Remembers which empty fields the client sent, and prints them back.
template <>
struct Codec<model::ServiceSpec> {
  static Status parse(const Json& json, model::ServiceSpec& out, const Path& path);
  static void print(const model::ServiceSpec& value, Writer& out);
};

SKEP_NAMES(model::NodeAvailability, Case::any, {E::active, "active"}, {E::pause, "pause"},
           {E::drain, "drain"});
SKEP_NAMES(model::NodeRole, Case::any, {E::worker, "worker"}, {E::manager, "manager"});

// Raw bytes, which are base64 in JSON.
struct Base64 {
  static Status parse(const Json& json, std::string& out, const Path& path) {
    SKEP_TRY(ByType::parse(json, out, path));
    std::optional<std::string> bytes = model::from_base64(out);
    if (!bytes) return wrong_value(path, "not base64");
    out = std::move(*bytes);
    return {};
  }
  static void print(const std::string& bytes, Writer& out) { out.string(model::to_base64(bytes)); }
};

// Converts a field in which 0 means "use the default": parsing 0 leaves the member unchanged.
struct DefaultIfZero : ByType {
  template <class V>
  static Status parse(const Json& json, V& out, const Path& path) {
    V value{};
    SKEP_TRY(ByType::parse(json, value, path));
    if (value != V{}) out = value;
    return {};
  }
};

// A version number: {"Index": n}.
struct Indexed {
  static Status parse(const Json& json, uint64_t& out, const Path& path) {
    return parse_field(json, "Index", out, path);
  }
  static void print(uint64_t index, Writer& out) {
    out.object([&] { out.field("Index", index); });
  }
};

// The JSON fields that every stored object has after its id, as rows for its field table.
// clang-format off
#define SKEP_META_ROWS(meta)                   \
  {"Version", SKEP_AS(Indexed, meta.version)}, \
  {"CreatedAt", SKEP_AT(meta.created_at)},     \
  {"UpdatedAt", SKEP_AT(meta.updated_at)}
// clang-format on

// Reads Docker's ClusterVolumeSpec. Fields that `json` lacks stay unchanged in `spec`.
Status parse_cluster_spec(const Json& json, model::ClusterVolumeSpec& spec, const Path& path);

// Describes how a container's JSON field "Configs" or "Secrets" is parsed and printed.
template <class File>
Field<model::ContainerSpec> references_row();

// Parses a container's settings for one network. `json` may be null. Defined in network.cpp.
Status parse_endpoint_config(const Json& json, model::NetworkAttachment& network, const Path& path);
// Reads the field Links (`--link`) of `object`, if it has one, into the options of `network`.
Status parse_links(const Json& object, model::NetworkAttachment& network, const Path& path);
// Reads the object's MacAddress, if it has one, into the option kMacOption.
Status parse_mac(const Json& object, model::NetworkAttachment& network, const Path& path);

// Fails with `unimplemented` if `json` sets a Docker field that skep doesn't support. `type_name` is
// the type of `json`, such as "ServiceSpec", and selects the fields listed in unsupported.cpp.
Status refuse_unsupported(std::string_view type_name, const Json& json);
// Calls refuse_unsupported() for each element of the list at `path` in `json`, if there is such a
// list.
Status refuse_unsupported_in_list(std::string_view type_name, const Json& json,
                                  std::string_view path);
// Calls refuse_unsupported() for each of the mounts at `path`. Also checks their types.
Status refuse_unsupported_mounts(const Json& json,
                                 std::string_view path = "TaskTemplate.ContainerSpec.Mounts");

// Parses a request's body into a T. Fails if it sets a Docker field that skep doesn't support.
template <class T>
Result<T> parse_supported(std::string_view type_name, std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported(type_name, json));
  return parse_body<T>(json);
}

}  // namespace skep::docker_json
