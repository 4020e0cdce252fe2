// Reads all services of the table only if one has changed while another is kept.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/removed_services.hpp"

#include <algorithm>

namespace skep::endpoints {

void RemovedServices::follow(Table& table, std::vector<Entry>& touched) {
  std::map<model::IdBits, ServiceEntry> removed;
  bool has_changed = false;
  for (const Entry& entry : touched) {
    const auto* service = std::get_if<ServiceEntry>(&entry);
    if (!service) continue;
    has_changed = true;
    kept_.erase(service->id.bits);
    if (!table.find<ServiceEntry>(service->id.bits)) removed.emplace(service->id.bits, *service);
  }
  for (const model::IdBits key : kept_) removed.emplace(key, *table.find<ServiceEntry>(key));
  if (removed.empty()) return;

  std::set<model::Ipv4> addresses;
  std::set<model::Port> ports;
  for (const ServiceEntry* other :
       has_changed ? table.all<ServiceEntry>() : std::vector<const ServiceEntry*>()) {
    if (removed.contains(other->id.bits)) continue;
    addresses.insert(other->virtual_ip);
    for (const model::PortConfig& port : other->ports) ports.insert(port.on_node());
  }
  Change change;
  for (auto& [key, service] : removed) {
    service.names = {service.id.str()};
    if (addresses.contains(service.virtual_ip)) service.virtual_ip = {};
    std::erase_if(service.ports, [&](const model::PortConfig& port) {
      return ports.contains(port.on_node()) || ports.contains({port.relay_for});
    });
    if (table.by_service().contains(service.id) && (service.virtual_ip || !service.ports.empty())) {
      kept_.insert(key);
      change.upsert.push_back(std::move(service));
    } else if (kept_.erase(key) != 0) {
      change.remove.push_back(key);
    }
  }
  for (Entry& entry : table.apply(change)) touched.push_back(std::move(entry));
}

Table RemovedServices::as_sent(Table table) const {
  table.apply({.remove = {kept_.begin(), kept_.end()}});
  return table;
}

}  // namespace skep::endpoints
