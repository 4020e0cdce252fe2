// A network as Docker lists it, and the request that creates one.
//
// The key is "Id" here, and the container map keeps whole endpoints. A network has one subnet, so
// the one element of IPAM.Config is read into the network itself.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>

#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

template <>
struct Table<NetworkView::Endpoint> {
  static std::span<const Field<NetworkView::Endpoint>> fields() {
    using T = NetworkView::Endpoint;
    static const Field<T> rows[] = {
        field<T, &T::name>("Name"),
        field<T, &T::endpoint_id>("EndpointID"),
        field<T, &T::mac>("MacAddress"),
        field<T, &T::address>("IPv4Address"),
        shown<T>("IPv6Address", [](const T&, Writer& out) { out.string(""); }),
    };
    return rows;
  }
};

namespace {

// The option in which Docker shows an overlay's VXLAN id.
constexpr const char* kVxlanIdOption = "com.docker.network.driver.overlay.vxlanid_list";
// Docker's drivers of node-local networks. No driver means bridge.
constexpr std::array kLocalNetworkDrivers = {"", "bridge", "host", "ipvlan", "macvlan", "null"};

// T is NetworkView or model::NetworkSpec.
template <class T>
std::span<const Field<T>> subnet_rows() {
  static const Field<T> rows[] = {
      field<T, &T::subnet>("Subnet"),
      field<T, &T::ip_range>("IPRange", Show::if_not_empty),
      field<T, &T::gateway>("Gateway"),
  };
  return rows;
}

void print_ipam(const NetworkView& network, Writer& out) {
  out.raw(R"({"Driver":"default","Options":null,"Config":[)");
  if (!network.subnet.empty()) print_fields(network, subnet_rows<NetworkView>(), out);
  out.raw("]}");
}

template <class T>
Status parse_ipam(const Json& json, T& network, const Path& path) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  const Json* config = find_member(json, "Config");
  if (!config) return {};
  const Path inner{&path, "Config"};
  if (!config->is_array()) return wrong_type(inner, "a list", *config);
  if (config->empty()) return {};
  return parse_fields(config->front(), network, Path{&inner, "[0]"}, subnet_rows<T>());
}

tl::unexpected<Error> no_local_networks() {
  return fail(ErrorKind::unimplemented,
              "not implemented yet: creating local networks (use --driver overlay)");
}

Status parse_scope(const Json& json, model::NetworkSpec&, const Path& path) {
  std::string scope;
  SKEP_TRY(Codec<std::string>::parse(json, scope, path));
  if (scope == "local") return no_local_networks();
  if (scope.empty() || scope == "swarm" || scope == "global") return {};
  return wrong_value(path, "unknown value '" + scope + "', expected swarm");
}

std::span<const Field<model::NetworkSpec>> network_spec_rows() {
  using T = model::NetworkSpec;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name"),
      field<T, &T::driver>("Driver"),
      {"Scope", Show::always, &parse_scope},
      {"IPAM", Show::always, &parse_ipam<T>},
      field<T, &T::attachable>("Attachable"),
      field<T, &T::options>("Options"),
      field<T, &T::labels>("Labels"),
  };
  return rows;
}

}  // namespace

std::span<const Field<NetworkView>> Table<NetworkView>::fields() {
  using T = NetworkView;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name"),
      field<T, &T::id>("Id"),
      field<T, &T::created_at>("Created"),
      field<T, &T::scope>("Scope"),
      field<T, &T::driver>("Driver"),
      shown<T>("EnableIPv4", [](const T&, Writer& out) { out.print(true); }),
      shown<T>("EnableIPv6", [](const T&, Writer& out) { out.print(false); }),
      {"IPAM", Show::always, &parse_ipam<T>, &print_ipam},
      shown<T>("Internal", [](const T&, Writer& out) { out.print(false); }),
      field<T, &T::attachable>("Attachable"),
      field<T, &T::ingress>("Ingress"),
      shown<T>("ConfigFrom", [](const T&, Writer& out) { out.raw(R"({"Network":""})"); }),
      shown<T>("ConfigOnly", [](const T&, Writer& out) { out.print(false); }),
      field<T, &T::containers>("Containers"),
      field<T, &T::options>("Options"),
      field<T, &T::labels>("Labels"),
  };
  return rows;
}

NetworkView cluster_network_view(const model::Network& network) {
  NetworkView view;
  view.id = network.id.str();
  view.name = network.spec.name;
  view.created_at = network.meta.created_at;
  view.scope = "swarm";
  view.driver = network.spec.driver;
  view.attachable = network.spec.attachable;
  view.ingress = network.ingress;
  if (network.subnet) view.subnet = network.subnet.str();
  if (network.spec.ip_range) view.ip_range = network.spec.ip_range.str();
  view.gateway = network.gateway.str();
  view.options = network.spec.options;
  if (network.vxlan_id != 0) view.options[kVxlanIdOption] = std::to_string(network.vxlan_id);
  view.labels = network.spec.labels;
  return view;
}

Result<NetworkCreate> parse_network_create(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("Network", json));
  SKEP_TRY(refuse_unsupported_in_list("Subnet", json, "IPAM.Config"));
  NetworkCreate request;
  request.spec.driver.clear();
  SKEP_TRY(parse_fields(json, request.spec, Path{}, network_spec_rows()));
  if (const Json* ingress = find_member(json, "Ingress")) {
    SKEP_TRY(Codec<bool>::parse(*ingress, request.ingress, Path{nullptr, "Ingress"}));
  }
  if (std::ranges::count(kLocalNetworkDrivers, request.spec.driver) != 0) {
    return no_local_networks();
  }
  if (request.spec.options.contains(kVxlanIdOption)) {
    return fail(ErrorKind::unimplemented,
                std::string("not implemented yet: Options.") + kVxlanIdOption);
  }
  return request;
}

std::string created_network_to_json(std::string_view id) {
  return document_text(Json{{"Id", id}, {"Warning", ""}});
}
std::string pruned_networks_to_json(const std::vector<std::string>& names) {
  return document_text(Json{{"NetworksDeleted", names}});
}
std::string network_to_json(const NetworkView& network) {
  return value_text(network);
}

}  // namespace skep::docker_json
