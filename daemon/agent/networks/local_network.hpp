// The node-local network, "bridge", and its endpoints.
//
// The network is created at first startup (or by the first task, if that fails) and survives
// restarts. Its id is derived from the node's name, so nothing is persisted before creation.
// Endpoint ids are derived from the sandbox. An attached container has an address and an outbound
// route, and is listed by endpoints(). All operations are idempotent and may be repeated after a
// crash. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/networks/networks.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/network_driver.hpp"

namespace skep::agent {

// create_endpoint() and remove_endpoint() work for the networks of any driver, and pass on
// the driver's errors.

// Creates the endpoint in the driver, with its address and MAC if they are set. Returns it with the
// driver's response filled in.
asio::awaitable<Result<StoredEndpoint>> create_endpoint(drivers::NetworkDriver& driver,
                                                        StoredEndpoint endpoint);

// Takes the interface out of `netns` (a path; may be empty) and frees the endpoint.
// Removing something that no longer exists succeeds.
asio::awaitable<Status> remove_endpoint(drivers::NetworkDriver& driver, StoredEndpoint endpoint,
                                        std::string netns);

class LocalNetwork {
 public:
  static constexpr const char* kName = "bridge";

  LocalNetwork(asio::any_io_executor loop, drivers::NetworkDriver& driver, AgentDb& db,
               const AgentOptions& options);
  ~LocalNetwork() { driver_.forget_source(); }

  // The record for the sandbox's endpoint on this bridge, with only its ids set. Calls no driver.
  StoredEndpoint planned(SandboxId sandbox) const;
  // Creates the network and endpoint if needed, and adds the interface as `join` specifies. The
  // result has the driver's handle and addresses. Here and in rejoin(), a `join` without a
  // namespace adds no interface. The driver chooses the IP address if `address` is empty, and the
  // MAC if `endpoint.mac` is empty.
  asio::awaitable<Result<StoredEndpoint>> attach(StoredEndpoint endpoint,
                                                 drivers::JoinEndpoint join, std::string address);
  // Removes an endpoint's interface, and adds it again as `join` specifies. Its addresses stay.
  asio::awaitable<Status> replace_interface(StoredEndpoint endpoint, drivers::JoinEndpoint join);
  // Removes an endpoint and its interface.
  asio::awaitable<Status> detach(StoredEndpoint endpoint, std::string netns_path);

  // Checks the bridge and its endpoints for drift, and returns one message for each difference.
  asio::awaitable<Result<std::vector<std::string>>> check() const { return driver_.check(id_, ""); }
  // These repair drift by repeating the driver calls that created the network or attached an
  // endpoint. Addresses don't change.
  asio::awaitable<Status> repair();
  asio::awaitable<Status> rejoin(StoredEndpoint endpoint, drivers::JoinEndpoint join);
  // Whether the driver has restored endpoints since the last call. They need a rejoin() before the
  // driver can check them for drift.
  bool take_restored() { return std::exchange(restored_, false); }

  struct KnownEndpoints {
    std::vector<StoredEndpoint> endpoints;
    bool all = false;  // complete list: the driver may remove any others
  };
  // Restores the driver's state, now and after each driver restart. `known` lists the endpoints to
  // restore, so it is kept and called again at each restart. Also creates the network if it is
  // missing; a failure to create it is logged, and attach() retries.
  asio::awaitable<void> restore(std::function<KnownEndpoints()> known);
  // Tells the driver that this list of endpoints is complete, so it may remove any others.
  asio::awaitable<void> end_restore(std::vector<std::string> endpoints);
  // Registers an endpoint that the driver has forgotten but whose interface still exists with this
  // address. The interface is not modified.
  asio::awaitable<Result<StoredEndpoint>> adopt(StoredEndpoint endpoint, std::string address,
                                                std::string mac);
  // Lists this network's endpoints, and removes those that aren't in the set that `wanted` returns.
  // `wanted` is called after the listing, so that tasks that started meanwhile keep their
  // endpoints.
  asio::awaitable<void> sweep(std::function<std::set<std::string>()> wanted);

  std::optional<Networks::Local> description() const;
  // The node's own interface on this network.
  struct Device {
    std::string name;
    std::string address;  // CIDR
  };
  asio::awaitable<Result<Device>> device();

 private:
  asio::awaitable<Status> ensure();
  asio::awaitable<Status> make();
  drivers::RestorePlan plan(KnownEndpoints known);

  drivers::NetworkDriver& driver_;
  AgentDb& db_;
  const AgentOptions& options_;
  std::string id_;
  std::optional<StoredNetwork> network_;  // known to exist
  bool restored_ = false;
  bool making_ = false;
  async::Signal made_;
};

}  // namespace skep::agent
