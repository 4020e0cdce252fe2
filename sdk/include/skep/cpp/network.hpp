// A network driver in C++: derive from NetworkDriver, override its operations, and end with
// SKEP_PLUGIN.
//
// skep/network.h specifies each operation; the structs here have the same members. Ipv4Subnet
// provides the arithmetic that every IPv4 driver needs. The driver itself must ensure that create
// and endpoint_create return the same reply for the same arguments and SKEP_E_EXISTS for different
// ones, and that its links outlive it. It finds them by names derived from the host's ids, so it
// can remove even links that it no longer remembers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <arpa/inet.h>

#include <array>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "skep/cpp/base.hpp"
#include "skep/cpp/numbered.hpp"
#include "skep/network.h"

namespace skep::sdk {

struct NetworkCapabilities {
  std::string scope = "local";
  bool several_subnets = false;  // it honours CreateNetwork::more_subnets
  bool confinement = false;      // it honours JoinEndpoint::confined
  bool encryption = false;       // it has key(), and honours CreateNetwork::encryption
};

// The tunnel that carries a global network between nodes.
struct Tunnel {
  int64_t id = 0;
  int64_t port = 0;        // UDP
  std::string local = {};  // this node's address

  bool operator==(const Tunnel&) const = default;
};

// How an encrypted network's packets travel.
struct Encryption {
  std::string address = {};  // this node's inner one
  int64_t port = 0;          // UDP, of the encrypted packets

  bool operator==(const Encryption&) const = default;
};

// The public half of this node's key.
struct NodeKey {
  std::string public_key = {};
  std::string obstacle = {};  // why the node can't encrypt now; empty: it can
};

// An endpoint on another node.
struct Peer {
  std::string endpoint = {};
  std::string address = {};
  std::string mac = {};
  std::string node_address = {};
};

// A node with its address, or a service with its virtual IP.
struct NamedAddress {
  std::string id = {};
  std::string address = {};
  std::vector<int64_t> tunnel_ports = {};  // of a node; UDP
  int64_t shared_port = 0;  // of a node: it takes the fabric's packets there too; 0: none
  std::string public_key = {};             // of a node; empty: it can't encrypt
  std::string inner_address = {};          // likewise
  bool behind_nat = false;  // set in this node's own entry only
};

// How a balancer sends packets to other nodes.
struct Fabric {
  std::string kind = {};
  std::string device = {};
  std::string address = {};
  int64_t mtu = 0;
  std::string netns = {};  // empty: the node's
};

struct NetworkSubnet {
  std::string subnet = {};
  std::string gateway = {};

  bool operator==(const NetworkSubnet&) const = default;
};

struct CreateNetwork {
  std::string network = {};
  std::string name = {};
  std::string subnet = {};  // empty: the driver chooses; gateway too
  std::string gateway = {};
  std::optional<int64_t> mtu = std::nullopt;
  TextMap options = {};
  bool ingress = false;
  std::optional<Tunnel> tunnel = std::nullopt;
  std::vector<NetworkSubnet> more_subnets = {};
  std::optional<Encryption> encryption = std::nullopt;

  bool operator==(const CreateNetwork&) const = default;
};

struct CreatedNetwork {
  json handle = json::object();  // passed back to restore; include a version number
  std::string subnet = {};
  std::string gateway = {};
  int64_t mtu = 0;
  std::string device = {};
};

struct Reach {
  std::string network = {};  // the beacon's id
  std::string note = {};
  std::optional<Tunnel> tunnel = std::nullopt;  // none: only the note is set
  std::optional<Encryption> encryption = std::nullopt;
  std::string address = {};  // this node's, as the others have it
  std::vector<std::string> nodes = {};
};

struct Reached {
  std::string node = {};
  int64_t mtu = 0;  // 0: a packet of full size passed
  std::optional<std::string> note = std::nullopt;
};

struct CreateEndpoint {
  std::string network = {};
  std::string endpoint = {};
  std::string address = {};  // with a prefix; empty: the driver chooses; mac too
  std::string mac = {};
};

struct CreatedEndpoint {
  json handle = json::object();
  std::string address = {};
  std::string mac = {};
  std::string gateway = {};
};

struct JoinEndpoint {
  std::string network = {};
  std::string endpoint = {};
  std::string netns = {};
  std::string interface = {};
  bool default_route = true;
  bool isolated = false;
  bool confined = false;
  bool router = false;
};

struct LeaveEndpoint {
  std::string network = {};
  std::string endpoint = {};
  std::string netns = {};  // empty: as in join
};

struct ListedNetwork {
  std::string network = {};
  std::string subnet = {};
  std::string gateway = {};
  std::string device = {};
};

struct ListedEndpoint {
  std::string network = {};
  std::string endpoint = {};
  std::string address = {};
  std::string mac = {};
};

struct NetworkList {
  std::vector<ListedNetwork> networks = {};
  std::vector<ListedEndpoint> endpoints = {};
};

struct RestoreNetworkObject {
  std::string id = {};  // a network or an endpoint; the handle says which
  json handle = {};     // null if the reply that carried it was lost
};

// The addresses of an IPv4 subnet, as numbers in host byte order.
struct Ipv4Subnet {
  uint32_t first = 0;  // network address
  int prefix = 0;

  // Parses "10.1.2.0/24". The prefix must be 8 to 30, with no host bits set. Otherwise throws
  // SKEP_E_INVALID, naming `member`.
  static Ipv4Subnet read(const std::string& text, const std::string& member) {
    const size_t slash = text.find('/');
    const std::string length = slash == std::string::npos ? "" : text.substr(slash + 1);
    const std::optional<uint32_t> address = number_of(text.substr(0, slash));
    Ipv4Subnet subnet;
    if ((length.size() == 1 || length.size() == 2) &&
        length.find_first_not_of("0123456789") == std::string::npos) {
      subnet.prefix = std::stoi(length);
    }
    if (!address || subnet.prefix < 8 || subnet.prefix > 30 ||
        (*address & (subnet.size() - 1)) != 0) {
      throw Failure(SKEP_E_INVALID,
                    "\"" + member + "\" must be an IPv4 subnet with a prefix from 8 to 30");
    }
    subnet.first = *address;
    return subnet;
  }
  static std::optional<uint32_t> number_of(const std::string& address) {
    in_addr number = {};
    if (inet_pton(AF_INET, address.c_str(), &number) != 1) return std::nullopt;
    return ntohl(number.s_addr);
  }
  static std::string text_of(uint32_t address) {
    return std::to_string(address >> 24) + "." + std::to_string(address >> 16 & 255) + "." +
           std::to_string(address >> 8 & 255) + "." + std::to_string(address & 255);
  }

  uint32_t size() const { return uint32_t{1} << (32 - prefix); }
  uint32_t last() const { return first + (size() - 1); }  // the broadcast address
  // Whether it is a usable host address.
  bool is_host(uint32_t address) const { return address > first && address < last(); }
  bool overlaps(const Ipv4Subnet& other) const {
    return first <= other.last() && other.first <= last();
  }
  std::string text() const { return text_of(first) + "/" + std::to_string(prefix); }
  // "10.1.2.3/24"
  std::string text_of_host(uint32_t address) const {
    return text_of(address) + "/" + std::to_string(prefix);
  }
};

// Derives an interface name from an object's id: at most 15 bytes, and stable across restarts. The
// chance of a collision among 300 ids is 1e-10. `mark` has three letters.
inline std::string interface_name(const char* mark, const std::string& id) {
  uint64_t hash = 0xcbf29ce484222325u;
  for (const char c : id) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3u;
  std::array<char, 16> name{};
  std::snprintf(name.data(), name.size(), "%.3s%012llx", mark,
                static_cast<unsigned long long>(hash >> 16));
  return name.data();
}

class NetworkDriver : public BaseDriver {
 public:
  static constexpr const char* plugin_interfaces = SKEP_BASE_1 " " SKEP_NETWORK_1;

  virtual NetworkCapabilities capabilities() { return {}; }
  virtual CreatedNetwork create(const CreateNetwork& request) = 0;
  // SKEP_E_NOTFOUND counts as success, here and in endpoint_remove and leave.
  virtual void remove(const std::string& network) = 0;
  virtual CreatedEndpoint endpoint_create(const CreateEndpoint& request) = 0;
  virtual void endpoint_remove(const std::string& network, const std::string& endpoint) = 0;
  // The name of the interface in the namespace.
  virtual std::string join(const JoinEndpoint& request) = 0;
  virtual void leave(const LeaveEndpoint& request) = 0;
  // One message per difference in the kernel. An empty `endpoint` means the whole network with all
  // its joined endpoints. Read-only: the host repairs by repeating the other calls.
  virtual std::vector<std::string> check(const std::string& network,
                                         const std::string& endpoint) = 0;
  virtual NetworkList list() = 0;
  // After a start, for each object that the host knows, networks before their endpoints.
  // SKEP_E_NOTFOUND if it is gone.
  virtual void restore(const RestoreNetworkObject& request) = 0;

  // For global drivers only. Each apply returns the generation now in force; see Apply::step.
  virtual int64_t peers_apply(const Apply<Peer>&) { throw not_global(); }
  virtual int64_t nodes_apply(const Apply<NamedAddress>&) { throw not_global(); }
  virtual int64_t vips_apply(const Apply<NamedAddress>&) { throw not_global(); }
  virtual Fabric fabric(const std::string& /*network*/) { throw not_global(); }
  virtual NodeKey key(const std::string& /*name*/) { throw not_global(); }
  // Optional. Without it, this node counts as neither reachable nor unreachable.
  virtual std::vector<Reached> reach(const Reach&) { throw not_global(); }

  template <class D>
  static const void* table_of(std::string_view id) {
    if (id == SKEP_BASE_1) return base_table<D>();
    return id == SKEP_NETWORK_1 ? network_table<D>() : nullptr;
  }

 private:
  using Me = NetworkDriver;
  template <class D>
  static const skep_network_1* network_table() {
    static const skep_network_1 table = {
        sizeof table,
        0,
        op<&Me::call_create>,
        op<&Me::call_remove>,
        op<&Me::call_endpoint_create>,
        op<&Me::call_endpoint_remove>,
        op<&Me::call_join>,
        op<&Me::call_leave>,
        op<&Me::call_check>,
        op<&Me::call_list>,
        if_overridden<&D::peers_apply, &Me::peers_apply, &Me::call_peers_apply>(),
        if_overridden<&D::nodes_apply, &Me::nodes_apply, &Me::call_nodes_apply>(),
        if_overridden<&D::vips_apply, &Me::vips_apply, &Me::call_vips_apply>(),
        if_overridden<&D::fabric, &Me::fabric, &Me::call_fabric>(),
        if_overridden<&D::key, &Me::key, &Me::call_key>(),
        if_overridden<&D::reach, &Me::reach, &Me::call_reach>()};
    return &table;
  }

  static Failure not_global() { return Failure(SKEP_E_UNIMPLEMENTED, "this driver is not global"); }
  static std::string ipv4(const Members& members, std::string_view name) {
    std::string text = members.text(name);
    const std::optional<uint32_t> number = Ipv4Subnet::number_of(text);
    if (number && Ipv4Subnet::text_of(*number) == text) return text;
    throw Failure(SKEP_E_INVALID, "\"" + members.path_to(name) + "\" must be an IPv4 address");
  }
  static Peer read_peer(const Members& peer) {
    return {peer.id("endpoint"), ipv4(peer, "address"), peer.text("mac"),
            ipv4(peer, "node_address")};
  }
  static NamedAddress read_node(const Members& node) {
    const auto port = [](const Members& tunnel) { return tunnel.integer_within("port", 1, 65535); };
    return {node.id("node"), ipv4(node, "address"), node.objects("tunnels", port),
 node.has("shared_port") ? node.integer_within("shared_port", 1, 65534) : 0,
            node.text("public_key", ""),
            node.has("inner_address") ? ipv4(node, "inner_address") : "",
            node.boolean("behind_nat", false)};
  }
  static NamedAddress read_vip(const Members& vip) {
    return {vip.id("service"), ipv4(vip, "address")};
  }

  static std::optional<Tunnel> read_tunnel(const Members& request) {
    if (!request.has("tunnel")) return std::nullopt;
    const Members tunnel = request.object("tunnel");
    return Tunnel{tunnel.integer_within("id", 0, 0xffffff), tunnel.integer_within("port", 1, 65535),
                  ipv4(tunnel, "local")};
  }
  static std::optional<Encryption> read_encryption(const Members& request) {
    if (!request.has("encryption")) return std::nullopt;
    const Members way = request.object("encryption");
    return Encryption{ipv4(way, "address"), way.integer_within("port", 1, 65535)};
  }
  static NetworkSubnet read_subnet(const Members& one) {
    return {one.text("subnet"), ipv4(one, "gateway")};
  }

  json capabilities_document() override {
    const NetworkCapabilities has = capabilities();
    json document = {{"scope", has.scope}};
    if (has.several_subnets) document["several_subnets"] = true;
    if (has.confinement) document["confinement"] = true;
    if (has.encryption) document["encryption"] = true;
    return document;
  }
  void restore_object(const Members& object) override {
    restore({object.id("id"), object.any("handle")});
  }

  json call_create(const json& document) {
    check_in_service();
    const Members members(document);
    CreateNetwork request = {members.id("network"), members.text("name"),
                             members.text("subnet", ""), members.text("gateway", "")};
    if (members.has("mtu")) request.mtu = members.integer_within("mtu", 68, 65535);
    request.options = members.text_map("options");
    request.ingress = members.boolean("ingress", false);
    request.tunnel = read_tunnel(members);
    request.more_subnets = members.objects("more_subnets", read_subnet);
    request.encryption = read_encryption(members);
    const CreatedNetwork created = create(request);
    return {{"handle", created.handle},
            {"subnet", created.subnet},
            {"gateway", created.gateway},
            {"mtu", created.mtu},
            {"device", created.device}};
  }
  json call_remove(const json& document) {
    check_in_service();
    const std::string network = Members(document).id("network");
    absent_is_done([&] { remove(network); });
    peer_pages_.forget(network);
    vip_pages_.forget(network);
    return json::object();
  }
  json call_endpoint_create(const json& document) {
    check_in_service();
    const Members members(document);
    const CreatedEndpoint created =
        endpoint_create({members.id("network"), members.id("endpoint"), members.text("address", ""),
                         members.text("mac", "")});
    return {{"handle", created.handle},
            {"address", created.address},
            {"mac", created.mac},
            {"gateway", created.gateway}};
  }
  json call_endpoint_remove(const json& document) {
    check_in_service();
    const Members members(document);
    const std::string network = members.id("network");
    const std::string endpoint = members.id("endpoint");
    absent_is_done([&] { endpoint_remove(network, endpoint); });
    return json::object();
  }
  json call_join(const json& document) {
    check_in_service();
    const Members members(document);
    const JoinEndpoint request = {members.id("network"),
                                  members.id("endpoint"),
                                  members.text("netns"),
                                  members.text("interface"),
                                  members.boolean("default_route", true),
                                  members.boolean("isolated", false),
 members.boolean("confined", false),
 members.boolean("router", false)};
    if (!request.netns.starts_with('/')) {
      throw Failure(SKEP_E_INVALID, "\"netns\" must be an absolute path");
    }
    if (request.interface.empty() || request.interface.size() > 15 || request.interface == "." ||
        request.interface == ".." ||
        request.interface.find_first_of("/: \t\n") != std::string::npos) {
      throw Failure(SKEP_E_INVALID,
                    "\"interface\" must be a name of 1 to 15 bytes for an interface");
    }
    return {{"interface", join(request)}};
  }
  json call_leave(const json& document) {
    check_in_service();
    const Members members(document);
    const LeaveEndpoint request = {members.id("network"), members.id("endpoint"),
                                   members.text("netns", "")};
    absent_is_done([&] { leave(request); });
    return json::object();
  }
  json call_check(const json& document) {
    check_in_service();
    const Members members(document);
    const std::string network = members.id("network");
    return {{"drift", check(network, members.has("endpoint") ? members.id("endpoint") : "")}};
  }
  json call_list(const json&) {
    check_in_service();
    const NetworkList all = list();
    json reply = {{"networks", json::array()}, {"endpoints", json::array()}};
    for (const ListedNetwork& one : all.networks) {
      reply["networks"].push_back({{"network", one.network},
                                   {"subnet", one.subnet},
                                   {"gateway", one.gateway},
                                   {"device", one.device}});
    }
    for (const ListedEndpoint& one : all.endpoints) {
      reply["endpoints"].push_back({{"network", one.network},
                                    {"endpoint", one.endpoint},
                                    {"address", one.address},
                                    {"mac", one.mac}});
    }
    return reply;
  }
  json call_peers_apply(const json& document) {
    check_in_service();
    const Members members(document);
    return peer_pages_.take(members.id("network"), members, read_peer,
                            [this](const auto& change) { return peers_apply(change); });
  }
  json call_nodes_apply(const json& document) {
    check_in_service();
    return node_pages_.take("nodes", Members(document), read_node,
                            [this](const auto& change) { return nodes_apply(change); });
  }
  json call_vips_apply(const json& document) {
    check_in_service();
    const Members members(document);
    return vip_pages_.take(members.id("network"), members, read_vip,
                           [this](const auto& change) { return vips_apply(change); });
  }
  json call_fabric(const json& document) {
    check_in_service();
    const Fabric way = fabric(Members(document).id("network"));
    json reply = {
        {"kind", way.kind}, {"device", way.device}, {"address", way.address}, {"mtu", way.mtu}};
    if (!way.netns.empty()) reply["netns"] = way.netns;
    return reply;
  }
  json call_key(const json& document) {
    check_in_service();
    const NodeKey own = key(Members(document).id("name"));
    json reply = {{"public_key", own.public_key}};
    if (!own.obstacle.empty()) reply["obstacle"] = own.obstacle;
    return reply;
  }
  json call_reach(const json& document) {
    check_in_service();
    const Members members(document);
    Reach request = {members.id("network"), members.text("note"), read_tunnel(members),
                     read_encryption(members)};
    if (request.tunnel) request.address = ipv4(members, "address");
    request.nodes = members.ids("nodes");
    if (request.note.size() > 4096 || request.nodes.size() > 256) {
      throw Failure(SKEP_E_INVALID, "\"note\" may have 4096 characters, and \"nodes\" 256 entries");
    }
    json reply = {{"answers", json::array()}};
    for (const Reached& one : reach(request)) {
      json answer = {{"node", one.node}};
      if (one.mtu != 0) answer["mtu"] = one.mtu;
      if (one.note) answer["note"] = *one.note;
      reply["answers"].push_back(std::move(answer));
    }
    return reply;
  }

  detail::Pages<Peer> peer_pages_;
  detail::Pages<NamedAddress> node_pages_;
  detail::Pages<NamedAddress> vip_pages_;
};

}  // namespace skep::sdk
