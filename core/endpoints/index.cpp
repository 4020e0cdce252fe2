// Keeps the network state for nodes (entries.hpp) up to date, by recomputing the entries of each
// changed row. Services are recomputed last, because their entries depend on their tasks.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/index.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/model/stack.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/plugins.hpp"
#include "core/rules/task_templates.hpp"
#include "core/store/tags.hpp"
#include "core/templates/template.hpp"
#include "core/update/match.hpp"

namespace skep::endpoints {
namespace {

bool has_balancer(const store::Row<model::Node>& node) {
  return node && model::has_balancer(*node);
}

bool has_private_tunnel(const store::Row<model::Node>& node) {
  return node && model::has_private_tunnel(*node);
}

// Whether the node was deliberately configured without an overlay driver. False if the node reports
// an error, because the driver may then be missing only because it has failed.
bool lacks_overlay_driver(const model::NodeDescription& node) {
  bool has_network = false;
  for (const model::EnginePlugin& one : node.plugins) {
    if (one.type == model::kNetworkPluginType && one.name == model::kOverlayDriver) return false;
    has_network = has_network || one.type == model::kNetworkPluginType;
  }
  return has_network && node.error.empty();
}

// The address at which a node's tasks are reachable; none if they are unreachable.
model::Ipv4 live_address(const store::Row<model::Node>& node) {
  if (!node || node->is_down()) return {};
  return tunnel_address(*node);
}

// Whether the task gets new connections, and appears in DNS answers for its service.
bool is_backend(const model::Task& task) {
  return task.status.state == model::TaskState::running && task.wanted() &&
         !task.status.is_unhealthy() && !task.status.interrupted;
}

const std::vector<model::PortConfig>& ports_of(const model::ServiceSpec& spec) {
  static const std::vector<model::PortConfig> none;
  return spec.endpoint ? spec.endpoint->ports : none;
}

// The ingress ports of a task that still runs the older spec `own`; nullopt if they are those of
// the current spec, `present`. After an update that changes ports, running tasks normally serve the
// new ports at once. But if the update also replaces the tasks, the old tasks keep the old ports.
std::optional<std::vector<model::PortConfig>> own_ports(const model::ServiceSpec& own,
                                                        const model::ServiceSpec& present) {
  if (ports_of(own) == ports_of(present) || !update::replaces_tasks(own.task, present.task))
    return std::nullopt;
  std::vector<model::PortConfig> ports = model::ingress_ports_of(own);
  if (ports == model::ingress_ports_of(present)) return std::nullopt;
  return ports;
}

// The service's name and aliases on a network; none if the spec doesn't have that network.
std::vector<std::string> names_on(const model::ServiceSpec& spec, Topic network) {
  std::vector<std::string> names;
  const std::string target = network.str();
  for (const model::NetworkAttachment& attachment : spec.task.networks) {
    if (attachment.target != target) continue;
    names.push_back(spec.name);
    names.insert(names.end(), attachment.aliases.begin(), attachment.aliases.end());
  }
  return names;
}

std::vector<std::string> former_names(const model::ServiceSpec& own,
                                      const model::ServiceSpec& present, Topic network) {
  std::vector<std::string> kept = names_on(present, network);
  std::ranges::sort(kept);
  std::vector<std::string> names = names_on(own, network);
  std::erase_if(names, [&](const auto& name) { return std::ranges::binary_search(kept, name); });
  return names;
}

// The host name of the task's container, with any template expanded as the node will expand it.
// Empty if the template fails; the node rejects such a task anyway.
std::string hostname_of(const model::Task& task, const model::ServiceSpec& spec,
                        const model::Node& node) {
  const std::string& wanted = spec.task.container.hostname;
  if (!templates::is_template(wanted)) return wanted;
  return model::expand_hostname(wanted, template_context(task, spec.labels, node.description))
      .value_or("");
}

// Whether both nodes agree in the fields that templates such as {{.Node.Hostname}} can read.
bool same_for_templates(const store::Row<model::Node>& a, const store::Row<model::Node>& b) {
  return a && b && a->description.hostname == b->description.hostname &&
         a->description.platform == b->description.platform;
}

model::Ipv4 inner_address(const store::Row<model::Node>& node) {
  return node ? node->inner_address : model::Ipv4();
}

NodeEntry node_of_task(const store::Row<model::Node>& node, model::Ipv4 address) {
  return {.id = node->id, .address = address, .inner_address = node->inner_address};
}

bool changes_encryption(const store::RowChange& change) {
  const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change);
  if (!cluster || !cluster->before || !cluster->after) return false;
  const model::ClusterSpec& before = cluster->before->spec;
  const model::ClusterSpec& after = cluster->after->spec;
  return before.encrypt_networks != after.encrypt_networks ||
         before.network_key_generation != after.network_key_generation;
}

bool adds_or_removes_ingress(const store::RowChange& change) {
  if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change))
    return !cluster->before;  // a new cluster may need the placeholder
  const auto* network = std::get_if<store::Replaced<model::Network>>(&change);
  if (!network || (network->before && network->after)) return false;
  return network->row().ingress;
}

bool affects_tasks(const store::Replaced<model::Node>& change) {
  const auto& [before, after] = change;
  return live_address(before) != live_address(after) ||
         inner_address(before) != inner_address(after) ||
         has_balancer(before) != has_balancer(after) ||
         has_private_tunnel(before) != has_private_tunnel(after) ||
         !same_for_templates(before, after);
}

// Whether a change to a service requires recomputing the TaskEntry of each of its tasks. If the
// spec has changed, the spec from before the change is compared with every stored version.
// Recomputing is needed only if some version differs from it in ports or networks.
bool affects_tasks(const store::Replaced<model::Service>& change, const store::View& view) {
  const auto& [before, after] = change;
  if (!before) return false;
  if (!after || before->ports != after->ports) return true;
  if (before->spec_version == after->spec_version) return false;
  const store::Row<model::ServiceSpec> former = view.spec_of(*before);
  return !former || std::ranges::any_of(view.specs_of(after->id), [&](const auto& spec) {
    return ports_of(*spec) != ports_of(*former) || spec->task.networks != former->task.networks;
  });
}

}  // namespace

template <class Id>
void Index::refresh(Id id) {
  const auto row = view_.get(id);
  replace(id.bits, row ? entries_of(*row) : Entries());
}

Index::Index(const store::View& view) : view_(view) {
  refresh_directory();
  view.each_service([this](const auto& service) { due_services_.insert(service->id); });
}

bool Index::busy() const {
  return unread_ || !due_services_.empty() || !due_nodes_.empty() || !walks_.empty();
}

std::vector<Change> Index::follow(const std::vector<store::RowChange>& changes, size_t step_rows) {
  const Topic former_ingress = ingress_;
  if (std::ranges::any_of(changes, adds_or_removes_ingress)) {
    find_ingress();
    view_.each_service([this](const auto& service) { walks_[service->id].reset(); });
  }
  if (std::ranges::any_of(changes, changes_encryption)) refresh_directory();
  for (const store::RowChange& change : changes)
    std::visit([this](const auto& typed) { this->on(typed); }, change);
  refresh_tasks();
  for (size_t rows = 0; rows < step_rows && busy();) rows += std::max<size_t>(advance(), 1);
  loaded_ = loaded_ || !busy();

  std::vector<Change> differences;
  if (former_ingress && former_ingress != ingress_) {
    changes_.erase(former_ingress);
    differences.push_back({.topic = former_ingress, .full = true});
  }
  for (auto& [topic, entries] : std::exchange(changes_, {})) {
    Change& change = differences.emplace_back(Change{topic});
    for (auto& [key, entry] : entries) {
      if (entry) {
        change.upsert.push_back(std::move(*entry));
      } else {
        change.remove.push_back(key);
      }
    }
  }
  return differences;
}

void Index::on(const store::Replaced<model::Network>& change) {
  refresh(change.row().id);
}

void Index::on(const store::Replaced<model::Service>& change) {
  due_services_.insert(change.row().id);
  if (affects_tasks(change, view_)) walks_[change.row().id].reset();
}

void Index::on(const store::Replaced<model::Node>& change) {
  const model::NodeId id = change.row().id;
  refresh(id);
  refresh_overlay_endpoints(change.before, view_.node(id));
  if (affects_tasks(change)) due_nodes_[id] = true;
}

void Index::on(const store::Replaced<model::Task>& change) {
  const auto& [before, after] = change;
  const model::Task& task = change.row();
  Tally& tally = tallies_[task.service];
  touched_.insert(task.service);
  if (!unread_ || task.id < *unread_) {
    tally.backends += after && is_backend(*after);
    tally.backends -= before && is_backend(*before);
  }
  if (before) withdraw(*before);
  // Read the task from the store: `after` is stale if the same transaction changed the task again.
  if (store::Row<model::Task> row = view_.task(task.id)) return tasks_.push_back(std::move(row));
  tally.silent.erase(task.id);
  if (tally.with_own_ports.erase(task.id) != 0) due_services_.insert(task.service);
}

size_t Index::advance() {
  size_t weight = 0;
  const auto gather = [&](const store::Row<model::Task>& task) {
    tasks_.push_back(task);
    weight += view_.weight_of(*task);
  };
  if (!due_services_.empty()) {
    const model::ServiceId id = due_services_.extract(due_services_.begin()).value();
    if (!walks_.contains(id)) refresh(id);
    weight = view_.weight_max(id);
  } else if (!due_nodes_.empty()) {
    const auto node = due_nodes_.extract(due_nodes_.begin());
    refresh(node.key());
    refresh_overlay_endpoints(nullptr, view_.node(node.key()));
    if (node.mapped()) view_.each_task_of_node(node.key(), gather);
  } else if (unread_) {
    view_.walk_tasks(*std::exchange(unread_, std::nullopt), [&](const auto& task) {
      if (weight >= kStepRows) {
        unread_ = task->id;
        return false;
      }
      tallies_[task->service].backends += is_backend(*task);
      gather(task);
      return true;
    });
  } else {
    auto& [service, slot] = *walks_.begin();
    slot = view_.next_slot(service, slot);
    if (slot) {
      view_.each_task_of_slot(service, *slot, gather);
    } else {
      due_services_.insert(walks_.extract(walks_.begin()).key());
    }
  }
  refresh_tasks();
  return weight;
}

void Index::refresh_tasks() {
  for (const store::Row<model::Task>& task : tasks_) {
    std::set<model::TaskId>& silent = tallies_[task->service].silent;
    silent.erase(task->id);
    if (is_backend(*task) && !live_address(view_.node(task->node))) silent.insert(task->id);
    touched_.insert(task->service);
  }
  for (const model::ServiceId service : touched_) settle(service);
  for (const store::Row<model::Task>& task : std::exchange(tasks_, {})) {
    Tally& tally = tallies_.at(task->service);
    const bool hidden = !tally.silent_serve && tally.silent.contains(task->id);
    const bool had_none = tally.with_own_ports.empty();
    tally.with_own_ports.erase(task->id);
    withdraw(*task);
    for (auto& [topic, entry] : hidden ? Entries() : entries_of(*task)) {
      if (std::get<TaskEntry>(entry).own_ports) tally.with_own_ports.insert(task->id);
      changes_[topic][task->id.bits] = std::make_unique<Entry>(std::move(entry));
    }
    if (had_none != tally.with_own_ports.empty()) due_services_.insert(task->service);
  }
  for (const model::ServiceId service : std::exchange(touched_, {})) {
    const Tally& tally = tallies_.at(service);
    if (tally.backends == 0 && tally.silent.empty() && tally.with_own_ports.empty())
      tallies_.erase(service);
  }
}

// Decides whether the service's backends on down nodes stay in the index. They stay if the service
// has no other backends, because removing them would only turn a short network outage into refused
// connections and failed DNS lookups.
void Index::settle(model::ServiceId service) {
  Tally& tally = tallies_.at(service);
  const bool serve = !tally.silent.empty() && tally.backends <= tally.silent.size();
  if (std::exchange(tally.silent_serve, serve) != serve && !tally.silent.empty())
    walks_[service].reset();
}

void Index::withdraw(const model::Task& task) {
  for (const model::NetworkAddress& one : task.addresses)
    changes_[one.network][task.id.bits].reset();
  if (task.status.local_address) changes_[ingress_][task.id.bits].reset();
}

void Index::refresh_directory() {
  find_ingress();  // refreshes the placeholder of a removed ingress network
  view_.each_network([this](const auto& network) { refresh(network->id); });
  view_.each_node([this](const auto& node) { due_nodes_.try_emplace(node->id); });
}

// Updates the entries of a node's standalone containers. Each is listed as a task without a
// service, a form that nodes of any version understand. TaskEntry::serves is false in these
// entries, so a container can't take a DNS name away from a running service.
void Index::refresh_overlay_endpoints(const store::Row<model::Node>& before,
                                      const store::Row<model::Node>& after) {
  std::map<model::IdBits, Entries> all;
  if (before) {
    for (const model::OverlayEndpoint& endpoint : before->overlay_endpoints)
      all[endpoint.id.bits] = {};
  }
  if (const model::Ipv4 address = live_address(after)) {
    for (const model::OverlayEndpoint& endpoint : after->overlay_endpoints) {
      if (!endpoint.address) continue;
      TaskEntry entry{endpoint.id, model::ServiceId{endpoint.id.bits}, endpoint.names.front(),
                      node_of_task(after, address), endpoint.address.address};
      entry.starting = true;
      entry.former_names.assign(endpoint.names.begin() + 1, endpoint.names.end());
      all[endpoint.id.bits][endpoint.network] = std::move(entry);
    }
  }
  for (auto& [key, entries] : all) replace(key, std::move(entries));
}

// Sets ingress_ to the ingress network. If the cluster has none, nodes are sent a placeholder,
// because they need an ingress network even to serve host-mode ports.
void Index::find_ingress() {
  const Topic before = std::exchange(ingress_, {});
  for (const auto& network : view_.tagged<model::Network>(store::kIngressTag))
    ingress_ = network->id;
  if (ingress_ && std::exchange(stands_in_, false)) replace(before.bits, {});
  if (ingress_ || !view_.cluster()) return;
  stands_in_ = true;
  ingress_ = Topic{view_.cluster()->id.bits};
  const model::Network stand_in{.id = ingress_,
                                .spec = {.name = "ingress", .driver = ""},
                                .ingress = true,
                                .subnet = kUnusedSubnet,
                                .gateway = {kUnusedSubnet.address.bits + 1}};
  replace(ingress_.bits, entries_of(stand_in));
}

// Returns the entries that tell other nodes about `node`. A down node stays listed, because tunnels
// to it must work the moment it is back. A node without an overlay driver isn't listed, so that
// other nodes don't trust its packets: without the driver, nothing stops its containers from
// sending packets into the tunnels.
Index::Entries Index::entries_of(const model::Node& node) const {
  const model::Ipv4 address = tunnel_address(node);
  if (!address || lacks_overlay_driver(node.description)) return {};
  NodeEntry entry{node.id, address, node.inner_address, node.public_key};
  if (const auto cluster = view_.cluster())
    entry.key_generation = cluster->spec.network_key_generation;
  const auto probed = [&node](model::TunnelState state) {
    return state != model::TunnelState::unprobed && !node.is_down();
  };
  entry.probed_clear = probed(node.description.clear_tunnel);
  entry.probed_encrypted = probed(node.description.encrypted_tunnel) && !node.public_key.empty();
  if (entry.probed_clear || entry.probed_encrypted) entry.name = node.description.hostname;
  return {{kDirectory, std::move(entry)}};
}

Index::Entries Index::entries_of(const model::Network& network) const {
  NetworkEntry entry{network};
  entry.meta = {.created_at = network.meta.created_at};
  entry.last_address = {};
  entry.encrypted = model::is_encrypted(network.spec, view_.cluster()->spec);
  // Ingress uses the overlays' UDP port plus one. Its VXLAN device chooses the VXLAN id per packet,
  // and the kernel doesn't let such a device share a port with the overlays' devices.
  entry.tunnel_port =
      static_cast<uint16_t>(view_.cluster()->data_path_port + (network.ingress ? 1 : 0));
  return {{kDirectory, std::move(entry)}};
}

Index::Entries Index::entries_of(const model::Service& service) const {
  const store::Row<model::ServiceSpec> spec = view_.spec_of(service);
  Entries entries;
  const auto entry_in = [&](Topic topic) -> ServiceEntry& {
    ServiceEntry blank{service.id, {service.name}, model::stack_name(spec->labels)};
    return std::get<ServiceEntry>(entries.try_emplace(topic, std::move(blank)).first->second);
  };
  // nginx looks a name up once, and each update gives a task another address. Only with Compose's start does
  // the virtual IP lead to starting tasks, as the members of a clustered program need.
  const std::string& hostname = spec->task.container.hostname;
  const bool has_lasting_hostname = !hostname.empty() && !templates::is_template(hostname) &&
                                    !service.virtual_ips.empty() &&
                                    model::starts_as_in_compose(spec->labels);
  for (const model::NetworkAttachment& attachment : spec->task.networks) {
    const std::optional<Topic> topic = Topic::parse(attachment.target);
    if (!topic) continue;
    std::vector<std::string>& names = entry_in(*topic).names;
    names.insert(names.end(), attachment.aliases.begin(), attachment.aliases.end());
    if (has_lasting_hostname && std::ranges::count(names, hostname) == 0) names.push_back(hostname);
  }
  for (const model::NetworkAddress& vip : service.virtual_ips) {
    entry_in(vip.network).virtual_ip = vip.address.address;
  }
  const auto tally = tallies_.find(service.id);
  if (!service.ports.empty() ||
      (tally != tallies_.end() && !tally->second.with_own_ports.empty())) {
    entry_in(ingress_).ports = service.ports;
    entry_in(ingress_).allowed_clients = model::stored_allowed_clients(spec->labels);
    // Old tasks may still serve the ports that an update has removed, and those mustn't open.
    entry_in(ingress_).heeds_firewall =
        spec->heeds_firewall || (service.ports.empty() && spec->task.confined);
  }
  return entries;
}

Index::Entries Index::entries_of(const model::Task& task) const {
  // An ended task stays in the index until its IP addresses are released, because its sockets may
  // still be sending data.
  if (!task.node || (task.ended() && !task.status.reserves_addresses)) return {};
  if (!task.status.local_address && task.addresses.empty()) return {};
  const store::Row<model::Service> service = view_.service(task.service);
  // A removed service's task keeps its connections while it stops (removed_services.hpp).
  const bool may_publish =
      service ? !service->ports.empty() || service->spec_version != task.spec_version
              : !model::ingress_ports_of(*view_.spec_of(task)).empty();
  if (!may_publish && task.addresses.empty()) return {};
  const store::Row<model::Node> host = view_.node(task.node);
  const model::Ipv4 place = host && is_backend(task) ? tunnel_address(*host) : live_address(host);
  if (!place) return {};
  const NodeEntry node = node_of_task(host, place);
  const store::Row<model::ServiceSpec> own = view_.spec_of(task);
  const store::Row<model::ServiceSpec> present = service ? view_.spec_of(*service) : own;
  Entries entries;
  const auto add = [&](Topic topic, model::Ipv4 address, bool reachable) -> TaskEntry& {
    TaskEntry entry{task.id, task.service, task_name(task), node, address};
    entry.serves = reachable && is_backend(task);
    entry.starting = reachable && task.status.state == model::TaskState::starting &&
                     task.wanted() &&
                     (!task.status.health_checked ||
                      (topic != ingress_ && model::starts_as_in_compose(own->labels)));
    return std::get<TaskEntry>(entries[topic] = std::move(entry));
  };
  const std::string hostname = task.addresses.empty() ? "" : hostname_of(task, *own, *host);
  const bool networks_differ = own != present && own->task.networks != present->task.networks;
  for (const model::NetworkAddress& one : task.addresses) {
    TaskEntry& entry = add(one.network, one.address.address, /*reachable=*/service != nullptr);
    entry.hostname = hostname;
    if (networks_differ) entry.former_names = former_names(*own, *present, one.network);
  }
  if (!may_publish || !task.status.local_address) return entries;
  auto ports = own_ports(*own, *present);
  if (service && service->ports.empty() && !ports) return entries;
  // List the task as a backend on ingress too. That needs a balancer on the task's own node, which
  // forwards the traffic of a published port over the last hop to the task.
  TaskEntry& published = add(ingress_, task.status.local_address, service && has_balancer(host));
  published.own_ports = std::move(ports);
  published.private_tunnel = has_private_tunnel(host);
  return entries;
}

void Index::replace(model::IdBits key, Entries entries) {
  if (const auto before = topics_of_.extract(key)) {
    for (const Topic topic : before.mapped()) changes_[topic][key].reset();
  }
  for (auto& [topic, entry] : entries) {
    topics_of_[key].push_back(topic);
    changes_[topic][key] = std::make_unique<Entry>(std::move(entry));
  }
}

Snapshot::Snapshot(const store::View& view) {
  Index index(view);
  ingress_ = index.ingress();
  for (Change& change : index.follow({}, SIZE_MAX))
    topics_[change.topic] = std::move(change.upsert);
}

Change Snapshot::full(Topic topic) const {
  Change change{.topic = topic, .full = true};
  if (const auto found = topics_.find(topic); found != topics_.end()) change.upsert = found->second;
  return change;
}

}  // namespace skep::endpoints
