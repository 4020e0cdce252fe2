// A sandbox is the network side of one container: a namespace, endpoints in it, names and ports.
//
// The first endpoint is on the node's bridge. It is usually eth0, and carries the default route and
// the ports. One for each overlay or user-defined bridge follows. On the host network there is one
// endpoint too, but no driver knows it, and the namespace is the node's. A sandbox on internal
// networks only has its eth0 too, so that a port can be published at any time. That endpoint is
// confined: it passes replies and nothing else.
//
// The managers give a task its addresses and names. For a standalone container the node does, and
// its networks may change while it runs. Unless it is on the network "bridge", its first endpoint
// is hidden from users and sealed. Without any network it keeps that address, but has no interface.
// docs/decisions/0056 has the reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/dns/resolver.hpp"

namespace skep::agent {

using Endpoints = std::vector<StoredEndpoint>;

// What the owner of a container needs from the networks.
struct Sandbox {
  struct Names {
    std::string id;  // 64 hex
    std::string name;
  };

  SandboxId id;
  std::shared_ptr<const model::TaskSpec> spec;  // its networks, ports and DNS settings; never null
  std::vector<model::NetworkAddress> addresses{};  // on overlays, if the managers have chosen them
  std::string stack{};                             // whose names win a clash in DNS
  std::optional<Names> standalone{};               // set for a standalone container

  bool on_host() const { return model::joins(*spec, model::kHostNetwork); }
  // The spec's settings for this network; empty if the spec doesn't name it.
  model::NetworkAttachment attachment_to(const std::string& network) const;
  // The sandbox's DNS names on this network. Requires: it belongs to a standalone container.
  std::vector<std::string> names_on(const std::string& network) const;
};

// A sandbox of an earlier skepd, as its owner remembers it.
struct StoredSandbox : Sandbox {
  Endpoints endpoints;                          // empty if they were released, or agent.db was lost
  bool attached = false;                        // all interfaces were added
  model::Ipv4 address{};                        // on the bridge
  std::vector<model::PortConfig> open_ports{};  // in host mode, with their numbers
};

// A sandbox from its reservation to its release.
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
// The address of a container's host name; empty without a network. Programs advertise it
// to their peers, so it is on the first network that the user chose.
std::string own_address(const model::TaskSpec& spec, const Endpoints& endpoints);

}  // namespace skep::agent
