// Starts a node's networking, and implements the API calls that list, create and remove networks.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/node_networks.hpp"

#include <algorithm>

#include "core/rules/allowed_clients.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

void show_endpoint(const StoredEndpoint& endpoint, ContainerNetwork& shown) {
  shown.endpoint_id = endpoint.endpoint;
  if (endpoint.cidr()) shown.address = endpoint.cidr().address.str();
  shown.prefix_length = endpoint.cidr().prefix;
  shown.mac = endpoint.mac;
  if (!endpoint.overlay() || endpoint.default_route) shown.gateway = endpoint.gateway;
}

}  // namespace

NodeNetworks::NodeNetworks(asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
                           NetworkDrivers drivers, async::CoroutineGroup& background)
    : all_drivers(drivers),
      bridge(loop, drivers.local, db, options),
      user_networks(loop, all_drivers, db, options),
      cluster(loop, options, db, std::move(drivers), bridge, background,
              {[this] { return sandboxes.endpoints_at(Sandboxes::Driver::overlay); },
               [this] { sandboxes.reattach(); }}),
      sandboxes(loop, options, bridge, user_networks, cluster),
      options_(options),
      background_(background) {
  for (const auto& [name, driver] : all_drivers.others) offered.insert(name);
}

NodeNetworks::~NodeNetworks() {
  for (drivers::NetworkDriver* driver : other_drivers()) driver->forget_source();
}

std::set<drivers::NetworkDriver*> NodeNetworks::other_drivers() const {
  std::set<drivers::NetworkDriver*> all;
  for (const auto& [name, driver] : all_drivers.others) all.insert(driver);
  return all;
}

// Lists the existing networks and endpoints that `driver`, one of other_drivers(), must be told
// about after it starts. Also schedules the driver's cluster networks to be sent to it again. The
// list includes the ids of other drivers' objects. That is harmless, because an id only tells the
// driver what not to remove.
drivers::RestorePlan NodeNetworks::plan_for(const drivers::NetworkDriver& driver) {
  drivers::RestorePlan plan{.ids = std::vector<std::string>()};
  const auto add = [&](const std::string& id, const auto& stored) {
    driver.add_to(plan, id, stored.handle, stored.maker);
  };
  for (const auto& [id, one] : user_networks.all()) add(id, one);
  for (const auto& [id, one] : cluster.all()) {
    add(id.str(), one.stored());
    if (one.driver().value_or(nullptr) == &driver) cluster.network(id).resend();
  }
  for (const auto& [id, sandbox] : sandboxes.all()) {
    for (const StoredEndpoint& one : sandbox.endpoints) add(one.endpoint, one);
  }
  if (!plan.objects.empty()) sandboxes.reattach();
  if (!sandboxes.all_known()) plan.ids.reset();
  return plan;
}

asio::awaitable<void> NodeNetworks::restore(drivers::NetworkDriver* driver) {
  drivers::RestoreSource source = [this, driver] { return plan_for(*driver); };
  warn_on_error(co_await driver->restore_from(std::move(source)), "networks are not restored yet");
}

void NodeNetworks::add_driver(const std::string& name, drivers::NetworkDriver& driver) {
  const bool is_new = !other_drivers().contains(&driver);
  all_drivers.others[name] = &driver;
  offered.insert(name);
  cluster.plane().add_driver(name, driver);
  if (is_new) background_.start(restore(&driver));
}

bool NodeNetworks::has_networks_of(const drivers::Plugin& plugin) const {
  const auto is_its = [&](const StoredNetwork& network) {
    const Result<drivers::NetworkDriver*> driver = all_drivers.other(network.driver);
    return driver && (*driver)->plugin() == &plugin;
  };
  return std::ranges::any_of(user_networks.all(),
                             [&](const auto& one) { return is_its(one.second); }) ||
         std::ranges::any_of(cluster.all(), [&](const auto& one) {
           return one.second.present() && is_its(one.second.stored());
         });
}

asio::awaitable<Status> NodeNetworks::start(const std::vector<StoredSandbox>& stored,
                                            bool all_known) {
  SKEP_CO_TRY(user_networks.load());
  sandboxes.load(stored, all_known);
  std::function<LocalNetwork::KnownEndpoints()> known = [this] {
    return sandboxes.endpoints_at(Sandboxes::Driver::bridge);
  };
  co_await bridge.restore(std::move(known));
  SKEP_CO_TRY(co_await cluster.start());
  for (drivers::NetworkDriver* driver : other_drivers()) co_await restore(driver);
  if (cluster.plane().configured()) background_.start(sandboxes.keep_attached());
  background_.start(sandboxes.overlay_addresses().run());
  co_return Status();
}

asio::awaitable<void> NodeNetworks::adopt_existing(std::vector<StoredSandbox> lost) {
  co_await sandboxes.adopt_existing(std::move(lost));
  for (drivers::NetworkDriver* driver : other_drivers()) {
    const Status done = co_await driver->restore_done(plan_for(*driver).ids.value());
    warn_on_error(unless_unimplemented(done), "networks are not restored yet");
  }
}

std::vector<Networks::Driver> NodeNetworks::drivers() const {
  std::vector<Driver> all = {{model::kBridgeNetwork}};
  if (cluster.plane().usable()) all.push_back({.name = model::kOverlayDriver, .global = true});
  for (const std::string& name : offered)
    all.push_back({name, all_drivers.others.at(name)->is_global()});
  std::ranges::sort(all, {}, &Driver::name);
  return all;
}

std::map<model::Port, bool> NodeNetworks::public_ports() {
  std::map<model::Port, bool> ports;
  if (const NetworkReconciler* ingress = cluster.ingress()) {
    for (const auto* service : ingress->table().all<endpoints::ServiceEntry>()) {
      if (model::is_for_own_node(service->allowed_clients, {})) continue;
      for (const model::PortConfig& port : service->ports) {
        if (port.relay_for == 0) ports[port.on_node()] = service->heeds_firewall;
      }
    }
  }
  for (const auto& [id, sandbox] : sandboxes.all()) {
    for (const model::PortConfig& port : cluster.host_ports().ports_of(id)) {
      if (!model::is_for_own_node(sandbox.spec->allowed_clients, port.address))
        ports[port.on_node()] = sandbox.spec->confined;
    }
  }
  return ports;
}

bool NodeNetworks::leads_to(model::NetworkId network, model::TaskId task) const {
  const auto found = cluster.all().find(network);
  if (found == cluster.all().end()) return true;
  const NetworkReconciler& own = found->second;
  if (!own.is_ingress() && !own.wanted()) return true;
  const auto* entry = own.table().find<endpoints::TaskEntry>(task.bits);
  return entry && entry->serves && !own.behind() && !own.busy();
}

asio::awaitable<Result<Networks::Firewall>> NodeNetworks::firewall(std::vector<model::Port> ports) {
  constexpr size_t kPortsMax = 1024;  // of skep/network.h
  const std::map<model::Port, bool> heeding = public_ports();
  if (ports.empty()) {
    for (const auto& one : heeding) ports.push_back(one.first);
  }
  ports.resize(std::min(ports.size(), kPortsMax));
  std::vector<drivers::NodePort> asked;
  for (const model::Port port : ports)
    asked.push_back({std::string(protocol_name(port.protocol)), port.number});
  Firewall found;
  if (asked.empty()) co_return found;
  const auto closed = co_await bridge.firewall_check(std::move(asked));
  if (!closed && closed.error().kind == ErrorKind::unimplemented) co_return found;
  if (!closed) co_return fail(closed.error());
  for (const drivers::ClosedPort& one : *closed) {
    const model::Port port{static_cast<uint16_t>(one.port), one.protocol == "tcp"
                                                                ? model::PortProtocol::tcp
                                                                : model::PortProtocol::udp};
    found.closed.push_back(
        {port, one.command, one.partly, heeding.contains(port) && !heeding.at(port)});
  }
  drivers::BalancerDriver* balancer = cluster.plane().balancers().chosen();
  if (found.closed.empty() || !balancer) co_return found;
  SKEP_CO_TRY_ASSIGN(const drivers::BalancerCapabilities has, co_await balancer->capabilities());
  found.is_ignored = !has.firewall;
  co_return found;
}

void NodeNetworks::take(const NetworkChanges& changes) {
  cluster.alone = false;
  cluster.take(changes);
}

void NodeNetworks::take_nothing() {
  cluster.alone = true;
  sandboxes.overlay_addresses().seen({});
  sandboxes.ports().serve_alone();
  // The node is in no cluster now, but standalone containers may still be connected to overlay
  // networks of the cluster that it has left. reattach() updates their connections to match the
  // networks that remain.
  for (const auto& [id, sandbox] : sandboxes.all()) {
    if (sandbox.standalone) sandboxes.reattach();
  }
}

asio::awaitable<Result<std::string>> NodeNetworks::create_local(model::NetworkSpec spec) {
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
    used.routes.push_back({node->address, 32});
  // With a driver other than "bridge", an explicit subnet may overlap the node's routes. A macvlan
  // network, for example, may use the same subnet as the nodes themselves.
  if (spec.driver != model::kBridgeNetwork && spec.subnet) used.routes.clear();
  co_return co_await user_networks.create(std::move(spec), std::move(used));
}

asio::awaitable<Status> NodeNetworks::remove_local(std::string id) {
  for (const auto& [key, sandbox] : sandboxes.all()) {
    if (!sandbox.standalone || std::ranges::count(sandbox.client.zones, id) == 0) continue;
    co_return fail(ErrorKind::conflict, "network " + sandboxes.network_name(id) +
                                            " has active endpoints: container " +
                                            sandbox.standalone->name +
                                            " is on it; disconnect or remove that container first");
  }
  SKEP_CO_TRY(co_await user_networks.remove(id));
  if (sandboxes.has_resolver()) cluster.plane().resolver().remove_zone(id);
  co_return Status();
}

std::vector<Networks::Local> NodeNetworks::local_networks() const {
  std::vector<Local> all;
  if (std::optional<Local> own = bridge.description()) all.push_back(std::move(*own));
  for (const auto& [id, one] : user_networks.all()) {
    all.push_back({id, one.name, one.driver.empty() ? model::kBridgeNetwork : one.driver,
                   one.subnet, one.gateway, one.created_at, one.user_defined, one.internal,
                   one.attachable, one.labels, one.options, one.ip_range, one.auxiliary});
  }
  all.push_back({.id = os::sha256_hex("network none of " + options_.node_name),
                 .name = model::kNoNetwork,
                 .driver = "null"});
  all.push_back({.id = os::sha256_hex("network host of " + options_.node_name),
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
