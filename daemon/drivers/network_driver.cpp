// The documents of skep/network.h, and each call's key: the network for its creation and removal,
// the endpoint otherwise.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/network_driver.hpp"

#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "daemon/drivers/numbered_call.hpp"
#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/typed_call.hpp"
#include "skep/network.h"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

constexpr int64_t kNetworkDeadlineMs = 10'000;

CallOptions usual() {
  CallOptions options;
  options.deadline_ms = kNetworkDeadlineMs;
  return options;
}

void put_text(json& document, const char* member, const std::string& value) {
  if (!value.empty()) document[member] = value;
}

void put_tunnel(json& document, const std::optional<Tunnel>& tunnel,
                const std::optional<Encryption>& encryption) {
  if (tunnel)
    document["tunnel"] = {{"id", tunnel->id}, {"port", tunnel->port}, {"local", tunnel->local}};
  if (encryption)
    document["encryption"] = {{"address", encryption->address}, {"port", encryption->port}};
}

json endpoint_document(const std::string& network, const std::string& endpoint) {
  json document = json::object();
  document["network"] = network;
  document["endpoint"] = endpoint;
  return document;
}

std::string handle_of(const json& document) {
  return document.contains("handle") ? document.at("handle").dump() : "null";
}

CreatedNetwork created_network(const json& document) {
  CreatedNetwork created;
  created.handle = handle_of(document);
  document.at("subnet").get_to(created.subnet);
  document.at("gateway").get_to(created.gateway);
  document.at("mtu").get_to(created.mtu);
  document.at("device").get_to(created.device);
  return created;
}

CreatedEndpoint created_endpoint(const json& document) {
  CreatedEndpoint created;
  created.handle = handle_of(document);
  document.at("address").get_to(created.address);
  document.at("mac").get_to(created.mac);
  document.at("gateway").get_to(created.gateway);
  return created;
}

NetworkListing listing(const json& document) {
  NetworkListing all;
  for (const json& entry : document.at("networks")) {
    all.networks.push_back(
        {entry.at("network").get<std::string>(), entry.at("subnet").get<std::string>(),
         entry.at("gateway").get<std::string>(), entry.at("device").get<std::string>()});
  }
  for (const json& entry : document.at("endpoints")) {
    all.endpoints.push_back(
        {entry.at("network").get<std::string>(), entry.at("endpoint").get<std::string>(),
         entry.at("address").get<std::string>(), entry.at("mac").get<std::string>()});
  }
  return all;
}

std::vector<Reached> read_reached(const json& document) {
  std::vector<Reached> all;
  for (const json& entry : document.at("answers")) {
    all.push_back({entry.at("node").get<std::string>(), entry.value("mtu", uint32_t{0})});
    if (entry.contains("note")) all.back().note = entry.at("note").get<std::string>();
  }
  return all;
}

std::string read_interface(const json& document) {
  return document.at("interface").get<std::string>();
}
std::vector<std::string> read_drift(const json& document) {
  return document.at("drift").get<std::vector<std::string>>();
}
NodeKey read_node_key(const json& document) {
  return {document.at("public_key").get<std::string>(), document.value("obstacle", "")};
}
bool read_is_global(const json& document) {
  return document.value("scope", "local") == "global";
}

std::set<std::string> read_true_members(const json& document) {
  std::set<std::string> names;
  for (const auto& member : document.items()) {
    if (member.value().is_boolean() && member.value().get<bool>()) names.insert(member.key());
  }
  return names;
}

// A driver ignores members that it doesn't know, so it is asked first.
asio::awaitable<Status> need_capability(Plugin& plugin, std::string capability, std::string what) {
  auto asking = ask(plugin, SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities), {}, "{}",
                    usual(), &read_true_members);
  SKEP_CO_TRY_ASSIGN(const std::set<std::string> has, co_await std::move(asking));
  if (has.contains(capability)) co_return Status();
  co_return fail(ErrorKind::unimplemented, "this node's network driver doesn't support " + what);
}

json peer_document(const Peer& peer) {
  return {{"endpoint", peer.endpoint},
          {"address", peer.address},
          {"mac", peer.mac},
          {"node_address", peer.node_address}};
}
json node_document(const NamedAddress& node) {
  json document = {{"node", node.id}, {"address", node.address}};
  for (const uint16_t port : node.tunnel_ports) document["tunnels"].push_back({{"port", port}});
  if (node.shared_port != 0) document["shared_port"] = node.shared_port;
  put_text(document, "public_key", node.public_key);
  put_text(document, "inner_address", node.inner_address);
  if (node.behind_nat) document["behind_nat"] = true;
  return document;
}
json vip_document(const NamedAddress& vip) {
  return {{"service", vip.id}, {"address", vip.address}};
}

}  // namespace

#define NETWORK_CALL(field) SKEP_OPERATION(SKEP_NETWORK_1, skep_network_1, field)

NetworkDriver::NetworkDriver(Plugin& plugin) : plugin_(&plugin) {}

asio::awaitable<Result<bool>> NetworkDriver::is_global() {
  return ask(*plugin_, SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities), {}, "{}", usual(),
             &read_is_global);
}

asio::awaitable<Result<CreatedNetwork>> NetworkDriver::create(NetworkRequest request) {
  json document = json::object();
  document["network"] = request.network;
  document["name"] = request.name;
  put_text(document, "subnet", request.subnet);
  put_text(document, "gateway", request.gateway);
  if (request.mtu != 0) document["mtu"] = request.mtu;
  if (!request.options.empty()) document["options"] = request.options;
  if (request.ingress) document["ingress"] = true;
  put_tunnel(document, request.tunnel, request.encryption);
  for (const NetworkSubnet& one : request.more_subnets) {
    document["more_subnets"].push_back({{"subnet", one.subnet}, {"gateway", one.gateway}});
  }
  if (!request.more_subnets.empty()) {
    SKEP_CO_TRY(co_await need_capability(*plugin_, "several_subnets", "several subnets"));
  }
  if (request.encryption) {
    SKEP_CO_TRY(co_await need_capability(*plugin_, "encryption", "encryption"));
  }
  if (request.internal) {
    document["internal"] = true;
    SKEP_CO_TRY(co_await need_capability(*plugin_, "separation", "user-defined bridges"));
  }
  co_return co_await ask(*plugin_, NETWORK_CALL(create), request.network, to_text(document),
                         usual(), &created_network);
}

asio::awaitable<Status> NetworkDriver::remove(std::string network) {
  json document = json::object();
  document["network"] = network;
  return call_for_status(*plugin_, NETWORK_CALL(remove), network, to_text(document), usual());
}

asio::awaitable<Result<CreatedEndpoint>> NetworkDriver::endpoint_create(EndpointRequest request) {
  json document = endpoint_document(request.network, request.endpoint);
  put_text(document, "address", request.address);
  put_text(document, "mac", request.mac);
  return ask(*plugin_, NETWORK_CALL(endpoint_create), request.endpoint, to_text(document), usual(),
             &created_endpoint);
}

asio::awaitable<Status> NetworkDriver::endpoint_remove(std::string network, std::string endpoint) {
  return call_for_status(*plugin_, NETWORK_CALL(endpoint_remove), endpoint,
                         to_text(endpoint_document(network, endpoint)), usual());
}

asio::awaitable<Result<std::string>> NetworkDriver::join(JoinRequest request) {
  json document = endpoint_document(request.network, request.endpoint);
  document["netns"] = request.netns;
  document["interface"] = request.interface;
  if (!request.default_route) document["default_route"] = false;
  if (request.isolated) document["isolated"] = true;
  if (request.router) document["router"] = true;
  if (request.peers_only) document["peers_only"] = true;
  if (request.confined) {
    document["confined"] = true;
    SKEP_CO_TRY(co_await need_capability(*plugin_, "confinement", "internal networks"));
  }
  if (request.sealed) {
    document["sealed"] = true;
    SKEP_CO_TRY(co_await need_capability(*plugin_, "separation", "containers off its bridge"));
  }
  co_return co_await ask(*plugin_, NETWORK_CALL(join), request.endpoint, to_text(document), usual(),
                         &read_interface);
}

asio::awaitable<Status> NetworkDriver::leave(std::string network, std::string endpoint,
                                             std::string netns) {
  json document = endpoint_document(network, endpoint);
  put_text(document, "netns", netns);
  return call_for_status(*plugin_, NETWORK_CALL(leave), endpoint, to_text(document), usual());
}

asio::awaitable<Result<std::vector<std::string>>> NetworkDriver::check(std::string network,
                                                                       std::string endpoint) {
  json document = {{"network", network}};
  put_text(document, "endpoint", endpoint);
  return ask(*plugin_, NETWORK_CALL(check), endpoint.empty() ? network : endpoint,
             to_text(document), usual(), &read_drift);
}

asio::awaitable<Result<NetworkListing>> NetworkDriver::list() {
  return ask(*plugin_, NETWORK_CALL(list), {}, "{}", usual(), &listing);
}

asio::awaitable<Result<int64_t>> NetworkDriver::peers_apply(std::string network,
                                                            NumberedChange<Peer> change) {
  return apply_documents(*plugin_, NETWORK_CALL(peers_apply), {"network", std::move(network)},
                         as_documents(std::move(change), &peer_document));
}

asio::awaitable<Result<int64_t>> NetworkDriver::nodes_apply(NumberedChange<NamedAddress> change) {
  return apply_documents(*plugin_, NETWORK_CALL(nodes_apply), {"", kNodesSet},
                         as_documents(std::move(change), &node_document));
}

asio::awaitable<Result<int64_t>> NetworkDriver::vips_apply(std::string network,
                                                           NumberedChange<NamedAddress> change) {
  return apply_documents(*plugin_, NETWORK_CALL(vips_apply), {"network", std::move(network)},
                         as_documents(std::move(change), &vip_document));
}

asio::awaitable<Result<std::string>> NetworkDriver::fabric(std::string network) {
  const json document = {{"network", network}};
  return ask(*plugin_, NETWORK_CALL(fabric), network, to_text(document), usual(), &to_text);
}

asio::awaitable<Result<NodeKey>> NetworkDriver::key(std::string name) {
  const Status able = co_await need_capability(*plugin_, "encryption", "encryption");
  if (!able && able.error().kind != ErrorKind::unimplemented) co_return fail(able.error());
  if (!able) co_return NodeKey{"", able.error().message};
  const json document = {{"name", name}};
  auto asking = ask(*plugin_, NETWORK_CALL(key), {}, to_text(document), usual(), &read_node_key);
  co_return co_await std::move(asking);
}

asio::awaitable<Result<std::vector<Reached>>> NetworkDriver::reach(ReachRequest request) {
  json document = {{"network", request.network}, {"note", request.note}};
  put_tunnel(document, request.tunnel, request.encryption);
  put_text(document, "address", request.address);
  if (!request.nodes.empty()) document["nodes"] = request.nodes;
  return ask(*plugin_, NETWORK_CALL(reach), request.network, to_text(document), usual(),
             &read_reached);
}

asio::awaitable<Status> NetworkDriver::restore_from(RestoreSource source) {
  return plugin_->restore_from(std::move(source));
}

void NetworkDriver::forget_source() {
  plugin_->forget_source();
}

asio::awaitable<Status> NetworkDriver::restore_done(std::vector<std::string> ids) {
  return end_restore(*plugin_, std::move(ids));
}

}  // namespace skep::drivers
