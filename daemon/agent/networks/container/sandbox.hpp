// A sandbox is the network side of one container: a namespace, its endpoints, DNS names and ports.
//
// The first endpoint, usually eth0, is on the node's bridge and carries the default route and the
// published ports. It is followed by one endpoint for each further network. The first of those whose
// driver has the capability "gateway" takes over the default route. A container
// that is only on internal networks still has eth0, so that a port can be published at any time,
// but may send only replies through it. On the host network, the namespace is the node's, and the
// single endpoint is a placeholder that no driver knows.
//
// A task gets its addresses and names from the managers. A standalone container gets them from the
// node, and its networks may change while it runs. Unless it has joined the network "bridge", its
// first endpoint is hidden from users and isolated from other containers. Without any network it
// keeps that endpoint's address, but has no interface. docs/internals/networks.md#sandboxes has the
// reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/dns/resolver.hpp"

namespace skep::agent {

using Endpoints = std::vector<StoredEndpoint>;

// The network configuration that a task or standalone container asks for.
struct Sandbox {
  struct Names {
    std::string id;  // 64 hex
    std::string name;
  };

  SandboxId id;
  std::shared_ptr<const model::TaskSpec> spec;  // its networks, ports and DNS settings; never null
  std::vector<model::NetworkAddress> addresses{};  // on overlays, if the managers have chosen them
  std::string stack{};                             // this stack's names win a clash in DNS
  std::optional<Names> standalone{};               // set for a standalone container
  model::ServiceId service{};                      // set for a task

  bool on_host() const { return model::joins(*spec, model::kHostNetwork); }
  // The spec's settings for this network; empty if the spec doesn't name it.
  model::NetworkAttachment attachment_to(const std::string& network) const;
  // The sandbox's DNS names on this network. Requires: it belongs to a standalone container.
  std::vector<std::string> names_on(const std::string& network) const;
};

// The network setup (namespace, endpoints and ports) that a container had before skepd restarted,
// rebuilt from the container's stored state.
struct StoredSandbox : Sandbox {
  Endpoints endpoints;                          // empty if they were released, or agent.db was lost
  bool attached = false;                        // all interfaces were added
  model::Ipv4 address{};                        // on the bridge
  std::vector<model::PortConfig> open_ports{};  // in host mode, with their numbers
};

// The in-memory state of one container's network namespace and endpoints. It exists from
// Sandboxes::reserve() until Sandboxes::release().
struct SandboxState : Sandbox {
  Endpoints endpoints;
  bool attached = false;  // all interfaces were added, by this skepd or an earlier one
  dns::Client client{};
  std::vector<model::TaskInterface> interfaces{};  // one for each endpoint
};

// The address on the node's bridge; unset without endpoints.
inline model::Ipv4 bridge_address(const Endpoints& endpoints) {
  return endpoints.empty() ? model::Ipv4() : endpoints.front().cidr().address;
}
// The IP address that a container's own host name resolves to; empty without a network. Programs
// advertise this address to their peers, so it is taken from the first network that the user chose.
std::string own_address(const model::TaskSpec& spec, const Endpoints& endpoints);

}  // namespace skep::agent
