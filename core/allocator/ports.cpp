// Three passes: requested numbers, numbers kept from before, and newly chosen numbers.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/ports.hpp"

#include <charconv>
#include <tuple>

#include "core/allocator/number_pool.hpp"
#include "core/model/networks.hpp"

namespace skep::allocator {
namespace {

using model::Port;
using model::PortConfig;
using model::PortProtocol;
using PortList = std::vector<PortConfig>;
using PortOwners = std::map<Port, model::ServiceId>;  // none: the cluster itself

PortList ports_asked(const model::ServiceSpec& spec) {
  return spec.endpoint ? spec.endpoint->ports : PortList();
}

PortOwners owners_beside(const store::View& view, model::ServiceId self) {
  PortOwners owners;
  const auto reserve = [&](uint32_t number, PortProtocol protocol) {
    owners.try_emplace({static_cast<uint16_t>(number), protocol});
  };
  reserve(model::kManagerPortDefault, PortProtocol::tcp);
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
    if (service->id == self) return;
    for (const PortConfig& port : service->ports)
      owners[{port.published, port.protocol}] = service->id;
  });
  return owners;
}

// The message for a conflict with another service matches Docker's.
tl::unexpected<Error> port_taken(const store::View& view, Port port, model::ServiceId owner) {
  if (const store::Row<model::Service> service = view.service(owner)) {
    return fail(ErrorKind::invalid, "port '" + std::to_string(port.number) +
                                        "' is already in use by service '" + service->name + "' (" +
                                        owner.str() + ") as an ingress port");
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
    owners[{port.published, port.protocol}] = service.id;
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
  PortList ports = ports_asked(spec);
  if (ports.empty()) return ports;
  const store::Row<model::Service> service = draft.service(id);
  const PortList before = service ? ports_asked(*draft.spec_of(*service)) : PortList();
  if (ports == before) return service->ports;

  PortOwners owners = owners_beside(draft, id);
  for (const PortConfig& port : ports) {
    if (port.published == 0) continue;
    const auto [owner, was_free] = owners.try_emplace({port.published, port.protocol}, id);
    if (!was_free) return port_taken(draft, owner->first, owner->second);
  }
  if (service) keep_numbers(*service, before, ports, owners);
  SKEP_TRY(choose_numbers(draft, ports, owners));
  return ports;
}

}  // namespace skep::allocator
