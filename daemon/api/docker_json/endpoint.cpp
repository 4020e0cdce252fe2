// How a service is reached: its published ports, the networks it joins, and its addresses there.
//
// A port always shows its protocol and its mode, as with Docker.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

template <>
struct Words<model::EndpointMode> {
  static constexpr std::pair<model::EndpointMode, std::string_view> kWords[] = {
      {model::EndpointMode::vip, "vip"},
      {model::EndpointMode::dnsrr, "dnsrr"},
  };
};

template <>
struct Words<model::PortProtocol> {
  static constexpr bool kAnyCase = true;
  static constexpr std::pair<model::PortProtocol, std::string_view> kWords[] = {
      {model::PortProtocol::tcp, "tcp"},
      {model::PortProtocol::udp, "udp"},
  };
};

template <>
struct Words<model::PublishMode> {
  static constexpr bool kAnyCase = true;
  static constexpr std::pair<model::PublishMode, std::string_view> kWords[] = {
      {model::PublishMode::ingress, "ingress"},
      {model::PublishMode::host, "host"},
  };
};

std::span<const Field<model::PortConfig>> Table<model::PortConfig>::fields() {
  using T = model::PortConfig;
  static const Field<T> rows[] = {
      field<T, &T::name>("Name", Show::if_not_empty),
      field<T, &T::protocol>("Protocol"),
      field<T, &T::target>("TargetPort"),
      field<T, &T::published>("PublishedPort", Show::if_not_empty),
      field<T, &T::mode>("PublishMode"),
      // Not in Docker's API. Only the ports in a task's status have it.
      {"HostIp", Show::if_not_empty,
       [](const Json&, T&, const Path& path) -> Status {
         return wrong_value(path, "use the service label skep.publish.address");
       },
       [](const T& port, Writer& out) { out.string(port.address ? port.address.str() : ""); }},
  };
  return rows;
}

std::span<const Field<model::EndpointSpec>> Table<model::EndpointSpec>::fields() {
  using T = model::EndpointSpec;
  static const Field<T> rows[] = {
      field<T, &T::mode>("Mode"),
      field<T, &T::ports>("Ports", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<model::NetworkAttachment>> Table<model::NetworkAttachment>::fields() {
  using T = model::NetworkAttachment;
  static const Field<T> rows[] = {
      field<T, &T::target>("Target"),
      field<T, &T::aliases>("Aliases", Show::if_not_empty),
      field<T, &T::options>("DriverOpts", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<model::NetworkAddress>> Table<model::NetworkAddress>::fields() {
  using T = model::NetworkAddress;
  static const Field<T> rows[] = {
      field<T, &T::network>("NetworkID"),
      field<T, &T::address>("Addr"),
  };
  return rows;
}

}  // namespace skep::docker_json
