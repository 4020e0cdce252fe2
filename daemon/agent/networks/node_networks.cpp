// Starts a node's networking, and implements the API calls that list, create and remove networks.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/node_networks.hpp"

#include <algorithm>

#include "daemon/agent/networks/kernel_tables.hpp"

namespace skep::agent {
namespace {

void show_endpoint(const StoredEndpoint& endpoint, ContainerNetwork& shown) {
  shown.endpoint_id = endpoint.endpoint;
  if (endpoint.cidr()) shown.address = endpoint.cidr().address.str();
  shown.prefix_length = endpoint.cidr().prefix;
  shown.mac = endpoint.mac;
  if (!endpoint.overlay()) shown.gateway = endpoint.gateway;
}

}  // namespace

NodeNetworks::NodeNetworks(asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
                           NetworkDrivers drivers, async::CoroutineGroup& background)
    : bridge(loop, drivers.local, db, options),
      user_bridges(loop, drivers.local, db, options),
      cluster(loop, options, db, std::move(drivers), bridge, background,
              {[this] { return sandboxes.endpoints_at(Sandboxes::Driver::overlay); },
               [this] { sandboxes.reattach(); }}),
      sandboxes(loop, options, bridge, user_bridges, cluster),
      options_(options),
      background_(background) {}

asio::awaitable<Status> NodeNetworks::start(const std::vector<StoredSandbox>& stored,
                                            bool all_known) {
  SKEP_CO_TRY(user_bridges.load());
  sandboxes.load(stored, all_known);
  std::function<LocalNetwork::KnownEndpoints()> known = [this] {
    return sandboxes.endpoints_at(Sandboxes::Driver::bridge);
  };
  co_await bridge.restore(std::move(known));
  SKEP_CO_TRY(co_await cluster.start());
  if (cluster.plane().configured()) background_.start(sandboxes.keep_attached());
  background_.start(sandboxes.overlay_addresses().run());
  co_return Status();
}

void NodeNetworks::take(const NetworkChanges& changes) {
  cluster.alone = false;
  cluster.take(changes);
}

void NodeNetworks::take_nothing() {
  cluster.alone = true;
  sandboxes.overlay_addresses().seen({});
  sandboxes.ports().serve_alone();
  // The node is in no cluster now, but standalone containers may still be connected to overlays of
  // a cluster that it has left. Have their networks brought up to date.
  for (const auto& [id, sandbox] : sandboxes.all()) {
    if (sandbox.standalone) sandboxes.reattach();
  }
}

asio::awaitable<Result<std::string>> NodeNetworks::create_bridge(model::NetworkSpec spec) {
  if (!sandboxes.has_resolver()) SKEP_CO_TRY(cluster.plane().usable());
  SubnetsInUse used;
  used.routes = machine_routes();
  if (const std::optional<Local> own = bridge.description()) {
    if (const auto subnet = model::Cidr::parse(own->subnet)) used.networks.push_back(*subnet);
  }
  for (const model::Network& network : cluster.list()) {
    if (network.spec.name == spec.name)
      co_return fail(ErrorKind::conflict, "network with name " + spec.name + " already exists");
    if (network.ingress) continue;  // no node configures its subnet
    for (const model::Subnet& one : model::subnets_of(network)) used.networks.push_back(one.subnet);
  }
  for (const auto* node : cluster.plane().directory().all<endpoints::NodeEntry>())
    used.networks.push_back({node->address, 32});
  co_return co_await user_bridges.create(std::move(spec), std::move(used));
}

asio::awaitable<Status> NodeNetworks::remove_bridge(std::string id) {
  for (const auto& [key, sandbox] : sandboxes.all()) {
    if (!sandbox.standalone || std::ranges::count(sandbox.client.zones, id) == 0) continue;
    co_return fail(ErrorKind::conflict, "network " + sandboxes.network_name(id) +
                                            " has active endpoints: container " +
                                            sandbox.standalone->name + " is on it");
  }
  SKEP_CO_TRY(co_await user_bridges.remove(id));
  if (sandboxes.has_resolver()) cluster.plane().resolver().remove_zone(id);
  co_return Status();
}

std::vector<Networks::Local> NodeNetworks::local_networks() const {
  std::vector<Local> all;
  if (std::optional<Local> own = bridge.description()) all.push_back(std::move(*own));
  for (const auto& [id, one] : user_bridges.all()) {
    all.push_back({id, one.name, model::kBridgeNetwork, one.subnet, one.gateway, one.created_at,
                   one.user_defined, one.internal, one.attachable, one.labels, one.options,
                   one.ip_range, one.auxiliary});
  }
  all.push_back({.id = sha256_hex("network none of " + options_.node_name),
                 .name = model::kNoNetwork,
                 .driver = "null"});
  all.push_back({.id = sha256_hex("network host of " + options_.node_name),
                 .name = model::kHostNetwork,
                 .driver = model::kHostNetwork});
  return all;
}

std::vector<ContainerNetwork> NodeNetworks::shown(const Endpoints& endpoints) const {
  std::vector<ContainerNetwork> all;
  for (const StoredEndpoint& endpoint : endpoints) {
    if (endpoint.network == model::kHostNetwork) {
      const Local host = local_networks().back();
      return {{.name = host.name, .network_id = host.id, .endpoint_id = endpoint.endpoint}};
    }
    const std::optional<model::NetworkId> overlay = endpoint.overlay();
    all.push_back({overlay ? cluster.name_of(*overlay) : LocalNetwork::kName, endpoint.network});
    show_endpoint(endpoint, all.back());
  }
  return all;
}

std::vector<ContainerNetwork> NodeNetworks::shown(const Sandbox& sandbox,
                                                  const Endpoints& endpoints) const {
  std::vector<model::NetworkAttachment> networks = sandbox.spec->networks;
  if (networks.empty()) networks.push_back({model::kBridgeNetwork});
  const std::vector<Local> locals = local_networks();
  std::vector<ContainerNetwork> all;
  for (const model::NetworkAttachment& network : networks) {
    ContainerNetwork one{sandboxes.network_name(network.target), network.target};
    const auto own = std::ranges::find(locals, network.target, &Local::name);
    if (own != locals.end()) {
      one.network_id = own->id;
      if (own->driver != model::kBridgeNetwork && !endpoints.empty())
        one.endpoint_id = endpoints.front().endpoint;  // no address, but the network lists it
    } else {
      one.aliases = network.aliases;
      one.links = model::links_of(network);
      one.dns_names = sandbox.names_on(network.target);
    }
    one.mac = model::chosen_mac(*sandbox.spec, network.target);
    one.fixed_address = network.address;
    const auto endpoint = std::ranges::find(endpoints, one.network_id, &StoredEndpoint::network);
    if (endpoint != endpoints.end() && !endpoint->address.empty()) show_endpoint(*endpoint, one);
    all.push_back(std::move(one));
  }
  return all;
}

}  // namespace skep::agent
