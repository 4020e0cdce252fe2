// Ids and addresses become text here.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/translate.hpp"

#include "daemon/agent/identity_text.hpp"

namespace skep::agent {
namespace {

constexpr size_t kShortIdLength = 12;  // a container's default hostname

std::optional<dns::Record> record_of(const endpoints::Table& table, model::IdBits key) {
  if (const auto* service = table.find<endpoints::ServiceEntry>(key)) {
    if (!service->virtual_ip) return std::nullopt;
    return dns::Record{service->id.str(), service->virtual_ip, service->names, service->stack};
  }
  const auto* task = table.find<endpoints::TaskEntry>(key);
  if (!task) return std::nullopt;
  dns::Record record{task->id.str(), task->address};
  record.names = {task->name, container_id_of(task->id).substr(0, kShortIdLength)};
  const auto* service = table.find<endpoints::ServiceEntry>(task->service.bits);
  if (!service || !task->serves) return record;
  record.stack = service->stack;
  for (const std::string& name : service->names) {
    record.names.push_back("tasks." + name);
    if (!service->virtual_ip) record.names.push_back(name);
  }
  return record;
}

}  // namespace

drivers::NetworkRequest network_request(const endpoints::NetworkEntry& network, model::Ipv4 local) {
  return {.network = network.id.str(),
          .name = network.spec.name,
          .subnet = network.subnet.str(),
          .gateway = network.gateway.str(),
          .options = network.spec.options,
          .ingress = network.ingress,
          .tunnel = drivers::Tunnel{network.vxlan_id, network.tunnel_port, local.str()}};
}

std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self) {
  if (task.node.id == self) return std::nullopt;
  return drivers::Peer{task.id.str(), task.address.str(), mac_of(task.address),
                       task.node.address.str()};
}

std::optional<drivers::NamedAddress> virtual_ip_of(const endpoints::ServiceEntry& service) {
  if (!service.virtual_ip) return std::nullopt;
  return drivers::NamedAddress{service.id.str(), service.virtual_ip.str()};
}

std::optional<drivers::BalancedService> balanced_service(
    const endpoints::ServiceEntry& service, const endpoints::Table& table,
    const std::set<model::Port>& ports_in_use) {
  drivers::BalancedService balanced{service.id.str()};
  if (service.virtual_ip) balanced.vips = {service.virtual_ip.str()};
  for (const model::PortConfig& port : service.ports) {
    if (ports_in_use.contains({port.published, port.protocol})) continue;
    balanced.ports.push_back(
        {std::string(protocol_name(port.protocol)), port.published, port.target});
  }
  if (balanced.vips.empty() && balanced.ports.empty()) return std::nullopt;
  for (const endpoints::TaskEntry* task : table.tasks_of(service.id)) {
    balanced.backends.push_back({task->id.str(), task->address.str(), mac_of(task->address),
                                 task->node.address.str(), !task->serves});
  }
  return balanced;
}

dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched) {
  std::set<model::IdBits> keys;
  for (const endpoints::Entry& entry : touched) {
    keys.insert(endpoints::key_of(entry));
    if (const auto* service = std::get_if<endpoints::ServiceEntry>(&entry)) {
      for (const endpoints::TaskEntry* task : table.tasks_of(service->id))
        keys.insert(task->id.bits);
    }
  }
  dns::ZoneChange change;
  for (const model::IdBits key : keys) {
    if (std::optional<dns::Record> record = record_of(table, key)) {
      change.upsert.push_back(std::move(*record));
    } else {
      change.remove.push_back(model::id_text(key));
    }
  }
  return change;
}

}  // namespace skep::agent
