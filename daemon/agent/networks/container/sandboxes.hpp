// Creates, changes and removes this node's sandboxes (sandbox.hpp).
//
// The ids of the endpoints are derived from the sandbox's, so the list can be stored before
// anything exists, and release() works after a crash at any step. Every step is idempotent.
//
// Attached sandboxes are reattached after skepd or a driver restarts. This leaves correct kernel
// state unchanged, and registers them with the drivers and the resolver. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <map>

#include "daemon/agent/networks/container/network_namespace.hpp"
#include "daemon/agent/networks/container/overlay_addresses.hpp"
#include "daemon/agent/networks/container/sandbox_ports.hpp"
#include "daemon/agent/networks/container/user_networks.hpp"

namespace skep::agent {

class Sandboxes {
 public:
  // The references must outlive this object.
  Sandboxes(asio::any_io_executor loop, const AgentOptions& options, LocalNetwork& bridge,
            UserNetworks& user_networks, ClusterNetworks& cluster)
      : options_(options),
        bridge_(bridge),
        user_networks_(user_networks),
        cluster_(cluster),
        overlay_addresses_(loop, options, [this] { reattach(); }),
        locks_(loop),
        changed_(loop) {}

  // At startup, takes over the containers' network namespaces and endpoints that are recorded in
  // agent.db. Pass false for `all_known` if the database may have lost some records. A namespace or
  // endpoint without a record may then still be in use, so none is cleaned up until
  // adopt_existing() is called.
  void load(const std::vector<StoredSandbox>& stored, bool all_known);
  // For a sandbox whose row in agent.db was lost: keeps its host-mode ports open until
  // adopt_existing() has checked whether the sandbox still exists.
  void adopt_ports(const StoredSandbox& lost);
  // `lost` lists sandboxes that are missing from agent.db. Takes over those whose interface still
  // exists, and then lets the network drivers remove all unknown endpoints as orphans.
  asio::awaitable<void> adopt_existing(std::vector<StoredSandbox> lost);
  // A background loop that runs until cancelled. Each reattach() makes it connect all sandboxes to
  // their networks again, retrying until that succeeds. Requires: has_resolver().
  asio::awaitable<void> keep_attached();
  void reattach();
  // Removes the namespaces and bridge endpoints that belong to no sandbox.
  asio::awaitable<void> sweep();
  // Moves traffic to the newly chosen balancer, and releases the old one. Errors: conflict if only
  // the release failed; any other error means that the new balancer isn't fully set up.
  asio::awaitable<Status> swap_balancer();
  // Repairs the node's bridge network by recreating the bridge and reconnecting all attached
  // sandboxes to it. Errors: the last driver error.
  asio::awaitable<Status> repair_bridge();
  // Connects the containers on the given networks to those networks again, to repair kernel state
  // that no longer matches what skep has set up. Despite its name, `overlays` may also have ids of
  // user-defined bridges. Errors: the last driver error.
  asio::awaitable<Status> rejoin(std::set<std::string> overlays);

  // Registers a container, and returns the network endpoints planned for it; attach() creates them
  // later. If it is already registered, returns its existing endpoints. The caller must store them
  // before open(), and must eventually call release().
  Endpoints reserve(const Sandbox& sandbox);
  // Makes attach() provide DNS at 127.0.0.11 even if the sandbox has no overlay. Requires:
  // reserve() was called; has_resolver() is true if the sandbox has no overlay. Errors: internal.
  Status use_resolver(SandboxId id);
  // Creates the namespace at namespace_path(). IP forwarding is off unless the spec enables it.
  asio::awaitable<Status> open(SandboxId id);
  // Adds all interfaces to the container's network namespace. Returns the endpoints, each with its
  // address and the driver's own data about it (`handle`). Requires: reserve() and open() were
  // called. Errors: any driver error; unavailable while a network isn't ready.
  asio::awaitable<Result<Endpoints>> attach(SandboxId id);
  // Removes the sandbox's endpoints and namespace. If a driver fails, call this again to finish.
  asio::awaitable<Status> release(SandboxId id);

  // Connects the attached sandbox of a task that reloads to exactly the overlays in which `wanted`
  // has addresses. Continues after a failure. Errors: the last one, as attach(); exhausted if a
  // network of the spec has no address.
  asio::awaitable<Status> follow_addresses(Sandbox wanted);
  // Connects an attached standalone container to exactly the networks of `spec`. Returns its
  // endpoints. Errors: as attach(); on error the container keeps its previous networks.
  asio::awaitable<Result<Endpoints>> change_networks(SandboxId id, model::TaskSpec spec);
  // Changes a standalone container's name in DNS. Does nothing if the container's networking isn't
  // currently set up. Errors: invalid.
  Status rename(SandboxId id, const std::string& name);
  // Called with a standalone container's id when reattaching its sandbox has changed its endpoints,
  // for example because it lost its overlay address. May be unset.
  std::function<void(const std::string&)> on_endpoints_changed;

  // All sandboxes of this node, each from its reserve() until its release().
  const std::map<SandboxId, SandboxState>& all() const { return sandboxes_; }
  // Whether all() covers every container. False if agent.db may have lost records, until
  // adopt_existing() has recovered them; see load().
  bool all_known() const { return all_known_; }
  bool knows(SandboxId id) const { return sandboxes_.contains(id); }
  std::string namespace_path(SandboxId id) const { return namespaces_.path(id.str()); }
  // Whether this node can provide containers with skep's DNS resolver at 127.0.0.11.
  bool has_resolver() const { return cluster_.plane().configured(); }
  // The TCP ports that have a listener in the sandbox. Errors: those of NetworkNamespaces.
  asio::awaitable<Result<Listeners>> listening(SandboxId id) {
    return namespaces_.listening(id.str());
  }
  // Whether a TCP socket in the sandbox still has data to send to a peer that is responding. The
  // kernel keeps sending such data after the container's process has exited. Errors: internal.
  asio::awaitable<Result<bool>> is_sending(SandboxId id);
  // Returns the name of the user-defined bridge or overlay with the id `network`. Returns any other
  // `network` unchanged.
  std::string network_name(const std::string& network) const;
  // endpoints_at() lists the containers' endpoints that one network driver must restore when it
  // starts. This enum selects the driver.
  enum class Driver : uint8_t { bridge, overlay };
  LocalNetwork::KnownEndpoints endpoints_at(Driver driver) const;

  SandboxPorts& ports() { return ports_; }
  OverlayAddresses& overlay_addresses() { return overlay_addresses_; }

 private:
  void add(const Sandbox& wanted, Endpoints endpoints);
  // Fills in sandbox.client (its DNS settings) and sandbox.interfaces from the spec and endpoints.
  void describe(SandboxState& sandbox);
  std::filesystem::path resolver_mark(SandboxId id) const;
  Status mark_resolver(SandboxId id) const;
  bool uses_resolver(const SandboxState& sandbox) const;
  // Connects the sandbox to the DNS resolver, and to all its networks except the node's bridge.
  asio::awaitable<Status> attach_networks(SandboxState& sandbox);
  asio::awaitable<Status> join_cluster_network(SandboxState& sandbox, size_t number);
  // The driver of the endpoint's network. Errors: not_found, if this node doesn't have it.
  Result<drivers::NetworkDriver*> driver_of(const StoredEndpoint& endpoint);
  // Whether the endpoint's network uses a driver other than "bridge" and "overlay".
  bool has_other_driver(const StoredEndpoint& endpoint) const;
  bool choose_gateway(SandboxState& sandbox);
  asio::awaitable<Status> move_default_route(SandboxState& sandbox);
  // Removes the sandbox's endpoint at index `number`, which must not be 0 (the node's bridge).
  asio::awaitable<Status> drop_endpoint(SandboxId id, size_t number);
  asio::awaitable<Status> attach_all_again();
  using Step = std::function<asio::awaitable<Status>(SandboxState&)>;
  asio::awaitable<Status> each_attached(Step step);

  // The methods below are used only for standalone containers.

  // Tells the resolver and the leader the names and addresses of the sandbox.
  void announce(const SandboxState& sandbox);
  void name_on_bridge(const SandboxState& sandbox, const StoredEndpoint& endpoint);
  asio::awaitable<Status> join_user_network(SandboxState& sandbox, size_t number);
  asio::awaitable<Status> claim_address(SandboxState& sandbox, size_t number);
  asio::awaitable<Status> attach_standalone_again(SandboxState& sandbox);
  asio::awaitable<Status> reshape(SandboxId id, std::shared_ptr<const model::TaskSpec> wanted);

  const AgentOptions& options_;
  LocalNetwork& bridge_;
  UserNetworks& user_networks_;
  ClusterNetworks& cluster_;
  NetworkNamespaces namespaces_{options_.run_dir + "/netns"};
  OverlayAddresses overlay_addresses_;
  std::map<SandboxId, SandboxState> sandboxes_;
  async::NameLocks locks_;  // by sandbox: one change at a time
  SandboxPorts ports_{cluster_, sandboxes_, locks_};
  bool all_known_ = false;  // sandboxes_ has every sandbox with local resources
  bool attach_again_ = true;
  async::Signal changed_;
};

}  // namespace skep::agent
