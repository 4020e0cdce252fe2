// Builds overlay peers, balancer services and DNS records from the managers' services and tasks.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/translate.hpp"

#include <algorithm>
#include <map>

#include "core/rules/allowed_clients.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/identity_text.hpp"

namespace skep::agent {
namespace {

constexpr size_t kShortIdLength = 12;  // a container's default hostname

using endpoints::ServiceEntry;
using endpoints::TaskEntry;

dns::Record service_record(const ServiceEntry& service, const endpoints::Table& table) {
  std::vector<std::string> names = service.names;
  const auto tasks = table.by_service().find(service.id);
  const bool served = tasks != table.by_service().end() && tasks->second.serving > 0;
  if (served) {
    for (const auto& [name, count] : tasks->second.former_names) {
      if (std::ranges::count(service.names, name) == 0) names.push_back(name);
    }
  }
  dns::Record record{service.id.str(), service.virtual_ip, {}, service.stack, !served};
  for (const std::string& name : names) {
    record.reserved.push_back("tasks." + name);
    (service.virtual_ip ? record.names : record.reserved).push_back(name);
  }
  return record;
}

// Builds a task's DNS record. `service` is null if the task's service was removed, or has left this
// network and has no virtual IP in it.
dns::Record task_record(const TaskEntry& task, const ServiceEntry* service) {
  dns::Record record{task.id.str(), task.address, {}, service ? service->stack : "", !task.serves};
  // The managers list a standalone container as a task whose service id equals its own id.
  record.is_standalone = task.service.bits == task.id.bits;
  record.names = {task.name, container_id_of(task.id).substr(0, kShortIdLength)};
  std::vector<std::string> names = task.former_names;
  if (service) names.insert(names.end(), service->names.begin(), service->names.end());
  // Skip a hostname that is also a service name, which must resolve only to the virtual IP.
  if (!task.hostname.empty() && std::ranges::count(names, task.hostname) == 0) {
    record.names.push_back(task.hostname);
    record.hostname = task.hostname;
  }
  if (!task.serves && !task.starting) return record;
  for (const std::string& name : names) {
    record.names.push_back("tasks." + name);
    if (!service || !service->virtual_ip) record.names.push_back(name);
  }
  return record;
}

std::optional<dns::Record> record_of(const endpoints::Table& table, model::IdBits key) {
  if (const auto* service = table.find<ServiceEntry>(key)) return service_record(*service, table);
  const auto* task = table.find<TaskEntry>(key);
  if (!task) return std::nullopt;
  return task_record(*task, table.find<ServiceEntry>(task->service.bits));
}

model::Ipv4 node_address_of(const TaskEntry& task, Way way) {
  return way == Way::encrypted ? task.node.inner_address : task.node.address;
}

model::Port published_as(const model::PortConfig& port) {
  return {port.published, port.protocol};
}

// Maps published ports to target (container) ports, for one version of a service's spec.
class Targets {
 public:
  explicit Targets(const std::vector<model::PortConfig>& ports) {
    for (const model::PortConfig& port : ports) {
      by_published_[published_as(port)] = port.target;
      all_.insert({port.target, port.protocol});
    }
  }

  // The container port on which tasks of this spec version serve the published `port`, or 0 if they
  // don't serve it. If an update changed only the published number (8080:80 to 9090:80), the old
  // version doesn't know 9090. Its tasks still listen on 80, so port.target is returned.
  uint16_t of(const model::PortConfig& port) const {
    const auto same = by_published_.find(published_as(port));
    if (same != by_published_.end()) return same->second;
    return all_.contains({port.target, port.protocol}) ? port.target : 0;
  }

 private:
  std::map<model::Port, uint16_t> by_published_;
  std::set<model::Port> all_;
};

template <class Port = drivers::LbPort>
Port balanced_port(const model::PortConfig& port, uint16_t target) {
  return {std::string(protocol_name(port.protocol)), port.published, target};
}

// During an update, a service's tasks may map a published port to different container ports. This
// gives each task's load balancer backend the ports from that task's spec version. `backends` and
// `tasks` are in the same order. If no serving task's spec has a published port, its traffic goes
// to all tasks: the user may have published it for the running tasks while an update was paused.
void add_own_targets(const ServiceEntry& service, const std::vector<model::PortConfig>& ports,
                     const std::vector<const TaskEntry*>& tasks, const endpoints::Subset* subset,
                     std::vector<drivers::LbBackend>& backends) {
  if (std::ranges::none_of(tasks, [](const auto* task) { return task->own_ports.has_value(); }))
    return;
  // Per-backend target ports could make the service too large for one message to the balancer,
  // which would block updates of all other services. So stop adding them at these limits. Backends
  // then use the target ports of the service's newest spec.
  constexpr size_t kPairsMax = 250'000;
  constexpr size_t kPartsMax = 16'000;  // ports and targets; a backend is as long as three
  if (ports.size() * tasks.size() > kPairsMax) return;
  size_t parts = ports.size() + 3 * backends.size();
  std::vector<Targets> targets;
  for (const TaskEntry* task : tasks) targets.emplace_back(task->own_ports.value_or(service.ports));
  const Targets present(service.ports);
  const auto is_spare = [&](size_t at) {
    return subset && !backends[at].draining && subset->at(tasks[at]->id).spare;
  };
  for (const model::PortConfig& port : ports) {
    if (parts + tasks.size() > kPartsMax) return;
    bool known = false;
    bool needs_spares = true;
    for (size_t at = 0; at < tasks.size() && needs_spares; ++at) {
      if (backends[at].draining || targets[at].of(port) == 0) continue;
      known = true;
      needs_spares = is_spare(at);
    }
    for (size_t at = 0; at < tasks.size(); ++at) {
      uint16_t target = targets[at].of(port);
      if (target == 0 && !known) target = present.of(port);
      // All nodes may have the same few spares, which a share of every port would overload.
      if (!needs_spares && is_spare(at)) target = 0;
      parts += target != port.target;
      if (target != port.target)
        backends[at].targets.push_back(balanced_port<drivers::LbTarget>(port, target));
    }
  }
}

}  // namespace

drivers::CreateNetwork network_request(const endpoints::NetworkEntry& network, model::Ipv4 local) {
  std::vector<drivers::NetworkSubnet> more;
  for (const model::Subnet& one : model::subnets_of(network)) {
    if (one.subnet != network.subnet) more.push_back({one.subnet.str(), one.gateway.str()});
  }
  drivers::CreateNetwork request{.network = network.id.str(),
                                 .name = network.spec.name,
                                 .subnet = network.subnet.str(),
                                 .gateway = network.gateway.str(),
                                 .options = network.spec.options,
                                 .ingress = network.ingress,
                                 .more_subnets = std::move(more),
                                 .driver = network.spec.driver};
  if (network.scope == model::NetworkScope::global) {
    request.tunnel = drivers::Tunnel{network.vxlan_id, network.tunnel_port, local.str()};
  } else {
    request.internal = network.spec.internal;
  }
  return request;
}

std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self,
                                     Way way) {
  const model::Ipv4 node = node_address_of(task, way);
  if (task.node.id == self || !node) return std::nullopt;
  return drivers::Peer{task.id.str(), task.address.str(), mac_of(task.address), node.str()};
}

std::optional<drivers::VirtualIp> virtual_ip_of(const endpoints::ServiceEntry& service) {
  if (!service.virtual_ip) return std::nullopt;
  return drivers::VirtualIp{service.id.str(), service.virtual_ip.str()};
}

std::vector<model::PortConfig> published_ports(const ServiceEntry& service,
                                               const endpoints::Table& table) {
  std::map<model::Port, model::PortConfig> removed;
  if (!table.by_service().contains(service.id)) return service.ports;
  for (const auto& [port, count] : table.by_service().at(service.id).own_ports) {
    if (port.published != 0) removed.emplace(published_as(port), port);
  }
  const auto taken = [&](const std::vector<model::PortConfig>& ports) {
    for (const model::PortConfig& port : ports) removed.erase(published_as(port));
  };
  taken(service.ports);
  if (removed.empty()) return service.ports;
  for (const ServiceEntry* any : table.all<ServiceEntry>()) taken(any->ports);
  // A port that an update has removed stays published while the service's old tasks have it. If old
  // tasks of two services have the same port, the service with the lower id gets it.
  for (const auto& [id, tasks] : table.by_service()) {
    if (id == service.id) break;
    for (const auto& [port, count] : tasks.own_ports) removed.erase(published_as(port));
  }
  std::vector<model::PortConfig> ports = service.ports;
  for (const auto& [number, port] : removed) {
    if (ports.size() < 2 * model::kPortsMax) ports.push_back(port);
  }
  return ports;
}

ports::WantedPorts wanted_ports(const endpoints::Table& table) {
  ports::WantedPorts wanted;
  for (const ServiceEntry* service : table.all<ServiceEntry>()) {
    const std::vector<std::string> clients = model::allowed_ipv6(service->allowed_clients);
    for (const model::PortConfig& port : published_ports(*service, table)) {
      wanted[port.on_node()].heeds_firewall = service->heeds_firewall;
      if (port.relay_for == 0) {
        wanted[port.on_node()].ipv6_clients = clients;
        continue;
      }
      wanted[port.on_node()].ipv6_clients.clear();
      wanted[model::Port{port.relay_for}].relay_port = port.published;
      wanted[model::Port{port.relay_for}].relay_key = port.relay_key;
    }
  }
  return wanted;
}

std::optional<drivers::LbService> balanced_service(const endpoints::ServiceEntry& service,
                                                   const endpoints::Table& table,
                                                   const std::set<model::Port>& ports_in_use,
                                                   Way way, const endpoints::Subset* subset,
                                                   const Reach& reach) {
  drivers::LbService balanced{service.id.str()};
  if (service.virtual_ip) balanced.vips = {service.virtual_ip.str()};
  const std::vector<model::PortConfig> ports = published_ports(service, table);
  if (balanced.vips.empty() && ports.empty()) return std::nullopt;
  for (const model::PortConfig& port : ports) {
    const bool closed = ports_in_use.contains(published_as(port));
    (closed ? balanced.closed_ports : balanced.ports).push_back(balanced_port(port, port.target));
  }
  balanced.allow = model::allowed_ipv4(service.allowed_clients);
  balanced.heeds_firewall = service.heeds_firewall;
  std::vector<const TaskEntry*> tasks;
  if (subset) {
    for (const auto& [id, member] : *subset) tasks.push_back(table.find<TaskEntry>(id.bits));
  } else {
    tasks = table.tasks_of(service.id);
  }
  std::erase_if(tasks, [&](const TaskEntry* task) {
    return (way == Way::encrypted && !task->node.inner_address) ||
           (task->private_tunnel != reach.private_tunnel && task->node.id != reach.self);
  });
  const bool served = std::ranges::any_of(tasks, [](const auto* task) { return task->serves; });
  for (const TaskEntry* task : tasks) {
    const bool displaced = subset && subset->at(task->id).displaced;
    balanced.backends.push_back({task->id.str(), task->address.str(), mac_of(task->address),
                                 node_address_of(*task, way).str(),
                                 displaced || (served ? !task->serves : !task->starting)});
  }
  add_own_targets(service, ports, tasks, subset, balanced.backends);
  return balanced;
}

std::set<model::IdBits> affected_records(const endpoints::Table& table,
                                         const std::vector<endpoints::Entry>& touched) {
  std::set<model::IdBits> keys;
  for (const endpoints::Entry& entry : touched) {
    keys.insert(endpoints::key_of(entry));
    if (const auto* service = std::get_if<endpoints::ServiceEntry>(&entry)) {
      for (const endpoints::TaskEntry* task : table.tasks_of(service->id))
        keys.insert(task->id.bits);
    } else if (const auto* task = std::get_if<TaskEntry>(&entry)) {
      keys.insert(task->service.bits);
    }
  }
  return keys;
}

void add_record(dns::ZoneChange& change, const endpoints::Table& table, model::IdBits key) {
  if (std::optional<dns::Record> record = record_of(table, key)) {
    change.upsert.push_back(std::move(*record));
  } else {
    change.remove.push_back(model::id_text(key));
  }
}

dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched) {
  dns::ZoneChange change;
  for (const model::IdBits key : affected_records(table, touched)) add_record(change, table, key);
  return change;
}

}  // namespace skep::agent
