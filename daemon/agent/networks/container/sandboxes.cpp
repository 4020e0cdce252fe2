// Sets up and tears down containers' networking. Setup creates the network, the endpoint and the
// interface, then registers them with the balancer and DNS. Teardown runs in reverse order.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/container/sandboxes.hpp"

#include <algorithm>

#include "core/rules/metadata.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/networks/local_network.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

constexpr size_t kShortContainerId = 12;
// How long to wait for an overlay's settings, which the leader sends when it grants an address.
constexpr std::chrono::seconds kDescriptionWaitMax{10};
// The most IP addresses that are skipped because other machines already use them, when a container
// joins a node-local network.
constexpr size_t kBusyAddressesMax = 32;

StoredEndpoint planned_on(const std::string& network, SandboxId id) {
  return {network, os::sha256_hex("endpoint " + network + " of " + id.str())};
}

// Builds the request to join the node's bridge network. A task that is on an overlay is isolated
// from the bridge's other containers, unless it asks for the network "bridge". Otherwise tasks of
// different overlays could reach each other through the bridge.
drivers::JoinEndpoint bridge_join(const SandboxState& sandbox) {
  const bool default_route =
      std::ranges::none_of(sandbox.endpoints, &StoredEndpoint::default_route);
  if (sandbox.standalone) {
    const bool apart = !model::is_on_bridge(*sandbox.spec);
    return {.netns = model::joins(*sandbox.spec, model::kNoNetwork) ? "" : sandbox.client.netns,
            .interface = sandbox.interfaces.front().name,
            .default_route = default_route,
            .isolated = apart,
            .confined = sandbox.client.confined,
            .sealed = apart,
            .no_metadata = model::is_kept_from_metadata(*sandbox.spec)};
  }
  return {.netns = sandbox.client.netns,
          .interface = sandbox.interfaces.front().name,
          .default_route = default_route,
          .isolated = (sandbox.endpoints.size() > 1 || sandbox.spec->reloads()) &&
                      !model::joins(*sandbox.spec, model::kBridgeNetwork),
          .confined = sandbox.client.confined,
          .no_metadata = model::is_kept_from_metadata(*sandbox.spec)};
}

// Builds the driver request that joins `sandbox.endpoints[number]` to its network. Requires:
// `number` is above 0. Endpoint 0 is on the node's bridge, and is handled by bridge_join().
drivers::JoinEndpoint network_join(const SandboxState& sandbox, size_t number) {
  const StoredEndpoint& endpoint = sandbox.endpoints[number];
  return {.network = endpoint.network,
          .endpoint = endpoint.endpoint,
          .netns = sandbox.client.netns,
          .interface = sandbox.interfaces[number].name,
          .default_route = endpoint.default_route,
          .router = sandbox.spec->container.router,
          .peers_only = !endpoint.overlay() && sandbox.client.confined};
}

// Gives an endpoint the address that the managers have chosen, and its MAC.
void set_address(const Sandbox& sandbox, StoredEndpoint& endpoint, model::Cidr address) {
  if (endpoint.cidr() == address) return;  // keeps the MAC of the driver's reply
  endpoint.address = address.str();
  endpoint.mac = model::chosen_mac(*sandbox.spec, endpoint.network);
  if (endpoint.mac.empty()) endpoint.mac = model::mac_of(address.address);
}

// The addresses that this node's sandboxes have on a network.
std::vector<model::Ipv4> addresses_on(const std::map<SandboxId, SandboxState>& sandboxes,
                                      const std::string& network) {
  std::vector<model::Ipv4> all;
  for (const auto& [id, sandbox] : sandboxes) {
    for (const StoredEndpoint& one : sandbox.endpoints) {
      if (one.network == network) all.push_back(one.cidr().address);
    }
  }
  return all;
}

// Whether a driver has created an endpoint with the network and address of `wanted`.
bool is_address_held(const std::map<SandboxId, SandboxState>& sandboxes,
                     const StoredEndpoint& wanted) {
  for (const auto& [id, sandbox] : sandboxes) {
    for (const StoredEndpoint& one : sandbox.endpoints) {
      if (one.network == wanted.network && one.address == wanted.address && !one.handle.empty())
        return true;
    }
  }
  return false;
}

model::OverlayEndpoint address_request(const SandboxState& sandbox,
                                       const StoredEndpoint& endpoint) {
  const model::Ipv4 held = endpoint.cidr().address;
  return {sandbox.standalone->id, endpoint.overlay().value(), sandbox.names_on(endpoint.network),
          held ? held : sandbox.attachment_to(endpoint.network).address};
}

}  // namespace

model::NetworkAttachment Sandbox::attachment_to(const std::string& network) const {
  const auto found = std::ranges::find(spec->networks, network, &model::NetworkAttachment::target);
  return found != spec->networks.end() ? *found : model::NetworkAttachment();
}

std::vector<std::string> Sandbox::names_on(const std::string& network) const {
  std::vector<std::string> more = attachment_to(network).aliases;
  more.push_back(standalone->id.substr(0, kShortContainerId));
  more.push_back(spec->container.hostname);
  std::vector<std::string> names = {standalone->name};
  for (const std::string& name : more) {
    if (!name.empty() && std::ranges::count(names, name) == 0) names.push_back(name);
  }
  return names;
}

std::string own_address(const model::TaskSpec& spec, const Endpoints& endpoints) {
  if (endpoints.empty() || model::joins(spec, model::kNoNetwork)) return "";
  const std::string& address = endpoints[endpoints.size() > 1 ? 1 : 0].address;
  return address.substr(0, address.find('/'));
}

void Sandboxes::load(const std::vector<StoredSandbox>& stored, bool all_known) {
  all_known_ = all_known;
  for (const StoredSandbox& sandbox : stored) {
    if (sandbox.endpoints.empty()) continue;
    add(sandbox, sandbox.endpoints);
    sandboxes_.at(sandbox.id).attached = sandbox.attached;
    ports_.restore(sandbox);
  }
}

void Sandboxes::adopt_ports(const StoredSandbox& lost) {
  std::error_code missing;
  if (std::filesystem::exists(namespace_path(lost.id), missing)) ports_.restore(lost);
}

// `lost` lists containers whose records are missing from agent.db. This reads each one's address on
// the node's bridge from its network namespace, and reserves that address. Runs before any task
// starts, so that a new task can't get an address that is in use.
asio::awaitable<void> Sandboxes::adopt_existing(std::vector<StoredSandbox> lost) {
  std::vector<std::string> kept;
  for (const StoredSandbox& sandbox : lost) {
    const SandboxId id = sandbox.id;
    if (sandbox.on_host()) continue;  // nothing to adopt
    const std::string interface = model::task_interfaces(sandbox.spec->networks).front().name;
    Result<InterfaceAddress> has = co_await namespaces_.address(id.str(), interface);
    if (!has && has.error().kind == ErrorKind::not_found) {
      ports_.remove(id);
      continue;
    }
    const StoredEndpoint planned = reserve(sandbox).front();
    kept.push_back(planned.endpoint);
    sandboxes_.at(id).attached = sandbox.attached;
    ports_.restore(sandbox);
    Result<StoredEndpoint> adopted = has.map([&](const auto&) { return planned; });
    if (has) adopted = co_await bridge_.adopt(planned, std::move(has->cidr), std::move(has->mac));
    if (adopted) {
      sandboxes_.at(id).endpoints.front() = std::move(*adopted);
    } else {
      base::log_info("agent", "the address of task " + id.str() +
                                  " could not be adopted: " + adopted.error().message);
    }
  }
  // end_restore() lets the driver remove every endpoint that isn't in `kept`. So add the other
  // known endpoints: standalone containers may have started during the waits above.
  const LocalNetwork::KnownEndpoints known = endpoints_at(Driver::bridge);
  for (const StoredEndpoint& endpoint : known.endpoints) {
    if (std::ranges::count(kept, endpoint.endpoint) == 0) kept.push_back(endpoint.endpoint);
  }
  all_known_ = true;
  co_await bridge_.end_restore(std::move(kept));
  co_await cluster_.end_restore();
}

Endpoints Sandboxes::reserve(const Sandbox& sandbox) {
  const SandboxId id = sandbox.id;
  if (knows(id)) return sandboxes_.at(id).endpoints;
  Endpoints endpoints = {bridge_.planned(id)};
  if (sandbox.on_host()) endpoints.front().network = model::kHostNetwork;
  for (const model::NetworkAddress& one : sandbox.addresses) {
    endpoints.push_back(planned_on(one.network.str(), id));
    set_address(sandbox, endpoints.back(), one.address);
  }
  if (sandbox.standalone) {
    for (const std::string& network : model::user_networks_of(*sandbox.spec))
      endpoints.push_back(planned_on(network, id));
  }
  add(sandbox, endpoints);
  if (sandbox.standalone && !sandbox.spec->host_ports.empty()) ports_.serve_alone();
  return endpoints;
}

void Sandboxes::add(const Sandbox& wanted, Endpoints endpoints) {
  SandboxState& sandbox = sandboxes_[wanted.id] = {wanted, std::move(endpoints)};
  describe(sandbox);
  if (sandbox.standalone) announce(sandbox);
}

void Sandboxes::describe(SandboxState& sandbox) {
  const model::TaskSpec& spec = *sandbox.spec;
  dns::Client& client = sandbox.client;
  client = {.task = sandbox.id.str(), .netns = namespace_path(sandbox.id), .stack = sandbox.stack};
  if (spec.container.dns) client.upstreams = spec.container.dns->nameservers;
  client.confined = model::is_confined(spec);
  for (size_t number = 1; number < sandbox.endpoints.size(); ++number) {
    const StoredEndpoint& endpoint = sandbox.endpoints[number];
    client.zones.push_back(endpoint.network);
    if (endpoint.overlay() && has_resolver())
      cluster_.network(*endpoint.overlay()).add_user(sandbox.id);
  }
  if (spec.reloads()) {
    // Each interface is named after its network, so it keeps its name when others come and go.
    constexpr size_t kIdCharacters = 12;
    sandbox.interfaces = model::task_interfaces({});
    for (const std::string& network : client.zones)
      sandbox.interfaces.push_back({"net" + network.substr(0, kIdCharacters)});
    return;
  }
  if (!sandbox.standalone) {
    sandbox.interfaces = model::task_interfaces(spec.networks);
    // Endpoints beyond those of the spec's networks get default interface names.
    while (sandbox.interfaces.size() < sandbox.endpoints.size())
      sandbox.interfaces.push_back({"eth" + std::to_string(sandbox.interfaces.size())});
    return;
  }
  // Don't forward the DNS queries of a container with `--network none`. It may still reach the
  // resolver at 127.0.0.11, and could leak data that way.
  if (model::joins(spec, model::kNoNetwork)) client.confined = true;
  sandbox.interfaces.assign(1, model::standalone_interface(spec, model::kBridgeNetwork));
  for (const std::string& network : client.zones) {
    for (const std::string& link : model::links_of(sandbox.attachment_to(network)))
      client.links.emplace(link.substr(link.find(':') + 1), link.substr(0, link.find(':')));
    sandbox.interfaces.push_back(model::standalone_interface(spec, network));
  }
}

asio::awaitable<Status> Sandboxes::open(SandboxId id) {
  const async::NameLocks::Guard lock = co_await locks_.hold(id.str());
  using Kind = NetworkNamespaces::Kind;
  const SandboxState& reserved = sandboxes_.at(id);
  if (reserved.on_host()) co_return co_await namespaces_.create(id.str(), Kind::node);
  // Set ip_forward explicitly, because a new namespace inherits the machine's value. If the spec
  // has a value, set it now: a later change by the runtime would reset each interface's settings.
  std::map<std::string, std::string> settings;
  const auto& asked = reserved.spec->container.sysctls;
  const auto forwards = asked.find("net.ipv4.ip_forward");
  settings["ipv4/ip_forward"] = forwards == asked.end() ? "0" : forwards->second;
  SKEP_CO_TRY(co_await namespaces_.create(id.str(), Kind::own));
  co_return co_await namespaces_.set_sysctls(id.str(), std::move(settings));
}

asio::awaitable<Result<Endpoints>> Sandboxes::attach(SandboxId id) {
  const async::NameLocks::Guard lock = co_await locks_.hold(id.str());
  SandboxState& sandbox = sandboxes_.at(id);
  if (sandbox.on_host()) co_return sandbox.endpoints;
  if (!sandbox.spec->host_ports.empty()) ports_.expect(id);
  if (!cluster_.was_guarded()) {
    const Status guarded = co_await cluster_.plane().guard_tunnels();
    if (!guarded)
      co_return fail(ErrorKind::unavailable, "guarding the tunnels: " + guarded.error().message);
  }
  if (sandbox.endpoints.front().handle.empty()) choose_gateway(sandbox);
  const drivers::JoinEndpoint join = bridge_join(sandbox);
  sandbox.endpoints.front().mac = model::chosen_mac(*sandbox.spec, model::kBridgeNetwork);
  SKEP_CO_TRY_ASSIGN(sandbox.endpoints.front(),
                     co_await bridge_.attach(sandbox.endpoints.front(), join, ""));
  SKEP_CO_TRY(co_await attach_networks(sandbox));
  sandbox.attached = true;
  co_return sandbox.endpoints;
}

// The marker file which records that a sandbox uses skep's DNS resolver. A restarted skepd can't
// derive that again, because the node's name servers may have changed.
std::filesystem::path Sandboxes::resolver_mark(SandboxId id) const {
  return options_.run_dir + "/uses-resolver/" + id.str();
}

Status Sandboxes::use_resolver(SandboxId id) {
  return sandboxes_.at(id).endpoints.size() > 1 ? Status() : mark_resolver(id);
}

Status Sandboxes::mark_resolver(SandboxId id) const {
  const std::filesystem::path mark = resolver_mark(id);
  SKEP_TRY(base::make_folder(mark.parent_path(), base::FolderMode::closed));
  SKEP_TRY(os::write_file(mark, ""));
  return {};
}

bool Sandboxes::uses_resolver(const SandboxState& sandbox) const {
  std::error_code missing;
  return has_resolver() && (sandbox.endpoints.size() > 1 ||
                            std::filesystem::exists(resolver_mark(sandbox.id), missing));
}

Result<drivers::NetworkDriver*> Sandboxes::driver_of(const StoredEndpoint& endpoint) {
  if (!endpoint.overlay()) return user_networks_.driver_of(endpoint.network);
  if (!has_resolver())
    return fail(ErrorKind::not_found,
                "this node has no overlay driver; enable [plugins.net-vxlan] in its configuration");
  return cluster_.network(*endpoint.overlay()).driver();
}

bool Sandboxes::has_other_driver(const StoredEndpoint& endpoint) const {
  if (const auto id = endpoint.overlay())
    return cluster_.all().contains(*id) && !cluster_.all().at(*id).is_overlay();
  const auto local = user_networks_.all().find(endpoint.network);
  return local != user_networks_.all().end() && !local->second.driver.empty();
}

// Marks the first endpoint whose network can provide the default route in place of the node's
// bridge. Returns false if there is no such endpoint, or if one was marked already.
bool Sandboxes::choose_gateway(SandboxState& sandbox) {
  if (std::ranges::any_of(sandbox.endpoints, &StoredEndpoint::default_route)) return false;
  for (StoredEndpoint& endpoint : sandbox.endpoints) {
    if (!has_other_driver(endpoint) || sandbox.attachment_to(endpoint.network).internal) continue;
    const drivers::NetworkDriver* driver = driver_of(endpoint).value_or(nullptr);
    endpoint.default_route = driver && driver->reported && driver->reported->gateway;
    if (endpoint.default_route) return true;
  }
  return false;
}

// Moves the sandbox's default route from the node's bridge to another network that has a gateway.
// This is needed if that network was still unknown when the sandbox joined the bridge.
asio::awaitable<Status> Sandboxes::move_default_route(SandboxState& sandbox) {
  if (!choose_gateway(sandbox)) co_return Status();
  co_return co_await bridge_.replace_interface(sandbox.endpoints.front(), bridge_join(sandbox));
}

asio::awaitable<Status> Sandboxes::attach_networks(SandboxState& sandbox) {
  for (size_t number = 1; number < sandbox.endpoints.size(); ++number) {
    const StoredEndpoint& endpoint = sandbox.endpoints[number];
    const bool again = sandbox.attached && !endpoint.handle.empty();
    const auto join =
        endpoint.overlay() ? &Sandboxes::join_cluster_network : &Sandboxes::join_user_network;
    const Status joined = co_await (this->*join)(sandbox, number);
    if (joined) continue;
    if (!again && sandbox.spec->reloads()) continue;  // follow_addresses() retries, and reports
    if (!again || !has_other_driver(endpoint)) co_return joined;
    // One broken driver must not cut a running container off from its other networks, or from DNS.
    // The periodic drift check (NetworkAudit) reports and repairs this endpoint.
    warn_on_error(joined, "task " + sandbox.id.str());
  }
  if (!uses_resolver(sandbox)) co_return Status();
  co_return co_await cluster_.plane().resolver().attach(sandbox.client);
}

asio::awaitable<Status> Sandboxes::join_cluster_network(SandboxState& sandbox, size_t number) {
  DataPlane& plane = cluster_.plane();
  if (!plane.configured()) co_return plane.usable();
  StoredEndpoint& endpoint = sandbox.endpoints[number];
  NetworkReconciler& network = cluster_.network(endpoint.overlay().value());
  if (network.is_global()) SKEP_CO_TRY(co_await plane.prepare());
  if (sandbox.standalone) SKEP_CO_TRY(co_await claim_address(sandbox, number));
  SKEP_CO_TRY(co_await network.ready());
  if (!sandbox.attached) SKEP_CO_TRY(network.check_virtual_ip(sandbox.service));
  // A task reports that it has ended before it releases its endpoints. So if the service has a
  // fixed IP address, the replacement task may get here while the old task still holds that
  // address.
  const model::Ipv4 fixed = sandbox.attachment_to(endpoint.network).address;
  if (fixed && !sandbox.standalone && endpoint.handle.empty() &&
      is_address_held(sandboxes_, endpoint))
    co_return fail(ErrorKind::busy, "waiting for the previous task to release " + fixed.str());
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, network.driver());
  SKEP_CO_TRY(co_await move_default_route(sandbox));
  SKEP_CO_TRY_ASSIGN(StoredEndpoint made, co_await create_endpoint(*driver, endpoint));
  if (made.cidr() != endpoint.cidr()) {
    co_return fail(ErrorKind::internal, "the driver of network " + network.stored().name +
                                            " didn't take the address " + endpoint.address);
  }
  endpoint = std::move(made);
  const drivers::JoinEndpoint join = network_join(sandbox, number);
  Result<std::string> interface = co_await driver->join(join);
  // A busy address is worth waiting for only if the spec asks for that exact address. Otherwise
  // fail the task, because its replacement gets a different address.
  if (!interface && interface.error().kind == ErrorKind::busy && !network.is_global() && !fixed)
    interface.error().kind = ErrorKind::conflict;
  if (!interface) co_return fail(interface.error());
  SKEP_CO_TRY(
      co_await namespaces_.set_sysctls(sandbox.id.str(), sandbox.interfaces[number].sysctls));
  if (!network.is_balanced()) co_return Status();
  const drivers::BalancerEndpoint balanced{endpoint.network, endpoint.endpoint, join.netns,
                                           *interface,       endpoint.address,  endpoint.mac,
                                           sandbox.id.str()};
  co_return co_await plane.balancer()->endpoint_attach(balanced);
}

asio::awaitable<Status> Sandboxes::follow_addresses(Sandbox wanted) {
  const async::NameLocks::Guard lock = co_await locks_.hold(wanted.id.str());
  SandboxState& sandbox = sandboxes_.at(wanted.id);
  SKEP_CO_TRY(mark_resolver(wanted.id));  // it stays attached even if it leaves all its networks
  Status outcome;
  for (size_t number = sandbox.endpoints.size() - 1; number > 0; --number) {
    const model::NetworkAddress held{sandbox.endpoints[number].overlay().value(),
                                     sandbox.endpoints[number].cidr()};
    if (std::ranges::count(wanted.addresses, held) > 0) continue;
    const Status dropped = co_await drop_endpoint(wanted.id, number);
    if (!dropped) outcome = dropped;
  }
  static_cast<Sandbox&>(sandbox) = wanted;
  for (const model::NetworkId network : model::overlays_of(*wanted.spec)) {
    const model::NetworkAddress* given = model::address_on(wanted.addresses, network);
    if (given == nullptr) {
      outcome =
          fail(ErrorKind::exhausted, "no address left in network " + cluster_.name_of(network));
    } else if (std::ranges::count(sandbox.endpoints, network.str(), &StoredEndpoint::network) ==
               0) {
      sandbox.endpoints.push_back(planned_on(network.str(), wanted.id));
      set_address(sandbox, sandbox.endpoints.back(), given->address);
    }
  }
  describe(sandbox);
  for (size_t number = 1; number < sandbox.endpoints.size(); ++number) {
    const Status joined = co_await join_cluster_network(sandbox, number);
    if (!joined) outcome = joined;
  }
  if (has_resolver()) SKEP_CO_TRY(co_await cluster_.plane().resolver().attach(sandbox.client));
  co_return outcome;
}

asio::awaitable<Status> Sandboxes::release(SandboxId id) {
  const async::NameLocks::Guard lock = co_await locks_.hold(id.str());
  if (!knows(id)) co_return Status();
  SandboxState& sandbox = sandboxes_.at(id);
  sandbox.attached = false;
  ports_.remove(id);
  if (uses_resolver(sandbox)) cluster_.plane().resolver().detach(sandbox.id.str());
  while (sandbox.endpoints.size() > 1)
    SKEP_CO_TRY(co_await drop_endpoint(id, sandbox.endpoints.size() - 1));
  if (!sandbox.on_host())
    SKEP_CO_TRY(co_await bridge_.detach(sandbox.endpoints.front(), sandbox.client.netns));
  SKEP_CO_TRY(co_await namespaces_.remove(id.str()));
  std::error_code missing;
  std::filesystem::remove(resolver_mark(id), missing);
  const bool had_standalone_ports = sandbox.standalone && !sandbox.spec->host_ports.empty();
  sandboxes_.erase(id);
  if (had_standalone_ports) ports_.serve_alone();
  co_return Status();
}

// Removes one of the sandbox's endpoints. Releases its address only after its interface is gone, or
// another container could get the address while it is still in use.
asio::awaitable<Status> Sandboxes::drop_endpoint(SandboxId id, size_t number) {
  SandboxState& sandbox = sandboxes_.at(id);
  const StoredEndpoint endpoint = sandbox.endpoints[number];
  const std::optional<model::NetworkId> overlay = endpoint.overlay();
  drivers::BalancerDriver* balancer = cluster_.plane().balancer();
  if (overlay && balancer)
    SKEP_CO_TRY(co_await balancer->endpoint_detach(endpoint.network, endpoint.endpoint));
  // If the network's driver is no longer configured, skip this call. The interface then disappears
  // when the network namespace is deleted.
  if (const auto driver = driver_of(endpoint))
    SKEP_CO_TRY(co_await remove_endpoint(**driver, endpoint, sandbox.client.netns));
  if (!overlay) {
    if (has_resolver() && user_networks_.all().contains(endpoint.network)) {
      dns::ZoneChange change{endpoint.network, network_name(endpoint.network)};
      change.remove.push_back(sandbox.id.str());
      cluster_.plane().resolver().change(std::move(change));
    }
  } else if (cluster_.plane().configured()) {
    cluster_.network(*overlay).remove_user(id);
    if (sandbox.standalone) overlay_addresses_.drop(sandbox.standalone->id, *overlay);
  }
  sandbox.endpoints.erase(sandbox.endpoints.begin() + static_cast<std::ptrdiff_t>(number));
  if (sandbox.standalone || sandbox.spec->reloads()) describe(sandbox);
  if (!endpoint.default_route || !sandbox.attached) co_return Status();
  co_return co_await bridge_.replace_interface(sandbox.endpoints.front(), bridge_join(sandbox));
}

asio::awaitable<Result<bool>> Sandboxes::is_sending(SandboxId id) {
  // Callers use this function to avoid destroying a network namespace that still has unsent data. A
  // container on the host network uses the node's namespace, which is never destroyed, so there is
  // nothing to wait for.
  if (knows(id) && sandboxes_.at(id).on_host()) co_return false;
  const Result<bool> sending = co_await namespaces_.is_sending(id.str());
  if (!sending && sending.error().kind == ErrorKind::not_found) co_return false;
  co_return sending;
}

std::string Sandboxes::network_name(const std::string& network) const {
  const auto bridge = user_networks_.all().find(network);
  if (bridge != user_networks_.all().end()) return bridge->second.name;
  const std::optional<model::NetworkId> overlay = model::NetworkId::parse(network);
  return overlay ? cluster_.name_of(*overlay) : network;
}

// --- restoring and repairing

void Sandboxes::reattach() {
  attach_again_ = true;
  changed_.notify();
}

asio::awaitable<void> Sandboxes::keep_attached() {
  Backoff backoff(options_.retry_first, options_.retry_max);
  while (true) {
    while (!attach_again_ || !all_known_ || !cluster_.informed()) co_await changed_.changed();
    attach_again_ = false;
    Status attached = co_await attach_all_again();
    if (attached) {
      cluster_.plane().resolver().drop_unknown();
      attached = co_await swap_balancer();
    }
    if (attached) {
      backoff.reset();
      continue;
    }
    base::log_warning("agent", attached.error().message);
    attach_again_ = true;
    co_await changed_.changed_within(backoff.next());
  }
}

// Switches to another load balancer driver. The new balancer is first told about every network,
// then about every container, and only then is the old one removed. So at least one fully
// configured balancer exists at all times. Every step is idempotent, so a failed or interrupted
// switch is simply restarted.
asio::awaitable<Status> Sandboxes::swap_balancer() {
  if (!cluster_.plane().usable()) co_return Status();
  const async::NameLocks::Guard lock = co_await locks_.hold("balancer");
  SKEP_CO_TRY(co_await cluster_.plane().prepare());
  Balancers& balancers = *cluster_.plane().balancer();
  if (!balancers.has_previous()) co_return Status();
  if (!all_known_ || !cluster_.informed()) {
    co_return fail(ErrorKind::unavailable, "no manager has answered since skepd started");
  }
  const drivers::BalancerDriver* chosen = balancers.chosen();
  SKEP_CO_TRY(co_await cluster_.send_all_again());
  const Status attached = co_await attach_all_again();
  if (!attached) co_return fail(ErrorKind::unavailable, attached.error().message);
  const Status released = co_await balancers.release_previous(chosen);
  if (!released) co_return fail(ErrorKind::conflict, released.error().message);
  co_return Status();
}

asio::awaitable<Status> Sandboxes::attach_all_again() {
  return each_attached([this](SandboxState& sandbox) {
    return sandbox.standalone ? attach_standalone_again(sandbox) : attach_networks(sandbox);
  });
}

asio::awaitable<Status> Sandboxes::repair_bridge() {
  SKEP_CO_TRY(co_await bridge_.repair());
  Step join = [this](SandboxState& sandbox) {
    return bridge_.rejoin(sandbox.endpoints.front(), bridge_join(sandbox));
  };
  co_return co_await each_attached(std::move(join));
}

asio::awaitable<Status> Sandboxes::rejoin(std::set<std::string> overlays) {
  return each_attached([this, overlays](SandboxState& sandbox) -> asio::awaitable<Status> {
    for (const std::string& zone : sandbox.client.zones) {
      if (overlays.contains(zone)) co_return co_await attach_networks(sandbox);
    }
    co_return Status();
  });
}

// Calls `step` for each attached sandbox under its lock, so one that is being released is skipped.
// Continues after a failure and returns the last error.
asio::awaitable<Status> Sandboxes::each_attached(Step step) {
  std::vector<SandboxId> ids;
  for (const auto& [id, sandbox] : sandboxes_) ids.push_back(id);
  Status outcome;
  for (const SandboxId id : ids) {
    const async::NameLocks::Guard lock = co_await locks_.hold(id.str());
    if (!knows(id) || !sandboxes_.at(id).attached || sandboxes_.at(id).on_host()) continue;
    const Status attached = co_await step(sandboxes_.at(id));
    if (!attached) outcome = fail(attached.error().within("task " + id.str()));
  }
  co_return outcome;
}

asio::awaitable<void> Sandboxes::sweep() {
  for (const std::string& name : namespaces_.list()) {
    const async::NameLocks::Guard lock = co_await locks_.hold(name);
    if (const auto id = SandboxId::parse(name); id && knows(*id)) continue;
    warn_on_error(co_await namespaces_.remove(name));
  }
  std::function<std::set<std::string>()> wanted = [this] {
    std::set<std::string> ids;
    for (const auto& [id, sandbox] : sandboxes_) ids.insert(sandbox.endpoints.front().endpoint);
    return ids;
  };
  co_await bridge_.sweep(std::move(wanted));
  if (sandboxes_.empty()) co_await cluster_.plane().end_guard();  // after an interrupted leave
}

LocalNetwork::KnownEndpoints Sandboxes::endpoints_at(Driver driver) const {
  Endpoints all;
  for (const auto& [id, sandbox] : sandboxes_) {
    for (const StoredEndpoint& endpoint : sandbox.endpoints) {
      const Driver owner = endpoint.overlay() ? Driver::overlay : Driver::bridge;
      if (!sandbox.on_host() && owner == driver) all.push_back(endpoint);
    }
  }
  return {std::move(all), all_known_};
}

// --- standalone containers

Status Sandboxes::rename(SandboxId id, const std::string& name) {
  if (!knows(id)) return {};
  SandboxState& sandbox = sandboxes_.at(id);
  Sandbox renamed = sandbox;
  renamed.standalone.value().name = name;
  for (const std::string& network : sandbox.client.zones) {
    if (model::NetworkId::parse(network))
      SKEP_TRY(model::validate_overlay_endpoint_names(renamed.names_on(network)));
  }
  sandbox.standalone = renamed.standalone;
  announce(sandbox);
  return {};
}

void Sandboxes::announce(const SandboxState& sandbox) {
  for (size_t number = 1; number < sandbox.endpoints.size(); ++number) {
    const StoredEndpoint& endpoint = sandbox.endpoints[number];
    if (endpoint.address.empty() || !has_resolver()) continue;
    if (endpoint.overlay()) {
      overlay_addresses_.keep(address_request(sandbox, endpoint));
    } else if (user_networks_.all().contains(endpoint.network)) {
      name_on_bridge(sandbox, endpoint);
    }
  }
}

void Sandboxes::name_on_bridge(const SandboxState& sandbox, const StoredEndpoint& endpoint) {
  dns::ZoneChange change{endpoint.network, network_name(endpoint.network)};
  change.upsert.push_back(
      {sandbox.id.str(), endpoint.cidr().address, sandbox.names_on(endpoint.network)});
  cluster_.plane().resolver().change(std::move(change));
}

asio::awaitable<Status> Sandboxes::join_user_network(SandboxState& sandbox, size_t number) {
  if (!has_resolver()) co_return cluster_.plane().usable();
  StoredEndpoint& endpoint = sandbox.endpoints[number];
  const auto network = user_networks_.all().find(endpoint.network);
  if (network == user_networks_.all().end())
    co_return fail(ErrorKind::not_found, "network " + endpoint.network + " not found");
  const StoredNetwork settings = network->second;
  const model::Ipv4 fixed = sandbox.attachment_to(endpoint.network).address;
  const bool may_try_another = !fixed && endpoint.handle.empty() && has_other_driver(endpoint);
  SKEP_CO_TRY(co_await move_default_route(sandbox));
  const drivers::JoinEndpoint join = network_join(sandbox, number);
  std::vector<model::Ipv4> busy;  // in use by other machines on that network
  while (true) {
    if (endpoint.address.empty()) {
      std::vector<model::Ipv4> taken = addresses_on(sandboxes_, endpoint.network);
      taken.insert(taken.end(), busy.begin(), busy.end());
      SKEP_CO_TRY_ASSIGN(endpoint.address, choose_bridge_address(settings, fixed, taken));
      endpoint.mac = model::chosen_mac(*sandbox.spec, endpoint.network);
    }
    Result<StoredEndpoint> made = co_await user_networks_.attach(endpoint, join);
    if (made) {
      endpoint = std::move(*made);
      break;
    }
    if (!may_try_another || made.error().kind != ErrorKind::busy ||
        busy.size() == kBusyAddressesMax)
      co_return fail(made.error());
    SKEP_CO_TRY(co_await remove_endpoint(*driver_of(endpoint).value(), endpoint, join.netns));
    busy.push_back(endpoint.cidr().address);
    endpoint.address.clear();
  }
  name_on_bridge(sandbox, endpoint);
  co_return co_await namespaces_.set_sysctls(sandbox.id.str(), sandbox.interfaces[number].sysctls);
}

asio::awaitable<Status> Sandboxes::claim_address(SandboxState& sandbox, size_t number) {
  StoredEndpoint& endpoint = sandbox.endpoints[number];
  const model::OverlayEndpoint request = address_request(sandbox, endpoint);
  Result<model::Cidr> address = fail(ErrorKind::not_found, "this node has left its cluster");
  if (!cluster_.alone) address = co_await overlay_addresses_.claim(request);
  if (!address) co_return fail(address.error().within("network " + network_name(endpoint.network)));
  set_address(sandbox, endpoint, *address);
  NetworkReconciler& network = cluster_.network(request.network);
  const auto deadline = base::mono_time() + kDescriptionWaitMax;
  while (!network.described() && base::mono_time() < deadline)
    co_await network.round_ended_within(deadline - base::mono_time());
  co_return Status();
}

// Reclaims a standalone container's overlay addresses and reattaches it. While this node counted as
// down, the leader may have given the addresses away or removed the networks.
asio::awaitable<Status> Sandboxes::attach_standalone_again(SandboxState& sandbox) {
  const SandboxId id = sandbox.id;
  const Endpoints before = sandbox.endpoints;
  for (size_t number = before.size() - 1; number > 0; --number) {
    const std::string& network = before[number].network;
    if (!model::NetworkId::parse(network)) continue;
    const Status kept = co_await claim_address(sandbox, number);
    if (kept) continue;
    const ErrorKind kind = kept.error().kind;
    if (kind != ErrorKind::conflict && kind != ErrorKind::not_found) co_return kept;
    base::log_warning("agent", "container " + sandbox.standalone->name + " loses its address on " +
                                   kept.error().message);
    SKEP_CO_TRY(co_await drop_endpoint(id, number));
    if (kind == ErrorKind::not_found || sandbox.attachment_to(network).address) continue;
    sandbox.endpoints.push_back(planned_on(network, id));
    describe(sandbox);
  }
  const Status attached = co_await attach_networks(sandbox);
  if (sandbox.endpoints != before && on_endpoints_changed)
    on_endpoints_changed(sandbox.standalone->id);
  co_return attached;
}

asio::awaitable<Result<Endpoints>> Sandboxes::change_networks(SandboxId id, model::TaskSpec spec) {
  const async::NameLocks::Guard lock = co_await locks_.hold(id.str());
  const SandboxState& sandbox = sandboxes_.at(id);
  const std::shared_ptr<const model::TaskSpec> before = sandbox.spec;
  const auto wanted = std::make_shared<const model::TaskSpec>(std::move(spec));
  const Status changed = co_await reshape(id, wanted);
  if (changed) co_return sandbox.endpoints;
  warn_on_error(co_await reshape(id, before), sandbox.standalone->name);
  co_return fail(changed.error());
}

asio::awaitable<Status> Sandboxes::reshape(SandboxId id,
                                           std::shared_ptr<const model::TaskSpec> wanted) {
  SandboxState& sandbox = sandboxes_.at(id);
  if (uses_resolver(sandbox))
    SKEP_CO_TRY(mark_resolver(id));  // programs remember their name server
  for (size_t number = sandbox.endpoints.size() - 1; number > 0; --number) {
    if (!model::joins(*wanted, sandbox.endpoints[number].network))
      SKEP_CO_TRY(co_await drop_endpoint(id, number));
  }
  for (const std::string& network : model::user_networks_of(*wanted)) {
    if (std::ranges::count(sandbox.endpoints, network, &StoredEndpoint::network) == 0)
      sandbox.endpoints.push_back(planned_on(network, id));
  }
  const drivers::JoinEndpoint before = bridge_join(sandbox);
  sandbox.spec = wanted;
  describe(sandbox);
  const drivers::JoinEndpoint join = bridge_join(sandbox);
  if (join != before) {
    // The settings of the bridge interface have changed, so detach it and attach it again. Keep its
    // address, because published ports and open connections use it.
    StoredEndpoint& own = sandbox.endpoints.front();
    SKEP_CO_TRY(co_await bridge_.detach(own, sandbox.client.netns));
    own.mac = model::chosen_mac(*sandbox.spec, model::kBridgeNetwork);
    SKEP_CO_TRY_ASSIGN(own, co_await bridge_.attach(own, join, own.address));
  }
  co_return co_await attach_networks(sandbox);
}

}  // namespace skep::agent
