// What TaskNetworks does for plain containers only. docs/decisions/0056 has the reasons.
//
// A plain container has the same first endpoint as a task, which carries its default route and its
// ports. Unless it is on the network "bridge", that endpoint is hidden from users and sealed. Without
// any network it keeps the address, but has no interface. Its other endpoints are on user-defined
// bridges and on overlays, and may come and go while it runs.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/model/encryption.hpp"
#include "core/model/networks.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/networks/endpoint_steps.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/agent/networks/task_networks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

constexpr size_t kShortContainerId = 12;
// The leader sends an overlay's description along with the address.
constexpr std::chrono::seconds kDescriptionWaitMax{10};

// In the node's description. A task that needs one of the others fails here, and is restarted.
constexpr size_t kPlainPortsListedMax = 256;

// A node outside a cluster serves ports as a cluster of one, under these ids.
constexpr model::NodeId kLoneNode{{1, 1}};
constexpr model::NetworkId kLoneIngress{{1, 2}};

// No socket holds it until the node first encrypts, which may be after a later join.
constexpr model::Port kEncryptedTunnelPort{model::kEncryptionPort, model::PortProtocol::udp};

NetworkChanges lone_ingress() {
  endpoints::NetworkEntry ingress;
  ingress.id = kLoneIngress;
  ingress.spec.name = drivers::kIngressScope;
  ingress.spec.driver.clear();  // it stands in
  ingress.ingress = true;
  ingress.subnet = endpoints::kUnusedSubnet;
  ingress.gateway = {ingress.subnet.address.bits + 1};
  ingress.tunnel_port = static_cast<uint16_t>(model::Cluster().data_path_port + 1);
  endpoints::Change directory{.topic = endpoints::kDirectory, .full = true};
  directory.upsert.emplace_back(endpoints::NodeEntry{kLoneNode, model::Ipv4{0x7f000001}});
  directory.upsert.emplace_back(std::move(ingress));
  const endpoints::Change no_services{.topic = kLoneIngress, .full = true};
  return {kLoneNode, {endpoints::kDirectory, kLoneIngress}, {directory, no_services}};
}

// A blank one if the spec doesn't name that network.
model::NetworkAttachment attachment_to(const model::TaskSpec& spec, const std::string& network) {
  const auto found = std::ranges::find(spec.networks, network, &model::NetworkAttachment::target);
  return found != spec.networks.end() ? *found : model::NetworkAttachment();
}

std::vector<std::string> names_of_plain(const PlainName& plain, const model::TaskSpec& spec,
                                        const std::string& network) {
  std::vector<std::string> more = attachment_to(spec, network).aliases;
  more.push_back(plain.id.substr(0, kShortContainerId));
  more.push_back(spec.container.hostname);
  std::vector<std::string> names = {plain.name};
  for (const std::string& name : more) {
    if (!name.empty() && std::ranges::count(names, name) == 0) names.push_back(name);
  }
  return names;
}

model::Cidr cidr_of_endpoint(const StoredEndpoint& endpoint) {
  return model::Cidr::parse(endpoint.address).value_or(model::Cidr());
}

}  // namespace

void TaskNetworks::take_nothing() {
  alone_ = true;
  guests_.seen({});
  send_lone_news();
  // Plain containers may still be on the old cluster's overlays.
  if (std::ranges::any_of(tasks_, [](const auto& one) { return one.second.plain.has_value(); }))
    driver_started();
}

bool TaskNetworks::has_plain_ports() const {
  if (!plain_keepers_.empty()) return true;
  return std::ranges::any_of(tasks_, [](const auto& one) {
    return one.second.plain && !one.second.spec->host_ports.empty();
  });
}

void TaskNetworks::describe_ports(model::NodeDescription& node) const {
  std::set<model::Port> held;
  for (const auto& [id, task] : tasks_) {
    if (!task.plain) continue;
    for (const model::PortConfig& port : cluster_.host_ports().ports_of(id))
      held.insert(port.on_node());
  }
  std::set<model::Port> in_use = cluster_.reserved().closed(cluster_.plane().own_address());
  const auto published = held.empty() ? held : cluster_.ingress_ports();
  for (const model::Port port : held) {
    if (published.contains(port)) in_use.insert(port);
    // Numbers that the node chose change often, and each change is a write on every manager.
    const bool chosen =
        port.number >= model::kHostPortChosenMin && port.number <= model::kHostPortChosenMax;
    if (!chosen && node.plain_ports.size() < kPlainPortsListedMax) node.plain_ports.push_back(port);
  }
  node.ports_in_use.assign(in_use.begin(), in_use.end());
}

void TaskNetworks::send_lone_news() {
  if (!alone_) return;
  NetworkChanges news;
  news.changes.push_back({.topic = endpoints::kDirectory, .full = true});
  if (has_plain_ports()) news = lone_ingress();
  if (!cluster_.informed()) changed_.notify();
  cluster_.take(news);
}

asio::awaitable<Status> TaskNetworks::cluster_removed(std::chrono::nanoseconds limit) {
  return cluster_.all_removed(limit, has_plain_ports() ? kLoneIngress : model::NetworkId());
}

asio::awaitable<Result<std::string>> TaskNetworks::create_bridge(model::NetworkSpec spec) {
  if (!has_resolver()) SKEP_CO_TRY(cluster_.plane().usable());
  SubnetsInUse used;
  used.routes = machine_routes();
  if (const std::optional<Local> own = bridge_.description()) {
    if (const auto subnet = model::Cidr::parse(own->subnet)) used.networks.push_back(*subnet);
  }
  for (const model::Network& network : cluster_.list()) {
    if (network.spec.name == spec.name)
      co_return fail(ErrorKind::conflict, "network with name " + spec.name + " already exists");
    if (network.ingress) continue;  // no node configures its subnet
    for (const model::Subnet& one : model::subnets_of(network)) used.networks.push_back(one.subnet);
  }
  for (const auto* node : cluster_.plane().directory().all<endpoints::NodeEntry>())
    used.networks.push_back({node->address, 32});
  co_return co_await user_bridges_.create(std::move(spec), std::move(used));
}

asio::awaitable<Status> TaskNetworks::remove_bridge(std::string id) {
  for (const auto& [sandbox, task] : tasks_) {
    if (!task.plain || std::ranges::count(task.client.zones, id) == 0) continue;
    co_return fail(ErrorKind::conflict, "network " + name_of(id) +
                                            " has active endpoints: container " + task.plain->name +
                                            " is on it");
  }
  SKEP_CO_TRY(co_await user_bridges_.remove(id));
  if (has_resolver()) cluster_.plane().resolver().remove_zone(id);
  co_return Status();
}

std::string TaskNetworks::name_of(const std::string& network) const {
  const auto bridge = user_bridges_.all().find(network);
  if (bridge != user_bridges_.all().end()) return bridge->second.name;
  const std::optional<model::NetworkId> overlay = model::NetworkId::parse(network);
  return overlay ? cluster_.name_of(*overlay) : network;
}

StoredEndpoint TaskNetworks::planned_on(const std::string& network, model::TaskId task) {
  return {network, sha256_hex("endpoint " + network + " of " + task.str())};
}

void TaskNetworks::describe_plain(model::TaskId id, Reservation& task) {
  // Without a network it may still have 127.0.0.11, whose queries would be a way out.
  task.client.confined =
      model::is_confined(*task.spec) || model::joins(*task.spec, model::kNoNetwork);
  task.client.zones.clear();
  task.client.links.clear();
  task.interfaces.assign(1, model::plain_interface(*task.spec, model::kBridgeNetwork));
  for (size_t number = 1; number < task.endpoints.size(); ++number) {
    const StoredEndpoint& endpoint = task.endpoints[number];
    task.client.zones.push_back(endpoint.network);
    for (const std::string& link : model::links_of(attachment_to(*task.spec, endpoint.network)))
      task.client.links.emplace(link.substr(link.find(':') + 1), link.substr(0, link.find(':')));
    task.interfaces.push_back(model::plain_interface(*task.spec, endpoint.network));
    const std::optional<model::NetworkId> overlay = model::NetworkId::parse(endpoint.network);
    if (overlay && has_resolver()) cluster_.network(*overlay).hold(id);
  }
}

Status TaskNetworks::rename_plain(model::TaskId id, const std::string& name) {
  if (!knows(id)) return {};
  Reservation& task = tasks_.at(id);
  PlainName renamed = task.plain.value();
  renamed.name = name;
  for (const std::string& network : task.client.zones) {
    if (model::NetworkId::parse(network))
      SKEP_TRY(model::validate_guest_names(names_of_plain(renamed, *task.spec, network)));
  }
  task.plain = std::move(renamed);
  announce_plain(task);
  return {};
}

void TaskNetworks::announce_plain(const Reservation& task) {
  for (size_t number = 1; number < task.endpoints.size(); ++number) {
    const StoredEndpoint& endpoint = task.endpoints[number];
    if (endpoint.address.empty() || !has_resolver()) continue;
    if (model::NetworkId::parse(endpoint.network)) {
      guests_.keep(guest_of(task, endpoint));
    } else if (user_bridges_.all().contains(endpoint.network)) {
      name_on_bridge(task, endpoint);
    }
  }
}

model::OverlayGuest TaskNetworks::guest_of(const Reservation& task,
                                           const StoredEndpoint& endpoint) {
  const model::Ipv4 held = cidr_of_endpoint(endpoint).address;
  return {task.plain->id, model::NetworkId::parse(endpoint.network).value(),
          names_of_plain(*task.plain, *task.spec, endpoint.network),
          held ? held : attachment_to(*task.spec, endpoint.network).address};
}

void TaskNetworks::name_on_bridge(const Reservation& task, const StoredEndpoint& endpoint) {
  dns::ZoneChange change{endpoint.network, name_of(endpoint.network)};
  change.upsert.push_back({task.client.task, cidr_of_endpoint(endpoint).address,
                           names_of_plain(*task.plain, *task.spec, endpoint.network)});
  cluster_.plane().resolver().change(std::move(change));
}

asio::awaitable<Status> TaskNetworks::join_user_bridge(Reservation& task, size_t number) {
  if (!has_resolver()) co_return cluster_.plane().usable();
  StoredEndpoint& endpoint = task.endpoints[number];
  const auto network = user_bridges_.all().find(endpoint.network);
  if (network == user_bridges_.all().end())
    co_return fail(ErrorKind::not_found, "network " + endpoint.network + " not found");
  if (endpoint.address.empty()) {
    std::vector<model::Ipv4> taken;
    for (const auto& [id, other] : tasks_) {
      for (const StoredEndpoint& one : other.endpoints) {
        if (one.network == endpoint.network) taken.push_back(cidr_of_endpoint(one).address);
      }
    }
    const model::Ipv4 fixed = attachment_to(*task.spec, endpoint.network).address;
    SKEP_CO_TRY_ASSIGN(endpoint.address, choose_bridge_address(network->second, fixed, taken));
    endpoint.mac = model::chosen_mac(*task.spec, endpoint.network);
  }
  const drivers::JoinRequest join{.network = endpoint.network,
                                  .endpoint = endpoint.endpoint,
                                  .netns = task.client.netns,
                                  .interface = task.interfaces[number].name,
                                  .default_route = false,
                                  .router = task.spec->container.router,
                                  .peers_only = task.client.confined};
  SKEP_CO_TRY_ASSIGN(endpoint, co_await user_bridges_.attach(endpoint, join));
  name_on_bridge(task, endpoint);
  co_return co_await namespaces_.set_sysctls(task.client.task, task.interfaces[number].sysctls);
}

asio::awaitable<Status> TaskNetworks::claim_address(Reservation& task, size_t number) {
  StoredEndpoint& endpoint = task.endpoints[number];
  const model::OverlayGuest guest = guest_of(task, endpoint);
  Result<model::Cidr> address = fail(ErrorKind::not_found, "this node has left its cluster");
  if (!alone_) address = co_await guests_.claim(guest);
  if (!address) co_return fail(address.error().within("network " + name_of(endpoint.network)));
  endpoint.address = address->str();
  endpoint.mac = model::mac_of(address->address);
  ClusterNetwork& network = cluster_.network(guest.network);
  const auto deadline = base::mono_time() + kDescriptionWaitMax;
  while (!network.described() && base::mono_time() < deadline)
    co_await network.round_ended_within(deadline - base::mono_time());
  co_return Status();
}

// The address goes back last, so that no two interfaces ever have it.
asio::awaitable<Status> TaskNetworks::drop_endpoint(model::TaskId id, size_t number) {
  Reservation& task = tasks_.at(id);
  const StoredEndpoint endpoint = task.endpoints[number];
  const std::optional<model::NetworkId> overlay = model::NetworkId::parse(endpoint.network);
  if (!overlay) {
    SKEP_CO_TRY(co_await bridge_.detach(endpoint, task.client.netns));
    if (has_resolver() && user_bridges_.all().contains(endpoint.network)) {
      dns::ZoneChange change{endpoint.network, name_of(endpoint.network)};
      change.remove.push_back(task.client.task);
      cluster_.plane().resolver().change(std::move(change));
    }
  } else if (cluster_.plane().configured()) {
    SKEP_CO_TRY(co_await detach_overlay(endpoint, task.client.netns));
    cluster_.network(*overlay).release(id);
    if (task.plain) guests_.drop(task.plain->id, *overlay);
  }
  task.endpoints.erase(task.endpoints.begin() + static_cast<std::ptrdiff_t>(number));
  if (task.plain) describe_plain(id, task);
  co_return Status();
}

// While this node counted as down, its addresses may have gone to others, and networks away.
asio::awaitable<Status> TaskNetworks::attach_plain_again(Reservation& task) {
  const model::TaskId id = model::TaskId::parse(task.client.task).value();
  const Endpoints before = task.endpoints;
  for (size_t number = before.size() - 1; number > 0; --number) {
    const std::string& network = before[number].network;
    if (!model::NetworkId::parse(network)) continue;
    const Status kept = co_await claim_address(task, number);
    if (kept) continue;
    const ErrorKind kind = kept.error().kind;
    if (kind != ErrorKind::conflict && kind != ErrorKind::not_found) co_return kept;
    base::log_warning(
        "agent", "container " + task.plain->name + " loses its address on " + kept.error().message);
    SKEP_CO_TRY(co_await drop_endpoint(id, number));
    if (kind == ErrorKind::not_found || attachment_to(*task.spec, network).address) continue;
    task.endpoints.push_back(planned_on(network, id));
    describe_plain(id, task);
  }
  const Status attached = co_await attach_overlays(task);
  if (task.endpoints != before && plain_changed_) plain_changed_(task.plain->id);
  co_return attached;
}

asio::awaitable<Result<TaskNetworks::Endpoints>> TaskNetworks::change_plain(model::TaskId id,
                                                                            model::TaskSpec spec) {
  const async::NameLocks::Held lock = co_await locks_.hold(id.str());
  const Reservation& task = tasks_.at(id);
  const std::shared_ptr<const model::TaskSpec> before = task.spec;
  const auto wanted = std::make_shared<const model::TaskSpec>(std::move(spec));
  const Status changed = co_await reshape(id, wanted);
  if (changed) co_return task.endpoints;
  warn_on_error(co_await reshape(id, before), task.plain->name);
  co_return fail(changed.error());
}

asio::awaitable<Status> TaskNetworks::reshape(model::TaskId id,
                                              std::shared_ptr<const model::TaskSpec> wanted) {
  Reservation& task = tasks_.at(id);
  const drivers::JoinRequest before = bridge_join(task);
  if (uses_resolver(task)) SKEP_CO_TRY(mark_resolver(id));  // programs remember their name server
  for (size_t number = task.endpoints.size() - 1; number > 0; --number) {
    if (!model::joins(*wanted, task.endpoints[number].network))
      SKEP_CO_TRY(co_await drop_endpoint(id, number));
  }
  for (const std::string& network : model::user_networks_of(*wanted)) {
    if (std::ranges::count(task.endpoints, network, &StoredEndpoint::network) == 0)
      task.endpoints.push_back(planned_on(network, id));
  }
  task.spec = wanted;
  describe_plain(id, task);
  const drivers::JoinRequest join = bridge_join(task);
  if (join != before) {
    // It keeps its address, to which its ports and its connections lead.
    StoredEndpoint& own = task.endpoints.front();
    SKEP_CO_TRY(co_await bridge_.detach(own, task.client.netns));
    own.mac = model::chosen_mac(*task.spec, model::kBridgeNetwork);
    SKEP_CO_TRY_ASSIGN(own, co_await bridge_.attach(own, join, own.address));
  }
  co_return co_await attach_overlays(task);
}

asio::awaitable<Status> TaskNetworks::check_ports(model::TaskId id, ports::Taken taken) {
  const HostPorts::List ports = tasks_.at(id).spec->host_ports;
  const bool plain = tasks_.at(id).plain.has_value();
  for (const model::PortConfig& port : ports) {
    const model::TaskId holder = cluster_.host_ports().holder_of(port.on_node());
    const bool refused = knows(holder) && holder != id && (plain || tasks_.at(holder).plain);
    if (!plain && !port.address && !refused) continue;
    // Clients look for Docker's words, and then try another port.
    const auto refusal = [&port](const std::string& why) {
      return fail(ErrorKind::conflict,
                  "Bind for " + model::port_text(port.on_node()) + " failed: " + why);
    };
    if (port.on_node() == kEncryptedTunnelPort)
      co_return refusal("port is already allocated to encrypted networks: publish another one");
    if (plain && port.published != 0 && cluster_.ingress_ports().contains(port.on_node())) {
      co_return refusal("port is already allocated: a service publishes it");
    }
    if (refused) {
      const std::optional<PlainName>& other = tasks_.at(holder).plain;
      co_return refusal("port is already allocated to " +
                        (other ? "container " + other->name : "task " + holder.str()));
    }
    if (port.address && local_address_for(port.address) != port.address)
      co_return fail(ErrorKind::invalid, port.address.str() + " is not an address of this node");
    for (const model::Ipv4 address : taken[port.on_node()]) {
      if (address && port.address && address != port.address) continue;
      co_return refusal("address already in use: a process on the node has it");
    }
  }
  const auto has_address = [](const model::PortConfig& port) { return port.address.bits != 0; };
  if (std::ranges::none_of(ports, has_address)) co_return Status();
  SKEP_CO_TRY(co_await cluster_.plane().prepare());
  SKEP_CO_TRY_ASSIGN(const bool can, co_await cluster_.plane().balancer()->has_port_addresses());
  if (!can) co_return fail(ErrorKind::unimplemented, drivers::kNoPortAddresses);
  co_return Status();
}

Status TaskNetworks::choose_in_ranges(const PortRanges& ranges, std::set<model::Port> listening,
                                      HostPorts::List& ports) {
  std::set<model::Port> taken = cluster_.host_ports().ports();
  taken.merge(listening);
  taken.insert(kEncryptedTunnelPort);
  for (const model::Port port : cluster_.ingress_ports()) taken.insert(port);
  for (const model::PortConfig& port : ports) taken.insert(port.on_node());
  for (const auto& [place, range] : ranges) {
    model::PortConfig& port = ports.at(place);
    for (port.published = range.first; !taken.insert(port.on_node()).second; ++port.published) {
      if (port.published < range.second) continue;
      return fail(ErrorKind::conflict, "all ports from " + std::to_string(range.first) + " to " +
                                           model::port_text(port.on_node()) +
                                           " are already allocated");
    }
  }
  return {};
}

std::vector<ContainerNetwork> TaskNetworks::shown_plain(const PlainName& plain,
                                                        const model::TaskSpec& spec,
                                                        const Endpoints& endpoints) const {
  std::vector<model::NetworkAttachment> networks = spec.networks;
  if (networks.empty()) networks.push_back({model::kBridgeNetwork});
  const std::vector<Local> locals = local_networks();
  std::vector<ContainerNetwork> all;
  for (const model::NetworkAttachment& network : networks) {
    ContainerNetwork one{name_of(network.target), network.target};
    const auto own = std::ranges::find(locals, network.target, &Local::name);
    if (own != locals.end()) {
      one.network_id = own->id;
      if (own->driver != model::kBridgeNetwork && !endpoints.empty())
        one.endpoint_id = endpoints.front().endpoint;  // no address, but the network lists it
    } else {
      one.aliases = network.aliases;
      one.links = model::links_of(network);
      one.dns_names = names_of_plain(plain, spec, network.target);
    }
    one.mac = model::chosen_mac(spec, network.target);
    one.fixed_address = network.address;
    const auto endpoint = std::ranges::find(endpoints, one.network_id, &StoredEndpoint::network);
    if (endpoint != endpoints.end() && !endpoint->address.empty()) {
      const model::Cidr address = cidr_of_endpoint(*endpoint);
      one.endpoint_id = endpoint->endpoint;
      one.address = address.address.str();
      one.prefix_length = address.prefix;
      one.mac = endpoint->mac;
      if (!model::NetworkId::parse(network.target)) one.gateway = endpoint->gateway;
    }
    all.push_back(std::move(one));
  }
  return all;
}

}  // namespace skep::agent
