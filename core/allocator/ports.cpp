// Three passes: requested numbers, numbers kept from before, and newly chosen numbers.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/ports.hpp"

#include <charconv>
#include <tuple>

#include "core/allocator/networks.hpp"
#include "core/allocator/number_pool.hpp"
#include "core/model/encryption.hpp"
#include "core/model/networks.hpp"

namespace skep::allocator {
namespace {

using model::Port;
using model::PortConfig;
using model::PortProtocol;
using PortList = std::vector<PortConfig>;
struct PortOwner {
  model::ServiceId service;  // none: the cluster itself
  model::PublishMode mode = model::PublishMode::ingress;
};
using PortOwners = std::map<Port, PortOwner>;

void add_owner(PortOwners& owners, const PortList& ports, model::ServiceId service) {
  for (const PortConfig& port : ports) {
    if (port.published != 0) owners.try_emplace(port.on_node(), PortOwner{service, port.mode});
  }
}

PortOwners owners_beside(const store::View& view, model::ServiceId self) {
  PortOwners owners;
  const auto reserve = [&](uint32_t number, PortProtocol protocol) {
    owners.try_emplace({static_cast<uint16_t>(number), protocol});
  };
  reserve(model::kManagerPortDefault, PortProtocol::tcp);
  reserve(model::kEncryptionPort, PortProtocol::udp);
  reserve(view.cluster()->data_path_port, PortProtocol::udp);
  reserve(view.cluster()->data_path_port + 1, PortProtocol::udp);
  view.each_node([&](const store::Row<model::Node>& node) {
    if (!node->manager) return;
    const std::string text = node->manager->address.substr(node->manager->address.rfind(':') + 1);
    uint16_t number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    reserve(number, PortProtocol::tcp);
  });
  view.each_service([&](const store::Row<model::Service>& service) {
    if (service->id != self) add_owner(owners, service->ports, service->id);
  });
  return owners;
}

// Adds the other services' host-mode ports, including those whose number a node chose.
void add_host_owners(const store::View& view, model::ServiceId self, PortOwners& owners) {
  view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    if (service->id == self || spec->task.host_ports.empty()) return;
    add_owner(owners, spec->task.host_ports, service->id);
    view.each_task_of_service(service->id, [&](const store::Row<model::Task>& task) {
      // A node must not be able to block any other number for the whole cluster.
      PortList chosen = task->status.host_ports;
      std::erase_if(chosen, [](const PortConfig& port) {
        return port.published < model::kHostPortChosenMin ||
               port.published > model::kHostPortChosenMax;
      });
      if (task->wanted()) add_owner(owners, chosen, service->id);
    });
  });
}

// The message for a conflict with another service matches Docker's.
tl::unexpected<Error> port_taken(const store::View& view, Port port, PortOwner owner) {
  if (const store::Row<model::Service> service = view.service(owner.service)) {
    const bool of_host = owner.mode == model::PublishMode::host;
    return fail(ErrorKind::invalid, "port '" + std::to_string(port.number) +
                                        "' is already in use by service '" + service->name + "' (" +
                                        service->id.str() + ") as " +
                                        (of_host ? "a host-published port" : "an ingress port"));
  }
  return fail(ErrorKind::invalid,
              "port " + model::port_text(port) +
                  " can't be published: the cluster uses it for its " +
                  (port.protocol == PortProtocol::tcp ? "managers" : "tunnels"));
}

// `asked` holds the ports of the service's current spec.
void keep_numbers(const model::Service& service, const PortList& asked, PortList& ports,
                  PortOwners& owners) {
  using Key = std::tuple<std::string, PortProtocol, uint16_t>;
  std::multimap<Key, uint16_t> chosen;
  SKEP_ASSERT(asked.size() == service.ports.size(), "a service has all ports of its spec");
  for (size_t i = 0; i < asked.size(); ++i) {
    const PortConfig& port = service.ports[i];
    if (asked[i].published != 0 || owners.contains({port.published, port.protocol})) continue;
    chosen.emplace(Key(port.name, port.protocol, port.target), port.published);
  }
  for (PortConfig& port : ports) {
    const auto [match, end] = chosen.equal_range({port.name, port.protocol, port.target});
    if (port.published != 0 || match == end) continue;
    port.published = chosen.extract(match).mapped();
    owners[port.on_node()] = {service.id};
  }
}

Status choose_numbers(store::Draft& draft, PortList& ports, const PortOwners& owners) {
  std::map<PortProtocol, NumberPool> free;
  free[PortProtocol::tcp].add(kChosenPortMin, kChosenPortMax);
  free[PortProtocol::udp].add(kChosenPortMin, kChosenPortMax);
  for (const auto& [port, owner] : owners) free[port.protocol].remove(port.number);
  model::Cluster cluster = *draft.cluster();
  for (PortConfig& port : ports) {
    if (port.published != 0) continue;
    const std::optional<uint32_t> next =
        free[port.protocol].next_after(cluster.last_published_port);
    if (!next) {
      return fail(ErrorKind::exhausted,
                  "no " + std::string(model::protocol_name(port.protocol)) +
                      " port left from 30000 to 32767; give a published port");
    }
    free[port.protocol].remove(*next);
    port.published = cluster.last_published_port = static_cast<uint16_t>(*next);
  }
  draft.put(std::move(cluster));
  return {};
}

}  // namespace

Result<PortList> allocate_ports(store::Draft& draft, model::ServiceId id,
                                const model::ServiceSpec& spec) {
  PortList ports = model::ingress_ports_of(spec);
  const PortList& host_ports = spec.task.host_ports;
  if (ports.empty() && host_ports.empty()) return ports;
  const store::Row<model::Service> service = draft.service(id);
  const store::Row<model::ServiceSpec> present = service ? draft.spec_of(*service) : nullptr;
  const PortList before = present ? model::ingress_ports_of(*present) : PortList();
  if (present && ports == before && host_ports == present->task.host_ports) return service->ports;

  PortOwners owners = owners_beside(draft, id);
  for (const PortConfig& port : host_ports) {
    const auto owner = owners.find(port.on_node());
    if (port.published != 0 && owner != owners.end())
      return port_taken(draft, owner->first, owner->second);
  }
  if (ports.empty()) return ports;
  if (!ingress_network(draft)) {
    return fail(ErrorKind::invalid,
                "a port can't be published without an ingress network; use host mode, or "
                "`network create --ingress --driver overlay ingress`");
  }
  add_owner(owners, host_ports, id);
  add_host_owners(draft, id, owners);
  for (const PortConfig& port : ports) {
    if (port.published == 0) continue;
    const auto [owner, was_free] = owners.try_emplace(port.on_node(), PortOwner{id});
    if (!was_free) return port_taken(draft, owner->first, owner->second);
  }
  if (service) keep_numbers(*service, before, ports, owners);
  SKEP_TRY(choose_numbers(draft, ports, owners));
  return ports;
}

}  // namespace skep::allocator
