// Converts the network entries that the leader sends to nodes (the endpoint feed) to and from
// protobuf. Each type of entry has one function to write it and one to read it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/topic_pages.hpp"

#include <utility>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/transport/endpoints.pb.h"

namespace skep::transport {
namespace {

void write_node(const endpoints::NodeEntry& node, rpc::NodeEntry* out) {
  out->set_id(codec::encode_id(node.id));
  out->set_address(node.address.bits);
  out->set_inner_address(node.inner_address.bits);
  out->set_public_key(node.public_key);
  out->set_key_generation(node.key_generation);
  out->set_probed_clear(node.probed_clear);
  out->set_probed_encrypted(node.probed_encrypted);
  out->set_name(node.name);
}

void add_entry(const endpoints::NodeEntry& node, rpc::TopicPage& page) {
  write_node(node, page.add_nodes());
}

void add_entry(const endpoints::NetworkEntry& network, rpc::TopicPage& page) {
  rpc::NetworkEntry* out = page.add_networks();
  codec::encode(network, out->mutable_network());
  out->set_tunnel_port(network.tunnel_port);
  out->set_encrypted(network.encrypted);
}

void add_entry(const endpoints::ServiceEntry& service, rpc::TopicPage& page) {
  rpc::ServiceEntry* out = page.add_services();
  out->set_id(codec::encode_id(service.id));
  codec::encode(service.names, out->mutable_names());
  out->set_stack(service.stack);
  out->set_virtual_ip(service.virtual_ip.bits);
  codec::encode(service.allowed_clients, out->mutable_allowed_clients());
  out->set_heeds_firewall(service.heeds_firewall);
  for (const model::PortConfig& port : service.ports) codec::encode(port, out->add_ports());
}

void add_entry(const endpoints::TaskEntry& task, rpc::TopicPage& page) {
  rpc::TaskEntry* out = page.add_tasks();
  out->set_id(codec::encode_id(task.id));
  out->set_service(codec::encode_id(task.service));
  out->set_name(task.name);
  write_node(task.node, out->mutable_node());
  out->set_address(task.address.bits);
  out->set_serves(task.serves);
  out->set_starting(task.starting);
  out->set_private_tunnel(task.private_tunnel);
  out->set_hostname(task.hostname);
  codec::encode(task.former_names, out->mutable_former_names());
  out->set_has_own_ports(task.own_ports.has_value());
  if (task.own_ports) {
    for (const model::PortConfig& port : *task.own_ports) codec::encode(port, out->add_own_ports());
  }
}

Result<endpoints::NodeEntry> read_entry(const rpc::NodeEntry& from) {
  SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::NodeId>(from.id(), "node"));
  endpoints::NodeEntry node{id, {from.address()}};
  node.inner_address = {from.inner_address()};
  node.public_key = from.public_key();
  node.key_generation = from.key_generation();
  node.probed_clear = from.probed_clear();
  node.probed_encrypted = from.probed_encrypted();
  node.name = from.name();
  return node;
}

Result<endpoints::NetworkEntry> read_entry(const rpc::NetworkEntry& from) {
  SKEP_TRY_ASSIGN(model::Network network, codec::decode(from.network()));
  return endpoints::NetworkEntry{std::move(network), static_cast<uint16_t>(from.tunnel_port()),
                                 from.encrypted()};
}

Result<endpoints::ServiceEntry> read_entry(const rpc::ServiceEntry& from) {
  SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::ServiceId>(from.id(), "service"));
  endpoints::ServiceEntry service{
      id, codec::decode_texts(from.names()), from.stack(), {from.virtual_ip()}};
  service.allowed_clients = codec::decode_texts(from.allowed_clients());
  service.heeds_firewall = from.heeds_firewall();
  for (const proto::PortConfig& port : from.ports()) {
    SKEP_TRY_ASSIGN(service.ports.emplace_back(), codec::decode(port));
  }
  return service;
}

Result<endpoints::TaskEntry> read_entry(const rpc::TaskEntry& from) {
  SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::TaskId>(from.id(), "task"));
  SKEP_TRY_ASSIGN(const auto service,
                  codec::decode_id<model::ServiceId>(from.service(), "task: service"));
  SKEP_TRY_ASSIGN(const endpoints::NodeEntry node, read_entry(from.node()));
  endpoints::TaskEntry task{id, service, from.name(), node, {from.address()}, from.serves()};
  task.starting = from.starting();
  task.private_tunnel = from.private_tunnel();
  task.hostname = from.hostname();
  task.former_names = codec::decode_texts(from.former_names());
  if (!from.has_own_ports()) return task;
  task.own_ports.emplace();
  for (const proto::PortConfig& port : from.own_ports()) {
    SKEP_TRY_ASSIGN(task.own_ports->emplace_back(), codec::decode(port));
  }
  return task;
}

template <class Messages>
Status read_entries(const Messages& messages, endpoints::Change& change) {
  for (const auto& message : messages) {
    SKEP_TRY_ASSIGN(change.upsert.emplace_back(), read_entry(message));
  }
  return {};
}

}  // namespace

std::string encode_entry(const endpoints::Entry& entry) {
  rpc::TopicPage page;
  std::visit([&page](const auto& one) { add_entry(one, page); }, entry);
  return page.SerializeAsString();
}

std::string encode_removal(model::IdBits key) {
  rpc::TopicPage page;
  page.add_remove(codec::id_bytes(key));
  return page.SerializeAsString();
}

std::string encode_page_fields(endpoints::Topic topic, uint64_t base, bool more) {
  rpc::TopicPage page;
  page.set_topic(codec::encode_id(topic));
  page.set_base(base);
  page.set_generation(base + 1);
  page.set_more(more);
  return page.SerializeAsString();
}

Result<TopicPage> decode_page(const std::string& bytes) {
  rpc::TopicPage from;
  if (!from.ParseFromString(bytes)) return fail(ErrorKind::invalid, "a bad page of endpoints");
  TopicPage page{{}, from.base(), from.generation(), from.more()};
  endpoints::Change& change = page.change;
  SKEP_TRY_ASSIGN(change.topic, codec::decode_id_or_none<endpoints::Topic>(from.topic(), "topic"));
  change.full = from.base() == 0;
  SKEP_TRY(read_entries(from.nodes(), change));
  SKEP_TRY(read_entries(from.networks(), change));
  SKEP_TRY(read_entries(from.services(), change));
  SKEP_TRY(read_entries(from.tasks(), change));
  for (const std::string& id : from.remove()) {
    SKEP_TRY_ASSIGN(change.remove.emplace_back(), codec::decode_id_bits(id, "remove"));
  }
  return page;
}

}  // namespace skep::transport
