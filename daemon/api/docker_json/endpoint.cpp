// Parses and prints a service's published ports, its network attachments, and its addresses in
// those networks.
//
// As in Docker, a port's Protocol and PublishMode are printed even if they have the default value.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

SKEP_NAMES(model::EndpointMode, Case::exact, {E::vip, "vip"}, {E::dnsrr, "dnsrr"});
SKEP_NAMES(model::PortProtocol, Case::any, {E::tcp, "tcp"}, {E::udp, "udp"});
SKEP_NAMES(model::PublishMode, Case::any, {E::ingress, "ingress"}, {E::host, "host"});

// Refuses HostIp in a request. Docker's API lacks the field; skep prints it only in a task's
// status.
struct HostIp : ByType {
  static Status parse(const Json&, model::Ipv4&, const Path& path) {
    return wrong_value(path, "use the service label skep.publish.address");
  }
};

SKEP_TABLE(model::PortConfig) = {
    {"Name", SKEP_AT(name), Show::if_not_empty},
    {"Protocol", SKEP_AT(protocol)},
    {"TargetPort", SKEP_AT(target)},
    {"PublishedPort", SKEP_AT(published), Show::if_not_empty},
    {"PublishMode", SKEP_AT(mode)},
    {"HostIp", SKEP_AS(HostIp, address), Show::if_not_empty},
};

SKEP_TABLE(model::EndpointSpec) = {
    {"Mode", SKEP_AT(mode)},
    {"Ports", SKEP_AT(ports), Show::if_not_empty},
};

SKEP_TABLE(model::NetworkAttachment) = {
    {"Target", SKEP_AT(target)},
    {"Aliases", SKEP_AT(aliases), Show::if_not_empty},
    {"DriverOpts", SKEP_AT(options), Show::if_not_empty},
};

SKEP_TABLE(model::NetworkAddress) = {
    {"NetworkID", SKEP_AT(network)},
    {"Addr", SKEP_AT(address)},
};

}  // namespace skep::docker_json
