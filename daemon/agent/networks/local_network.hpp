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
  // Creates the network and the endpoint if needed, and adds the endpoint's interface to the
  // namespace `join.netns`. If that path is empty, no interface is added; this also holds for
  // rejoin(). The driver chooses the IP address if `address` is empty, and the MAC if
  // `endpoint.mac` is empty. Returns the endpoint with its addresses and its handle (the driver's
  // own data about it).
  asio::awaitable<Result<StoredEndpoint>> attach(StoredEndpoint endpoint,
                                                 drivers::JoinEndpoint join, std::string address);
  // Removes an endpoint's interface, and adds it again as `join` specifies. Its addresses stay.
  asio::awaitable<Status> replace_interface(StoredEndpoint endpoint, drivers::JoinEndpoint join);
  // Removes an endpoint and its interface.
  asio::awaitable<Status> detach(StoredEndpoint endpoint, std::string netns_path);

  // Compares the bridge and its endpoints in the kernel with what skep has set up, and returns one
  // message for each difference.
  asio::awaitable<Result<std::vector<std::string>>> check() const { return driver_.check(id_, ""); }
  // Which of these ports the node's firewall closes.
  asio::awaitable<Result<std::vector<drivers::ClosedPort>>> firewall_check(
      std::vector<drivers::NodePort> ports) const {
    return driver_.firewall_check(id_, std::move(ports));
  }
  // Call these if the kernel's state no longer matches what skep has set up. repair() repeats the
  // driver calls that created the network, and rejoin() those that attached an endpoint. Addresses
  // don't change.
  asio::awaitable<Status> repair();
  asio::awaitable<Status> rejoin(StoredEndpoint endpoint, drivers::JoinEndpoint join);
  // Whether, since the last call, the driver was told about endpoints that already existed, as
  // happens after it restarts. The driver can't check such an endpoint against the kernel's state
  // until rejoin() has been called for it.
  bool take_restored() { return std::exchange(restored_, false); }

  struct KnownEndpoints {
    std::vector<StoredEndpoint> endpoints;
    bool all = false;  // complete list: the driver may remove any others
  };
  // Tells the driver which networks and endpoints exist, now and after each restart of the driver.
  // The callback `known` is stored, and is called each time to list the endpoints. Also creates
  // this network if it is missing. If the creation fails, the error is logged and attach() tries
  // again.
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
