// Creates, restores and sweeps the node's bridge and its endpoints.
// Setup order is always network, endpoint, interface. Teardown is the reverse.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/local_network.hpp"

#include <algorithm>
#include <utility>

#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {

LocalNetwork::LocalNetwork(asio::any_io_executor loop, drivers::NetworkDriver& driver, AgentDb& db,
                           const AgentOptions& options)
    : driver_(driver),
      db_(db),
      options_(options),
      id_(os::sha256_hex("network " + std::string(kName) + " of " + options.node_name)),
      made_(std::move(loop)) {}

StoredEndpoint LocalNetwork::planned(SandboxId sandbox) const {
  return {id_, os::sha256_hex("endpoint " + std::string(kName) + " of " + sandbox.str())};
}

asio::awaitable<Status> LocalNetwork::make() {
  drivers::CreateNetwork request;
  request.network = id_;
  request.name = request.driver = kName;
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedNetwork made, co_await driver_.create(request));
  StoredNetwork stored{id_, kName, made.handle, made.subnet, made.gateway, options_.clock()};
  stored.maker = driver_.identity();
  if (network_ && network_->handle == made.handle) co_return Status();  // a repair
  SKEP_CO_TRY(db_.put(stored));
  network_ = std::move(stored);
  co_return Status();
}

asio::awaitable<Status> LocalNetwork::ensure() {
  while (making_) co_await made_.changed();
  if (network_) co_return Status();
  making_ = true;
  Status done = co_await make();
  making_ = false;
  made_.notify();
  co_return done;
}

asio::awaitable<Result<StoredEndpoint>> LocalNetwork::attach(StoredEndpoint endpoint,
                                                             drivers::JoinEndpoint join,
                                                             std::string address) {
  SKEP_CO_TRY(co_await ensure());
  StoredEndpoint asked{endpoint.network, endpoint.endpoint, "", std::move(address), endpoint.mac};
  if (join.confined) {
    // The MAC's last four bytes come from the endpoint id, a hash that is as good as random.
    asked.mac = drivers::kConfinedMacPrefix;
    for (size_t at = 0; at < 8; at += 2) asked.mac += ":" + endpoint.endpoint.substr(at, 2);
  }
  Result<StoredEndpoint> made = co_await create_endpoint(driver_, asked);
  if (!made && made.error().kind == ErrorKind::not_found) {
    // The network disappeared (the driver was replaced). Recreate it, once.
    network_.reset();
    SKEP_CO_TRY(co_await ensure());
    made = co_await create_endpoint(driver_, asked);
  }
  if (!made || join.netns.empty()) co_return made;
  join.network = endpoint.network;
  join.endpoint = endpoint.endpoint;
  SKEP_CO_TRY(co_await driver_.join(join));
  co_return made;
}

asio::awaitable<Status> LocalNetwork::detach(StoredEndpoint endpoint, std::string netns_path) {
  return remove_endpoint(driver_, std::move(endpoint), std::move(netns_path));
}

asio::awaitable<Status> LocalNetwork::repair() {
  return network_ ? make() : ensure();
}

asio::awaitable<Status> LocalNetwork::rejoin(StoredEndpoint endpoint, drivers::JoinEndpoint join) {
  join.network = endpoint.network;
  join.endpoint = endpoint.endpoint;
  SKEP_CO_TRY(co_await create_endpoint(driver_, std::move(endpoint)));
  if (!join.netns.empty()) SKEP_CO_TRY(co_await driver_.join(join));
  co_return Status();
}

asio::awaitable<Status> LocalNetwork::replace_interface(StoredEndpoint endpoint,
                                                        drivers::JoinEndpoint join) {
  SKEP_CO_TRY(co_await driver_.leave(endpoint.network, endpoint.endpoint, join.netns));
  co_return co_await rejoin(std::move(endpoint), std::move(join));
}

// Lists what the driver must restore. Includes the node's bridge even if it isn't recreated yet.
drivers::RestorePlan LocalNetwork::plan(KnownEndpoints known) {
  restored_ = !known.endpoints.empty();
  drivers::RestorePlan plan{.ids = std::vector<std::string>()};
  std::optional<StoredNetwork> own;
  Result<std::vector<StoredNetwork>> networks = db_.networks();
  if (!networks) base::log_error("agent", networks.error().message);
  if (networks) {
    // The driver restores the bridges one by one, and its firewall has rules only for those
    // restored so far. A bridge later in the list is therefore briefly without rules. Put the
    // default bridge first, so that this doesn't happen to it.
    std::ranges::stable_sort(*networks, {}, &StoredNetwork::user_defined);
    for (StoredNetwork& network : *networks) {
      if (network.name != kName && !network.user_defined) continue;  // cluster-wide
      driver_.add_to(plan, network.id, network.handle, network.maker);
      if (network.id == id_) own = std::move(network);
    }
  }
  if (!own) plan.ids->push_back(id_);
  for (const StoredEndpoint& one : known.endpoints)
    driver_.add_to(plan, one.endpoint, one.handle, one.maker);
  if (!known.all || !networks) plan.ids.reset();
  plan.told = [this, own = std::move(own)](const std::string& id, const Status& back) {
    if (!back) base::log_warning("agent", "network object " + id + ": " + back.error().message);
    if (id != id_) return;
    network_ = back ? own : std::nullopt;
  };
  return plan;
}

asio::awaitable<void> LocalNetwork::restore(std::function<KnownEndpoints()> known) {
  drivers::RestoreSource source = [this, known = std::move(known)] { return plan(known()); };
  warn_on_error(co_await driver_.restore_from(std::move(source)), "networks are not restored yet");
  // Create the network now: users expect to see it before the first task, and that task then starts
  // sooner.
  warn_on_error(co_await ensure(), "network " + std::string(kName));
}

asio::awaitable<void> LocalNetwork::end_restore(std::vector<std::string> endpoints) {
  std::vector<std::string> ids = std::move(endpoints);
  if (const Result<std::vector<StoredNetwork>> networks = db_.networks()) {
    for (const StoredNetwork& network : *networks) ids.push_back(network.id);
  }
  ids.push_back(id_);  // recreated by now, if it wasn't restored
  const Status done = co_await driver_.restore_done(std::move(ids));
  warn_on_error(unless_unimplemented(done), "the network driver did not end its restore");
}

asio::awaitable<Result<StoredEndpoint>> LocalNetwork::adopt(StoredEndpoint endpoint,
                                                            std::string address, std::string mac) {
  SKEP_CO_TRY(co_await ensure());
  restored_ = true;
  endpoint.address = std::move(address);
  endpoint.mac = std::move(mac);
  co_return co_await create_endpoint(driver_, std::move(endpoint));
}

asio::awaitable<void> LocalNetwork::sweep(std::function<std::set<std::string>()> wanted) {
  const Result<drivers::NetworkList> all = co_await driver_.list();
  if (!all) co_return;
  const std::set<std::string> kept = wanted();
  for (const drivers::ListedEndpoint& endpoint : all->endpoints) {
    if (endpoint.network != id_ || kept.contains(endpoint.endpoint)) continue;
    base::log_info("agent", "endpoint " + endpoint.endpoint + " belongs to no task and is removed");
    const StoredEndpoint stale{endpoint.network, endpoint.endpoint};
    warn_on_error(co_await detach(stale, ""));
  }
}

std::optional<Networks::Local> LocalNetwork::description() const {
  if (!network_) return std::nullopt;
  return Networks::Local{network_->id,     network_->name,    "bridge",
                         network_->subnet, network_->gateway, network_->created_at};
}

asio::awaitable<Result<LocalNetwork::Device>> LocalNetwork::device() {
  SKEP_CO_TRY(co_await ensure());
  SKEP_CO_TRY_ASSIGN(const drivers::NetworkList all, co_await driver_.list());
  for (const drivers::ListedNetwork& one : all.networks) {
    const std::optional<model::Cidr> subnet = model::Cidr::parse(one.subnet);
    if (one.network != id_ || !subnet) continue;
    co_return Device{one.device, one.gateway + "/" + std::to_string(subnet->prefix)};
  }
  network_.reset();
  co_return fail(ErrorKind::unavailable, "the driver of the node's bridge doesn't list it");
}

asio::awaitable<Result<StoredEndpoint>> create_endpoint(drivers::NetworkDriver& driver,
                                                        StoredEndpoint endpoint) {
  const drivers::CreateEndpoint request{endpoint.network, endpoint.endpoint, endpoint.address,
                                        endpoint.mac};
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedEndpoint made, co_await driver.endpoint_create(request));
  endpoint.handle = made.handle;
  endpoint.maker = driver.identity();
  endpoint.address = made.address;
  endpoint.mac = made.mac;
  endpoint.gateway = made.gateway;
  co_return endpoint;
}

asio::awaitable<Status> remove_endpoint(drivers::NetworkDriver& driver, StoredEndpoint endpoint,
                                        std::string netns) {
  const Status left = co_await driver.leave(endpoint.network, endpoint.endpoint, std::move(netns));
  if (!left && left.error().kind != ErrorKind::not_found) co_return left;
  const Status removed = co_await driver.endpoint_remove(endpoint.network, endpoint.endpoint);
  if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  co_return Status();
}

}  // namespace skep::agent
