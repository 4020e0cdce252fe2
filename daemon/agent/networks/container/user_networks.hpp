// The local networks that users have created on this node: bridges, and those of other drivers.
//
// Each is a row of agent.db, from which its driver gets it back after a restart or a reboot. A row
// is written after the driver's answer: a network without a row is removed at the next start. The
// node forwards nothing from or to a user's bridge, whether or not the user called it internal.
// Its containers reach the outside through the node's own bridge, as tasks do
// (docs/internals/networks.md#sandboxes). Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <map>
#include <string>
#include <vector>

#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/networks/network_drivers.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/name_locks.hpp"

namespace skep::agent {

// What a new bridge's subnet must avoid.
struct SubnetsInUse {
  std::vector<model::Cidr> networks;  // skep's
  std::vector<model::Cidr> routes;    // the machine's, and the addresses of the cluster's nodes
};

// Chooses a new bridge's subnet: `asked` if set, or else the first free /20 in `pools` (a smaller
// pool is taken whole). Pure. Errors: exhausted; denied, as in Docker, if `asked` overlaps a
// network or a route of the node. Routes that are wider than `asked` don't count as overlaps.
Result<model::Cidr> choose_bridge_subnet(model::Cidr asked, const SubnetsInUse& used,
                                         const std::vector<model::Cidr>& pools);

// Chooses a new endpoint's address, as a CIDR. It is `fixed` if that is set, or else the lowest
// address in the network's range that is neither one of the network's auxiliary addresses nor in
// `taken`. Returns "" if the driver may choose any address. Has no side effects. Errors: conflict;
// exhausted.
Result<std::string> choose_bridge_address(const StoredNetwork& network, model::Ipv4 fixed,
                                          const std::vector<model::Ipv4>& taken);

class UserNetworks {
 public:
  static constexpr size_t kCountMax = 200;  // the audit checks each, every few seconds

  // The references must outlive this object.
  UserNetworks(asio::any_io_executor loop, const NetworkDrivers& drivers, AgentDb& db,
               const AgentOptions& options);

  // Loads the networks from agent.db. Fails if the database can't be read.
  Status load();
  const std::map<std::string, StoredNetwork>& all() const { return networks_; }  // by id
  // The driver of the network `id`. Errors: not_found, if it is no longer configured.
  Result<drivers::NetworkDriver*> driver_of(const std::string& id) const;

  // Creates a network and returns its id. Errors: invalid; unimplemented if a setting isn't
  // supported; conflict if the name is taken; exhausted if the node has too many networks; any
  // error of choose_bridge_subnet(), the driver or the database.
  asio::awaitable<Result<std::string>> create(model::NetworkSpec spec, SubnetsInUse used);
  // Removes the network from the driver and from agent.db. Errors: not_found, or an error of
  // either removal. The driver refuses while the network has endpoints.
  asio::awaitable<Status> remove(std::string id);
  // Recreates any missing kernel state of the network. Errors: not_found; the driver's.
  asio::awaitable<Status> repair(std::string id);

  // Creates the endpoint, reusing its stored address if it has one, and connects it to the
  // container's namespace. Errors: as repair().
  asio::awaitable<Result<StoredEndpoint>> attach(StoredEndpoint endpoint,
                                                 drivers::JoinEndpoint join);
  // Asks the network's driver to compare the kernel's state with what it has set up. Returns one
  // message for each difference.
  asio::awaitable<Result<std::vector<std::string>>> check(std::string id) const;

 private:
  Result<drivers::NetworkDriver*> driver_of(const StoredNetwork& network) const;

  const NetworkDrivers& drivers_;
  AgentDb& db_;
  const AgentOptions& options_;
  std::map<std::string, StoredNetwork> networks_;
  async::NameLocks locks_;  // a single lock: networks are created and removed one at a time
};

}  // namespace skep::agent
