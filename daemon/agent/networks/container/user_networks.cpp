// Creates and removes users' local networks, and chooses their subnets and addresses.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/container/user_networks.hpp"

#include <algorithm>
#include <utility>

#include "core/allocator/networks.hpp"
#include "core/base/text.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/networks/local_network.hpp"
#include "daemon/drivers/balancer_driver.hpp"

namespace skep::agent {
namespace {

constexpr const char* kNetworksLock = "networks";
constexpr uint8_t kChosenBridgePrefix = 20;

Status validate_local(const model::NetworkSpec& spec) {
  SKEP_TRY(model::validate_network_spec(spec));
  if (model::is_node_network(spec.name) || spec.name == model::kNoNetwork ||
      spec.name == drivers::kIngressScope) {
    return fail(ErrorKind::denied,
                spec.name + " is a pre-defined network and cannot be created; choose another name");
  }
  const auto lacks = [](const std::string& what) {
    return fail(ErrorKind::unimplemented, "not implemented yet: " + what + " of a local network");
  };
  if (!spec.more_subnets.empty()) return lacks("a second subnet");
  if (spec.driver != model::kBridgeNetwork) return {};  // the driver checks its own options
  for (const auto& [key, value] : spec.options) {
    if (key != model::kMtuOption) return lacks("the option " + key.substr(0, 200));
  }
  return {};
}

drivers::CreateNetwork local_request(const StoredNetwork& network) {
  drivers::CreateNetwork request;
  request.network = network.id;
  request.name = network.name;
  request.subnet = network.subnet;
  request.gateway = network.gateway;
  const bool is_bridge = network.driver.empty();
  request.driver = is_bridge ? model::kBridgeNetwork : network.driver;
  request.internal = is_bridge || network.internal;
  if (!is_bridge) request.options = network.options;
  const auto mtu = network.options.find(std::string(model::kMtuOption));
  if (mtu != network.options.end())
    request.mtu = model::parse_number<uint32_t>(mtu->second).value_or(0);
  return request;
}

tl::unexpected<Error> no_local_network(const std::string& id) {
  return fail(ErrorKind::not_found, "network " + id + " not found");
}

}  // namespace

Result<model::Cidr> choose_bridge_subnet(model::Cidr asked, const SubnetsInUse& used,
                                         const std::vector<model::Cidr>& pools) {
  if (asked) {
    std::vector<model::Cidr> taken = used.routes;
    std::erase_if(taken, [&](model::Cidr route) { return route.prefix < asked.prefix; });
    taken.insert(taken.end(), used.networks.begin(), used.networks.end());
    for (const model::Cidr other : taken) {
      if (!other.overlaps(asked)) continue;
      return fail(ErrorKind::denied, "the subnet " + asked.str() + " overlaps " + other.str() +
                                         ", which is in use on this node; choose another subnet");
    }
    return asked;
  }
  for (const model::Cidr pool : pools) {
    model::Cidr next{pool.address, std::max(pool.prefix, kChosenBridgePrefix)};
    const auto overlaps = [&next](model::Cidr other) { return other.overlaps(next); };
    for (; pool.contains(next.address); next.address.bits = next.last().bits + 1) {
      if (std::ranges::none_of(used.networks, overlaps) &&
          std::ranges::none_of(used.routes, overlaps)) {
        return next;
      }
    }
  }
  return fail(ErrorKind::exhausted,
              "no subnet is left for a bridge network; remove unused networks, or give a subnet");
}

Result<std::string> choose_bridge_address(const StoredNetwork& network, model::Ipv4 fixed,
                                          const std::vector<model::Ipv4>& taken) {
  const model::Cidr subnet = model::Cidr::parse(network.subnet).value_or(model::Cidr());
  for (const auto& [name, address] : network.auxiliary) {
    if (address != fixed.str()) continue;
    return fail(ErrorKind::conflict, address + " is an auxiliary address of network " +
                                         network.name + "; choose another");
  }
  if (fixed) return model::Cidr{fixed, subnet.prefix}.str();
  if (network.driver.empty() && !network.ip_range && network.auxiliary.empty())
    return std::string();
  allocator::NumberPool free = allocator::host_addresses(
      {.spec = {.ip_range = network.ip_range, .auxiliary = network.auxiliary},
       .subnet = subnet,
       .gateway = model::Ipv4::parse(network.gateway).value_or(model::Ipv4())});
  for (const model::Ipv4 address : taken) {
    if (address) free.remove(address.bits);
  }
  if (const auto next = free.next_after(0)) return model::Cidr{{*next}, subnet.prefix}.str();
  return fail(ErrorKind::exhausted, "no address is left in the range of network " + network.name +
                                        "; stop a container, or choose an address with --ip");
}

UserNetworks::UserNetworks(asio::any_io_executor loop, const NetworkDrivers& drivers, AgentDb& db,
                           const AgentOptions& options)
    : drivers_(drivers), db_(db), options_(options), locks_(std::move(loop)) {}

Result<drivers::NetworkDriver*> UserNetworks::driver_of(const StoredNetwork& network) const {
  if (network.driver.empty()) return &drivers_.local;
  return drivers_.other(network.driver);
}

Result<drivers::NetworkDriver*> UserNetworks::driver_of(const std::string& id) const {
  if (!networks_.contains(id)) return &drivers_.local;  // it answers not_found
  return driver_of(networks_.at(id));
}

Status UserNetworks::load() {
  SKEP_TRY_ASSIGN(const std::vector<StoredNetwork> rows, db_.networks());
  for (const StoredNetwork& row : rows) {
    if (row.user_defined) networks_[row.id] = row;
  }
  return {};
}

asio::awaitable<Result<std::string>> UserNetworks::create(model::NetworkSpec spec,
                                                          SubnetsInUse used) {
  SKEP_CO_TRY(validate_local(spec));
  const async::NameLocks::Guard lock = co_await locks_.hold(kNetworksLock);
  if (networks_.size() >= kCountMax) {
    co_return fail(ErrorKind::exhausted, "a node can have at most " + std::to_string(kCountMax) +
                                             " bridge networks; remove unused ones");
  }
  for (const auto& [id, other] : networks_) {
    if (other.name == spec.name)
      co_return fail(ErrorKind::conflict, "network with name " + spec.name + " already exists");
    if (const auto theirs = model::Cidr::parse(other.subnet)) used.networks.push_back(*theirs);
  }
  SKEP_CO_TRY_ASSIGN(const model::Cidr subnet,
                     choose_bridge_subnet(spec.subnet, used, options_.bridge_pools));
  StoredNetwork network;
  SKEP_CO_TRY_ASSIGN(network.id, random_hex_id());
  network.name = spec.name;
  network.subnet = subnet.str();
  network.gateway = spec.gateway ? spec.gateway.str() : "";
  if (spec.driver != model::kBridgeNetwork) {
    network.driver = spec.driver;
    if (!spec.gateway) network.gateway = model::Ipv4{subnet.address.bits + 1}.str();
  }
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, driver_of(network));
  network.maker = driver->identity();
  network.created_at = options_.clock();
  network.user_defined = true;
  network.internal = spec.internal;
  network.attachable = spec.attachable;
  network.ip_range = spec.ip_range;
  network.auxiliary = std::move(spec.auxiliary);
  network.labels = std::move(spec.labels);
  network.options = std::move(spec.options);
  const drivers::CreateNetwork request = local_request(network);
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedNetwork made, co_await driver->create(request));
  network.handle = made.handle;
  network.gateway = made.gateway;
  const Status stored = co_await db_.disk().confirm(db_.put(network));
  if (!stored) {
    warn_on_error(db_.remove_network(network.id));  // it is listed if the write failed late
    SKEP_CO_TRY(co_await driver->remove(network.id));
    co_return fail(stored.error());
  }
  networks_[network.id] = network;
  co_return network.id;
}

asio::awaitable<Status> UserNetworks::remove(std::string id) {
  const async::NameLocks::Guard lock = co_await locks_.hold(kNetworksLock);
  if (!networks_.contains(id)) co_return no_local_network(id);
  if (const auto driver = driver_of(id)) SKEP_CO_TRY(co_await (*driver)->remove(id));
  SKEP_CO_TRY(co_await db_.disk().confirm(db_.remove_network(id)));
  networks_.erase(id);
  co_return Status();
}

asio::awaitable<Status> UserNetworks::repair(std::string id) {
  const async::NameLocks::Guard lock = co_await locks_.hold(kNetworksLock);
  if (!networks_.contains(id)) co_return no_local_network(id);
  const drivers::CreateNetwork request = local_request(networks_.at(id));
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, driver_of(id));
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedNetwork made, co_await driver->create(request));
  StoredNetwork& network = networks_.at(id);
  if (network.handle == made.handle && network.maker == driver->identity()) co_return Status();
  network.handle = made.handle;
  network.maker = driver->identity();
  co_return db_.put(network);
}

asio::awaitable<Result<std::vector<std::string>>> UserNetworks::check(std::string id) const {
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, driver_of(id));
  co_return co_await driver->check(id, "");
}

asio::awaitable<Result<StoredEndpoint>> UserNetworks::attach(StoredEndpoint endpoint,
                                                             drivers::JoinEndpoint join) {
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, driver_of(endpoint.network));
  Result<StoredEndpoint> made = co_await create_endpoint(*driver, endpoint);
  if (!made && made.error().kind == ErrorKind::not_found) {  // the driver couldn't restore it
    SKEP_CO_TRY(co_await repair(endpoint.network));
    made = co_await create_endpoint(*driver, endpoint);
  }
  if (made) SKEP_CO_TRY(co_await driver->join(join));
  co_return made;
}

}  // namespace skep::agent
