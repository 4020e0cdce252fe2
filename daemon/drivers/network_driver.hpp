// Typed client for a network driver: the documents of skep/network.h as structs, its operations as
// coroutines.
//
// Translation only, as in runtime_driver.hpp. Endpoint operations are serialized by endpoint id and
// network operations by network id. A create precedes the joins that depend on it, because the
// caller awaits it first. All calls run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/model/result.hpp"
#include "daemon/drivers/numbered_change.hpp"
#include "daemon/drivers/restore_plan.hpp"

namespace skep::drivers {

class Plugin;

// The tunnel that carries a global network between nodes.
struct Tunnel {
  int64_t id = 0;
  int64_t port = 0;   // UDP
  std::string local;  // this node's IP
};

// How an encrypted network's packets travel.
struct Encryption {
  std::string address;  // this node's inner IP
  int64_t port = 0;     // UDP
};

// The public half of this node's key.
struct NodeKey {
  std::string public_key;
  std::string obstacle = {};  // why the node can't encrypt now; empty: it can
  bool operator==(const NodeKey&) const = default;
};

struct NetworkSubnet {
  std::string subnet;   // CIDR
  std::string gateway;  // IP
};

struct NetworkRequest {
  std::string network;  // id
  std::string name;
  std::string subnet;                          // CIDR; empty: the driver's choice, also below
  std::string gateway;                         // IP
  int64_t mtu = 0;                             // bytes
  std::map<std::string, std::string> options;  // the user's driver options
  bool ingress = false;
  std::optional<Tunnel> tunnel;
  std::vector<NetworkSubnet> more_subnets = {};
  bool internal = false;  // the node forwards nothing from or to it
  std::optional<Encryption> encryption = {};
};

struct CreatedNetwork {
  std::string handle;  // opaque JSON text, for its RestorePlan
  std::string subnet;
  std::string gateway;
  int64_t mtu = 0;
  std::string device;
};

struct EndpointRequest {
  std::string network;
  std::string endpoint;  // id
  std::string address;   // CIDR; empty: the driver picks
  std::string mac;       // empty: the driver picks
};

struct CreatedEndpoint {
  std::string handle;   // opaque JSON text, for its RestorePlan
  std::string address;  // CIDR
  std::string mac;
  std::string gateway;
};

struct JoinRequest {
  std::string network;
  std::string endpoint;
  std::string netns;               // path; caller creates it
  std::string interface = "eth0";  // wanted name
  bool default_route = true;
  bool isolated = false;
  bool confined = false;    // requires a MAC that begins with kConfinedMacPrefix
  bool sealed = false;      // it sends to the node only
  bool router = false;      // it may use others' addresses within the network
  bool peers_only = false;  // it sends nothing to the node
  bool operator==(const JoinRequest&) const = default;
};

// Balancers and firewall rules know a confined endpoint by it (skep/network.h).
inline constexpr const char* kConfinedMacPrefix = "02:43";

// An endpoint on another node.
struct Peer {
  std::string endpoint;
  std::string address;  // IP
  std::string mac;
  std::string node_address;
};

// A node with its IP, or a service with its virtual IP.
struct NamedAddress {
  std::string id;
  std::string address;
  std::vector<uint16_t> tunnel_ports = {};  // of a node; UDP
  uint16_t shared_port = 0;        // of a node: it takes the fabric's packets there too; 0: none
  std::string public_key = {};     // of a node; empty: it can't encrypt
  std::string inner_address = {};  // likewise
  bool behind_nat = false;         // set in this node's own entry only
};

struct ReachRequest {
  std::string network;  // the beacon's id
  std::string note;
  std::optional<Tunnel> tunnel = {};  // none: only the note is set
  std::optional<Encryption> encryption = {};
  std::string address = {};  // this node's IP, as the others have it
  std::vector<std::string> nodes = {};
};

// A node that answered a probe.
struct Reached {
  std::string node;
  uint32_t mtu = 0;  // bytes; 0: a packet of full size passed
  std::optional<std::string> note = {};
};

// In place of a network's id: the set of nodes and the rules that guard their tunnels.
inline constexpr const char* kNodesSet = "nodes";

struct NetworkListing {
  struct Network {
    std::string network;
    std::string subnet;
    std::string gateway;
    std::string device;
  };
  struct Endpoint {
    std::string network;
    std::string endpoint;
    std::string address;
    std::string mac;
  };
  std::vector<Network> networks;
  std::vector<Endpoint> endpoints;
};

class NetworkDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object.
  explicit NetworkDriver(Plugin& plugin);
  virtual ~NetworkDriver() = default;
  NetworkDriver(const NetworkDriver&) = delete;
  NetworkDriver& operator=(const NetworkDriver&) = delete;

  // Whether its networks span the cluster (capability "scope").
  virtual Reply<bool> is_global();

  // create and join fail with `unimplemented` if the request needs a capability that the driver
  // lacks.
  virtual Reply<CreatedNetwork> create(NetworkRequest request);
  virtual Reply<void> remove(std::string network);
  virtual Reply<CreatedEndpoint> endpoint_create(EndpointRequest request);
  virtual Reply<void> endpoint_remove(std::string network, std::string endpoint);
  virtual Reply<std::string> join(JoinRequest request);  // -> name of the interface
  virtual Reply<void> leave(std::string network, std::string endpoint, std::string netns);
  // An empty `endpoint` checks the whole network.
  virtual Reply<std::vector<std::string>> check(std::string network,
                                                std::string endpoint);  // -> drift
  virtual Reply<NetworkListing> list();

  // For global drivers. Each apply returns the generation in effect.
  virtual Reply<int64_t> peers_apply(std::string network, NumberedChange<Peer> change);
  virtual Reply<int64_t> nodes_apply(NumberedChange<NamedAddress> change);
  virtual Reply<int64_t> vips_apply(std::string network, NumberedChange<NamedAddress> change);
  virtual Reply<std::string> fabric(std::string network);  // -> JSON text, for the balancer
  // A driver without encryption has no key, and that is its obstacle.
  virtual Reply<NodeKey> key(std::string name);
  // Takes up to a second. Errors: unimplemented for a driver that can't probe.
  virtual Reply<std::vector<Reached>> reach(ReachRequest request);

  // skep.base/1: registers the source of the driver's objects and restores them, now and after each
  // driver restart (daemon/drivers/restore_plan.hpp). Sends each network's id and handle, then
  // those of its endpoints, and ends the restore phase.
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();
  // skep.base/1 restore_done, for when the plan didn't yet know all the objects.
  virtual Reply<void> restore_done(std::vector<std::string> ids);

 protected:
  // For test fakes in higher modules, which override every operation.
  NetworkDriver() = default;

 private:
  Plugin* plugin_ = nullptr;
};

}  // namespace skep::drivers
