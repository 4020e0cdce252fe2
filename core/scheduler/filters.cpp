// The scheduler's filters: a function for each, and the table kFilters that orders them.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/filters.hpp"

#include <algorithm>
#include <functional>
#include <string_view>
#include <utility>

#include "core/allocator/networks.hpp"
#include "core/base/text.hpp"
#include "core/data/bound_paths.hpp"
#include "core/model/codec/required_level.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

const model::NodeDescription& description_of(const Offer& offer) {
  return offer.load.node->description;
}

bool is_available(const Demand& demand, const Offer& offer) {
  const model::Node& node = *offer.load.node;
  if (offer.resumes && !node.is_drained() && !node.is_shutting_down()) return node.is_ready();
  if (!offer.is_return && !demand.spec->settings.stays_on_drain) return takes_tasks(node);
  return node.is_ready() && !node.description.takes_no_tasks;
}

bool has_few_enough_tasks(const Demand&, const Offer& offer) {
  return offer.load.active_tasks < kTasksPerNodeMax;
}

// Limits the tasks with large specs on a node. A task's weight is its cost to the managers, where
// an ordinary task is 1, and the limit applies to the sum of (weight - 1) over the node's tasks.
// Ordinary tasks always pass, so that large ones can't crowd them out.
bool has_little_enough_weight(const Demand& demand, const Offer& offer) {
  return demand.weight == 1 || offer.load.extra_weight < kTasksPerNodeMax;
}

bool has_resources(const Demand& demand, const Offer& offer) {
  const model::Resources& total = description_of(offer).resources;
  const auto fits = [](int64_t wanted, int64_t left) { return wanted <= 0 || wanted <= left; };
  return fits(demand.reserved.nano_cpus, total.nano_cpus - offer.load.reserved_nano_cpus) &&
         fits(demand.reserved.memory_bytes,
              total.memory_bytes - offer.load.reserved_memory_bytes) &&
         offer.load.generic_share(demand.reserved).has_value();
}

bool has_plugin(const Offer& offer, const model::EnginePlugin& plugin) {
  return std::ranges::count(description_of(offer).plugins, plugin) > 0;
}

// Whether the node has all volume drivers that the task needs. The driver name "nfs" matches the
// plugin "nfs" or, in Docker's naming of managed plugins, "nfs:latest".
// The first volume driver that the task needs and the node lacks, or null. Points into `demand`.
const std::string* missing_volume_driver(const Demand& demand, const Offer& offer) {
  for (const std::string& name : demand.volume_drivers) {
    if (!has_plugin(offer, {"Volume", name}) && !has_plugin(offer, {"Volume", name + ":latest"}))
      return &name;
  }
  for (const std::string& name : demand.volumes.drivers) {
    if (!model::can_use_driver(*offer.load.node, name)) return &name;
  }
  return nullptr;
}

bool has_volume_drivers(const Demand& demand, const Offer& offer) {
  return missing_volume_driver(demand, offer) == nullptr;
}

bool has_no_waiting_driver(const Demand& demand, const Offer& offer) {
  return std::ranges::none_of(demand.volumes.drivers, [&](const std::string& name) {
    const model::ClusterDriver* driver = model::cluster_driver_of(*offer.load.node, name);
    return driver && driver->is_waiting;
  });
}

bool reaches_volumes(const Demand& demand, const Offer& offer) {
  return std::ranges::all_of(demand.volumes.zoned, [&](const auto& volume) {
    return model::is_in_topology(*offer.load.node, *volume);
  });
}

bool can_have_volumes(const Demand& demand, const Offer& offer) {
  const model::NodeId node = offer.load.node->id;
  return (!demand.volumes.only || demand.volumes.only == node) &&
         !demand.volumes.barred.contains(node);
}

// A path that the task binds, and whose files only other nodes have; or null.
const std::string* missing_path(const Demand& demand, const Offer& offer) {
  for (const auto& [path, nodes] : demand.binds) {
    if (!nodes.contains(offer.load.node->id)) return &path;
  }
  return nullptr;
}

bool has_bound_files(const Demand& demand, const Offer& offer) {
  return missing_path(demand, offer) == nullptr;
}

bool has_grants(const Demand& demand, const Offer& offer) {
  return std::ranges::all_of(demand.grants, [&](const std::string& name) {
    return has_plugin(offer, {model::kGrantPluginType, name});
  });
}

bool has_devices(const Demand& demand, const Offer& offer) {
  return std::ranges::all_of(demand.spec->task.container.devices, [&](const model::Device& one) {
    return !model::is_cdi_name(one.source) ||
           has_plugin(offer, {model::kDevicePluginType, one.source});
  });
}

bool meets_constraints(const Demand& demand, const Offer& offer) {
  return model::matches_all(demand.constraints, *offer.load.node);
}

bool has_platform(const Demand& demand, const Offer& offer) {
  return model::allows_platform(demand.platforms, description_of(offer).platform);
}

bool has_free_host_ports(const Demand& demand, const Offer& offer) {
  return std::ranges::none_of(demand.spec->task.host_ports, [&](const model::PortConfig& port) {
    return offer.load.host_ports.contains(port.on_node()) ||
           std::ranges::binary_search(description_of(offer).standalone_ports, port.on_node());
  });
}

bool is_below_limit(const Demand& demand, const Offer& offer) {
  return demand.copies_max == 0 || offer.copies < demand.copies_max;
}

// Returns the name of a network driver that the node lacks for this task, or null if it has all.
const std::string* missing_network_driver(const Demand& demand, const Offer& offer) {
  for (const auto& [name, scope] : demand.network_drivers) {
    if (model::scope_of_driver(description_of(offer), name) != scope) return &name;
  }
  return nullptr;
}

bool has_network_drivers(const Demand& demand, const Offer& offer) {
  return missing_network_driver(demand, offer) == nullptr;
}

bool has_balancer(const Demand& demand, const Offer& offer) {
  return !demand.publishes || model::has_balancer(*offer.load.node);
}

bool has_encryption(const Demand& demand, const Offer& offer) {
  return !demand.encrypted || model::can_encrypt(*offer.load.node);
}

bool has_tunnels(const Demand& demand, const Offer& offer) {
  return !demand.cut_off.contains(offer.load.node->id);
}

// Adds to `demand` the network drivers and the encryption support that a node must have for the
// task's networks and published ports.
void demand_networks(const store::View& view, Demand& demand) {
  const store::Row<model::Cluster> cluster = view.cluster();
  const auto is_encrypted = [&](const model::NetworkSpec& network) {
    return cluster && model::is_encrypted(network, cluster->spec);
  };
  if (demand.publishes) {
    const store::Row<model::Network> ingress = allocator::ingress_network(view);
    demand.encrypted = ingress ? is_encrypted(ingress->spec) : is_encrypted(model::NetworkSpec());
  }
  for (const model::NetworkId id : model::required_overlays_of(demand.spec->task)) {
    const store::Row<model::Network> network = view.network(id);
    if (!network) continue;
    demand.network_drivers.emplace(network->spec.driver, network->scope);
    demand.encrypted = demand.encrypted || is_encrypted(network->spec);
  }
}

// If a host-mode port is bound to the address of a node, adds a node.ip constraint so that the task
// runs there. An address that matches no node adds no constraint: it may be a node's second
// address, and the managers know only one for each node.
void constrain_by_ports(const store::View& view, Demand& demand) {
  std::set<std::string> addresses;
  for (const model::PortConfig& port : demand.spec->task.host_ports) {
    if (port.address && port.address.bits >> 24 != 127) addresses.insert(port.address.str());
  }
  if (addresses.empty()) return;
  view.walk_nodes({}, [&](const store::Row<model::Node>& node) {
    const std::string host = node->status.address.substr(0, node->status.address.find(':'));
    if (addresses.erase(host) != 0) demand.constraints.push_back({"node.ip", true, host});
    return !addresses.empty();
  });
}

// Whether the node's version of skep supports the features that the spec uses. A node that reports
// no feature level counts as FeatureLevel::base.
bool reads_spec(const Demand& demand, const Offer& offer) {
  return std::max(description_of(offer).feature_level, model::FeatureLevel::base) >= demand.level;
}

struct Filter {
  bool (*passes)(const Demand& demand, const Offer& offer);
  std::string_view explanation;  // "{}" stands for "1 node" or "N nodes"
};

// The checks that a node must pass to get a task, each with the message for nodes that fail it.
// Where Docker has the same check, the message is Docker's, because tests and users rely on it.
constexpr Filter kFilters[] = {
    {&is_available, "{} not available for new tasks"},
    {&has_resources, "insufficient resources on {}"},
    {&has_no_waiting_driver, "a volume driver isn't ready on {}, see skep plugin ls there"},
    {&has_volume_drivers, "missing plugin {name} on {}"},
    {&meets_constraints, "scheduling constraints not satisfied on {}"},
    {&has_bound_files, "no files in {name} on {}; if you have copied them there, deploy again"},
    {&has_platform, "unsupported platform on {}"},
    {&has_free_host_ports, "host-mode port already in use on {}"},
    {&is_below_limit, "max replicas per node limit exceed"},
    {&has_network_drivers, "no {name} network driver on {}"},
    {&has_balancer, "no load balancer for published ports on {}"},
    {&reads_spec, "skep is too old on {}"},
    {&has_devices, "no such CDI device on {}, see skep node inspect and /etc/cdi there"},
    {&has_grants, "not allowed by services_may_use on {}"},
    {&has_tunnels, "no working tunnel to other nodes on {}"},
    {&has_encryption, "an encrypted network needs WireGuard on {}"},
    {&can_have_volumes, "a volume can't be used on {}"},
    {&reaches_volumes, "{} outside a volume's topology"},
    {&has_few_enough_tasks, "the limit of 10000 tasks is reached on {}"},
    {&has_little_enough_weight, "too many tasks with large specs on {}"},
};

}  // namespace

bool takes_tasks(const model::Node& node) {
  return node.is_ready() && !node.description.takes_no_tasks &&
         node.spec.availability == model::NodeAvailability::active;
}

Demand demand_of(const store::View& view, const model::ServiceSpec& spec,
                 const model::SpecKey& key) {
  Demand demand{&spec, key};
  demand.weight = view.weight(key);
  const store::Row<model::Service> service = view.service(key.service);
  demand.publishes =
      (service && !service->ports.empty()) ||
      (!spec.task.host_ports.empty() && !model::joins(spec.task, model::kHostNetwork));
  demand_networks(view, demand);
  demand.level = codec::required_level(spec).nodes;
  if (spec.task.reservations) demand.reserved = *spec.task.reservations;
  demand.volume_drivers = model::foreign_volume_drivers(spec.task.container.mounts);
  demand.grants = model::grants_needed(spec.task.container);
  demand.binds = data::nodes_for_binds(view, spec);
  constrain_by_ports(view, demand);
  if (!spec.task.placement) return demand;
  demand.copies_max = spec.task.placement->max_replicas_per_node;
  demand.platforms = spec.task.placement->platforms;
  for (const std::string& text : spec.task.placement->constraints) {
    // Parsing shouldn't fail, since the spec was validated. If it does, use a constraint that
    // matches no node.
    demand.constraints.push_back(
        model::parse_constraint(text).value_or(model::Constraint{"node.id", true, text}));
  }
  return demand;
}

void demand_named_volumes(const store::View& view, Demand& demand) {
  for (const model::Mount& mount : demand.spec->task.container.mounts) {
    const auto volume = mount.is_volume() ? store::volume_named(view, mount.source) : nullptr;
    if (!volume) continue;
    demand.volumes.drivers.insert(volume->spec.driver);
    demand.volumes.zoned.push_back(volume);
  }
}

bool Refusals::passes(const Demand& demand, const Offer& offer) {
  for (size_t row = 0; row < std::size(kFilters); ++row) {
    if (kFilters[row].passes(demand, offer)) continue;
    ++nodes_[row];
    if (kFilters[row].passes == &has_network_drivers)
      lacking_[row].insert(*missing_network_driver(demand, offer));
    if (kFilters[row].passes == &has_volume_drivers)
      lacking_[row].insert(*missing_volume_driver(demand, offer));
    if (kFilters[row].passes == &has_bound_files)
      lacking_[row].insert(*missing_path(demand, offer));
    return false;
  }
  return true;
}

std::string Refusals::reasons() const {
  std::vector<std::pair<size_t, size_t>> counted(nodes_.begin(), nodes_.end());
  std::ranges::stable_sort(counted, std::greater<>(), &std::pair<size_t, size_t>::second);
  std::string reasons;
  for (const auto& [row, count] : counted) {
    std::string reason(kFilters[row].explanation);
    if (const size_t at = reason.find("{}"); at != std::string::npos) {
      reason.replace(at, 2, std::to_string(count) + (count == 1 ? " node" : " nodes"));
    }
    if (const auto names = lacking_.find(row); names != lacking_.end())
      reason = model::replace_all(
          reason, "{name}", model::join({names->second.begin(), names->second.end()}, " or "));
    model::append_item(reasons, "; ", reason);
  }
  return reasons;
}

model::ErrorCauses Refusals::causes() const {
  model::ErrorCauses found;
  for (const auto& [row, count] : nodes_) {
    found.resources |= kFilters[row].passes == &has_resources;
    found.constraints |= kFilters[row].passes == &meets_constraints;
  }
  return found;
}

std::string Refusals::explain() const {
  return nodes_.empty() ? "no suitable node" : "no suitable node (" + reasons() + ")";
}

}  // namespace skep::scheduler
