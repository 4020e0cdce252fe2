// Allocates a service's published ports: first the port numbers that the spec names, then those
// that were chosen for the service earlier, and then free ones for the remaining ports.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/ports.hpp"

#include <fmt/core.h>

#include <tuple>

#include "core/allocator/networks.hpp"
#include "core/base/text.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/networks.hpp"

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
// Finds which service other than `self` uses a port. `view` must outlive this object.
class PortOwners {
 public:
  PortOwners(const store::View& view, model::ServiceId self) : view_(view), self_(self) {
    const auto reserve = [&](uint32_t number, PortProtocol protocol) {
      known_.try_emplace({static_cast<uint16_t>(number), protocol});
    };
    reserve(model::kManagerPortDefault, PortProtocol::tcp);
    if (const uint64_t metrics = view.cluster()->spec.metrics_port.value_or(0))
      reserve(static_cast<uint32_t>(metrics), PortProtocol::tcp);
    reserve(model::kEncryptionPort, PortProtocol::udp);
    reserve(view.cluster()->data_path_port, PortProtocol::udp);
    reserve(view.cluster()->data_path_port + 1, PortProtocol::udp);
    for (const store::Row<model::Node>& node : view.tagged<model::Node>(store::kManagerTag)) {
      const std::string text = node->manager->address.substr(node->manager->address.rfind(':') + 1);
      reserve(model::parse_number<uint16_t>(text).value_or(0), PortProtocol::tcp);
    }
  }

  // Records that the service being allocated (`self_`) now uses the port.
  void take(const PortConfig& port) {
    known_.try_emplace(port.on_node(), PortOwner{self_, port.mode});
  }

  // Returns the owner of a port that conflicts with `wanted`. Two host-mode ports don't conflict.
  std::optional<PortOwner> rival(const PortConfig& wanted) {
    const Port port = wanted.on_node();
    const bool of_host = wanted.mode == model::PublishMode::host;
    if (!of_host && is_chosen_by_nodes(wanted) && !std::exchange(has_read_tasks_, true))
      read_tasks();
    if (const auto found = known_.find(port); found != known_.end()) return found->second;
    for (const auto& service : view_.tagged<model::Service>(store::port_tag(port))) {
      if (service->id == self_) continue;
      if (std::ranges::count(service->ports, port, &PortConfig::on_node) > 0)
        return PortOwner{service->id};
      if (!of_host) return PortOwner{service->id, model::PublishMode::host};
    }
    return std::nullopt;
  }

 private:
  // Whether the port is in the range from which a node picks a host-mode port if the spec gives no
  // number. The node reports its pick, which other services then can't publish. Reports outside
  // this range are ignored, or else a lying worker could block any port in the whole cluster.
  static bool is_chosen_by_nodes(const PortConfig& port) {
    return port.published >= model::kHostPortChosenMin &&
           port.published <= model::kHostPortChosenMax;
  }

  void read_tasks() {
    for (const auto& service : view_.tagged<model::Service>(store::kNodeChoosesPortTag)) {
      if (service->id == self_) continue;
      view_.each_task_of_service(service->id, [&](const store::Row<model::Task>& task) {
        for (const PortConfig& port : task->status.host_ports) {
          if (task->wanted() && is_chosen_by_nodes(port))
            known_.try_emplace(port.on_node(), PortOwner{service->id, model::PublishMode::host});
        }
      });
    }
  }

  const store::View& view_;
  model::ServiceId self_;
  std::map<Port, PortOwner> known_;
  bool has_read_tasks_ = false;
};

// The error for a published port that `owner` already has. For a service, the text is Docker's.
tl::unexpected<Error> port_taken(const store::View& view, Port port, PortOwner owner) {
  if (const store::Row<model::Service> service = view.service(owner.service)) {
    const bool of_host = owner.mode == model::PublishMode::host;
    return fail(
        ErrorKind::invalid,
        fmt::format("port '{}' is already in use by service '{}' ({}) as {}; publish another port",
                    port.number, service->name, service->id.str(),
                    of_host ? "a host-published port" : "an ingress port"));
  }
  const char* use = port.protocol != PortProtocol::tcp                 ? "tunnels"
                    : port.number == view.cluster()->spec.metrics_port ? "metrics"
                                                                       : "managers";
  return fail(ErrorKind::invalid, "port " + model::port_text(port) +
                                      " can't be published: the cluster uses it for its " + use +
                                      "; publish another port");
}

// Keeps automatically chosen published ports stable across a service update: each entry of `ports`
// that has no published number gets the one it had before. `asked` holds the ports of the spec
// before the update.
void keep_numbers(const model::Service& service, const PortList& asked, PortList& ports,
                  PortOwners& owners) {
  using Key = std::tuple<std::string, PortProtocol, uint16_t>;
  std::multimap<Key, uint16_t> chosen;
  SKEP_ASSERT(asked.size() == service.ports.size(), "a service has all ports of its spec");
  for (size_t i = 0; i < asked.size(); ++i) {
    const PortConfig& port = service.ports[i];
    if (asked[i].published != 0 || owners.rival(port)) continue;
    chosen.emplace(Key(port.name, port.protocol, port.target), port.published);
  }
  for (PortConfig& port : ports) {
    const auto [match, end] = chosen.equal_range({port.name, port.protocol, port.target});
    if (port.published != 0 || match == end) continue;
    port.published = chosen.extract(match).mapped();
    owners.take(port);
  }
}

Status choose_numbers(store::Draft& draft, PortList& ports, PortOwners& owners) {
  model::Cluster cluster = *draft.cluster();
  uint16_t& last = cluster.last_published_port;
  for (PortConfig& port : ports) {
    if (port.published != 0) continue;
    for (int tried = 0; tried == 0 || owners.rival(port); ++tried) {
      if (tried > kChosenPortMax - kChosenPortMin) {
        return fail(ErrorKind::exhausted,
                    "no " + std::string(model::protocol_name(port.protocol)) +
                        " port left from 30000 to 32767; give a published port");
      }
      if (++last < kChosenPortMin || last > kChosenPortMax) last = kChosenPortMin;
      port.published = last;
    }
    owners.take(port);
  }
  draft.put(std::move(cluster));
  return {};
}

// Checks the cluster-wide limits on published ports. They exist because a balancer's table is
// finite, and because nodes need ephemeral ports (32768 and up) for their own connections. Older
// specs count too, because their tasks keep their ports.
Status leaves_enough_ports(const store::View& view, const model::ServiceSpec& spec) {
  constexpr uint16_t kEphemeralMin = 32'768;
  constexpr size_t kEphemeralPortsMax = 8192, kAllPortsMax = 24'576, kFewPorts = 16;
  std::vector<bool> seen(2 << 16);
  size_t all = 0, ephemeral = 0;
  const auto count = [&](const model::ServiceSpec& one) {
    if (!one.endpoint) return;
    for (const PortConfig& port : one.endpoint->ports) {
      const size_t at = 2u * port.published + (port.protocol == PortProtocol::udp);
      all += !seen[at];
      ephemeral += !seen[at] && port.published >= kEphemeralMin;
      seen[at] = true;
    }
  };
  count(spec);
  const bool has_ephemeral = ephemeral > 0;
  const bool has_many = all > kFewPorts;
  if (!has_ephemeral && !has_many) return {};
  view.each_service([&](const store::Row<model::Service>& service) {
    for (const auto& one : view.specs_of(service->id)) count(*one);
  });
  if (ephemeral <= kEphemeralPortsMax && (!has_many || all <= kAllPortsMax)) return {};
  return fail(ErrorKind::invalid,
              "all services together can publish 24576 ports, and 8192 of them from 32768 on; "
              "publish fewer, or use the host network");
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

  SKEP_TRY(leaves_enough_ports(draft, spec));
  PortOwners owners(draft, id);
  for (PortConfig port : host_ports) {
    port.mode = model::PublishMode::host;
    const std::optional<PortOwner> owner = port.published ? owners.rival(port) : std::nullopt;
    if (owner) return port_taken(draft, port.on_node(), *owner);
  }
  if (ports.empty()) return ports;
  if (!ingress_network(draft)) {
    return fail(ErrorKind::invalid,
                "a port can't be published without an ingress network; use host mode, or "
                "`network create --ingress --driver overlay ingress`");
  }
  for (const PortConfig& port : host_ports) owners.take(port);
  for (const PortConfig& port : ports) {
    if (port.published == 0) continue;
    if (const auto owner = owners.rival(port)) return port_taken(draft, port.on_node(), *owner);
    owners.take(port);
  }
  if (service) keep_numbers(*service, before, ports, owners);
  SKEP_TRY(choose_numbers(draft, ports, owners));
  return ports;
}

}  // namespace skep::allocator
