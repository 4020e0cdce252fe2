// Derives each touched row's entries again and compares them with its previous ones.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/index.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/model/allowed_clients.hpp"
#include "core/model/encryption.hpp"
#include "core/model/networks.hpp"
#include "core/model/task_templates.hpp"
#include "core/model/templates/template.hpp"
#include "core/update/match.hpp"

namespace skep::endpoints {
namespace {

bool has_balancer(const store::Row<model::Node>& node) {
  const auto balances = [](const model::EnginePlugin& one) { return one.type == "Balancer"; };
  return node && std::ranges::any_of(node->description.plugins, balances);
}

// Whether the node was set up without an overlay driver. One that has failed shows as trouble.
bool lacks_overlay_driver(const model::NodeDescription& node) {
  bool has_network = false;
  for (const model::EnginePlugin& one : node.plugins) {
    if (one.type == "Network" && one.name == "overlay") return false;
    has_network = has_network || one.type == "Network";
  }
  return has_network && node.trouble.empty();
}

// The address at which a node's tasks are reachable; none if they are unreachable.
model::Ipv4 live_address(const store::Row<model::Node>& node) {
  if (!node || node->status.state == model::NodeState::down) return {};
  return tunnel_address(*node);
}

// Whether the task gets new connections, and its service's names lead to it.
bool is_backend(const model::Task& task) {
  return task.status.state == model::TaskState::running && task.wanted() && !task.status.unhealthy;
}

const std::vector<model::PortConfig>& ports_of(const model::ServiceSpec& spec) {
  static const std::vector<model::PortConfig> none;
  return spec.endpoint ? spec.endpoint->ports : none;
}

// A change of ports alone applies to the running tasks. One that comes with a new template doesn't.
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
  for (const model::NetworkAttachment& attachment : spec.task.networks) {
    if (Topic::parse(attachment.target) != network) continue;
    names.push_back(spec.name);
    names.insert(names.end(), attachment.aliases.begin(), attachment.aliases.end());
  }
  return names;
}

std::vector<std::string> former_names(const model::ServiceSpec& own,
                                      const model::ServiceSpec& present, Topic network) {
  if (own.task.networks == present.task.networks) return {};
  const std::vector<std::string> kept = names_on(present, network);
  std::vector<std::string> names = names_on(own, network);
  std::erase_if(names, [&](const auto& name) { return std::ranges::count(kept, name) > 0; });
  return names;
}

// As the node gives it to the container. The node rejects a task for which this fails.
std::string hostname_of(const model::Task& task, const model::ServiceSpec& spec,
                        const model::Node& node) {
  const std::string& wanted = spec.task.container.hostname;
  if (!templates::is_template(wanted)) return wanted;
  return model::expand_hostname(wanted, template_context(task, spec.labels, node.description))
      .value_or("");
}

// Whether a template sees the same node in both.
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
  const auto* network = std::get_if<store::Replaced<model::Network>>(&change);
  if (!network || (network->before && network->after)) return false;
  return (network->after ? network->after : network->before)->ingress;
}

template <class T>
auto changed_id(const store::Replaced<T>& row) {
  return row.after ? row.after->id : row.before->id;
}

}  // namespace

template <class Id>
void Index::refresh(Id id) {
  const auto row = view_.get(id);
  replace(id.bits, row ? entries_of(*row) : Entries());
}

void Index::set_entries(const model::Task& task, Entries entries) {
  const auto published = entries.find(ingress_);
  std::set<model::TaskId>& tasks = with_own_ports_[task.service];
  const bool had_any = !tasks.empty();
  if (published != entries.end() && std::get<TaskEntry>(published->second).own_ports) {
    tasks.insert(task.id);
  } else {
    tasks.erase(task.id);
  }
  if (had_any == tasks.empty()) due_services_.insert(task.service);
  if (tasks.empty()) with_own_ports_.erase(task.service);
  replace(task.id.bits, std::move(entries));
}

Index::Index(const store::View& view) : view_(view) {
  const auto add = [this](const auto& row) { replace(row->id.bits, entries_of(*row)); };
  find_ingress();
  view.each_network(add);
  view.each_node(add);
  view.each_node([this](const store::Row<model::Node>& node) { refresh_guests(nullptr, node); });
  view.each_task([this](const store::Row<model::Task>& task) { note_task(*task); });
  refresh_silent_tasks();
  view.each_service(add);
  due_services_.clear();
  changes_.clear();
}

std::vector<Change> Index::follow(const std::vector<store::RowChange>& changes) {
  const auto visit = [this](const store::Row<model::Task>& task) { note_task(*task); };
  if (std::ranges::any_of(changes, adds_or_removes_ingress)) {
    find_ingress();
    view_.each_task(visit);
    view_.each_service(
        [this](const store::Row<model::Service>& row) { due_services_.insert(row->id); });
  }
  if (std::ranges::any_of(changes, changes_encryption)) {
    find_ingress();  // for its stand-in
    view_.each_network([this](const store::Row<model::Network>& row) { refresh(row->id); });
    view_.each_node([this](const store::Row<model::Node>& row) { refresh(row->id); });
  }
  for (const store::RowChange& change : changes) {
    if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
      visit(task->after ? task->after : task->before);
    } else if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
      due_services_.insert(changed_id(*service));
      const auto& [before, after] = *service;
      if (before && after && before->spec_version == after->spec_version &&
          before->ports == after->ports) {
        continue;
      }
      view_.each_task_of_service(changed_id(*service), visit);
    } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
      refresh(changed_id(*node));
      refresh_guests(node->before, view_.node(changed_id(*node)));
      if (live_address(node->before) == live_address(node->after) &&
          inner_address(node->before) == inner_address(node->after) &&
          has_balancer(node->before) == has_balancer(node->after) &&
          same_for_templates(node->before, node->after)) {
        continue;
      }
      view_.each_task_of_node(changed_id(*node), visit);
    } else if (const auto* network = std::get_if<store::Replaced<model::Network>>(&change)) {
      refresh(changed_id(*network));
    }
  }
  refresh_silent_tasks();
  for (const model::ServiceId id : std::exchange(due_services_, {})) refresh(id);
  std::vector<Change> differences;
  for (auto& [topic, change] : std::exchange(changes_, {})) {
    change.topic = topic;
    differences.push_back(std::move(change));
  }
  return differences;
}

// A guest is listed as a task without a service, which nodes of any version understand. It never
// `serves`, so it can't take a name away from a service that does.
void Index::refresh_guests(const store::Row<model::Node>& before,
                           const store::Row<model::Node>& after) {
  std::map<model::IdBits, Entries> all;
  if (before) {
    for (const model::OverlayGuest& guest : before->guests) all[guest.id.bits] = {};
  }
  if (const model::Ipv4 address = live_address(after)) {
    for (const model::OverlayGuest& guest : after->guests) {
      if (!guest.address) continue;
      TaskEntry entry{guest.id, model::ServiceId{guest.id.bits}, guest.names.front(),
                      node_of_task(after, address), guest.address.address};
      entry.starting = true;
      entry.former_names.assign(guest.names.begin() + 1, guest.names.end());
      all[guest.id.bits][guest.network] = std::move(entry);
    }
  }
  for (auto& [key, entries] : all) replace(key, std::move(entries));
}

// Nodes serve host-mode ports through this topic too, so one exists without an ingress network.
void Index::find_ingress() {
  const Topic before = std::exchange(ingress_, {});
  view_.each_network([this](const store::Row<model::Network>& network) {
    if (network->ingress) ingress_ = network->id;
  });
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

void Index::note_task(const model::Task& task) {
  const store::Row<model::Task> row = view_.task(task.id);
  if (row && is_backend(*row) && !live_address(view_.node(row->node))) {
    silent_[task.service].insert(task.id);
  } else {
    set_entries(task, row ? entries_of(*row) : Entries());
    const auto silent = silent_.find(task.service);
    if (silent == silent_.end()) return;
    silent->second.erase(task.id);
  }
  touched_.insert(task.service);
}

// Withdrawing a service's last backends would only turn a short loss of a link into refused
// connections and failed name lookups.
void Index::refresh_silent_tasks() {
  for (const model::ServiceId service : std::exchange(touched_, {})) {
    const std::set<model::TaskId>& silent = silent_.at(service);
    bool others_serve = false;
    view_.each_task_of_service(service, [&](const store::Row<model::Task>& task) {
      others_serve = others_serve || (is_backend(*task) && !silent.contains(task->id));
    });
    for (const model::TaskId id : silent) {
      const store::Row<model::Task> task = view_.task(id);
      set_entries(*task, others_serve ? Entries() : entries_of(*task));
    }
    if (silent.empty()) silent_.erase(service);
  }
}

Change Index::full(Topic topic) const {
  Change change{.topic = topic, .full = true};
  if (const auto found = topics_.find(topic); found != topics_.end()) {
    for (const auto& [key, entry] : found->second) change.upsert.push_back(entry);
  }
  return change;
}

// A node that is down stays listed: its tunnels must work the moment it is back. Nothing keeps the
// containers of a node without an overlay driver out of the tunnels, so the others must not trust it.
Index::Entries Index::entries_of(const model::Node& node) const {
  const model::Ipv4 address = tunnel_address(node);
  if (!address || lacks_overlay_driver(node.description)) return {};
  NodeEntry entry{node.id, address, node.description.shares_port, node.inner_address,
                  node.public_key};
  if (const auto cluster = view_.cluster())
    entry.key_generation = cluster->spec.network_key_generation;
  const auto probed = [&node](model::TunnelState state) {
    return state != model::TunnelState::unprobed && node.status.state != model::NodeState::down;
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
  // The kernel requires a separate UDP port for a VXLAN device whose ids are chosen per packet.
  entry.tunnel_port =
      static_cast<uint16_t>(view_.cluster()->data_path_port + (network.ingress ? 1 : 0));
  return {{kDirectory, std::move(entry)}};
}

Index::Entries Index::entries_of(const model::Service& service) const {
  const store::Row<model::ServiceSpec> spec = view_.spec_of(service);
  Entries entries;
  const auto on = [&](Topic topic) -> ServiceEntry& {
    ServiceEntry blank{service.id, {service.name}};
    const auto stack = spec->labels.find(kStackLabel);
    if (stack != spec->labels.end()) blank.stack = stack->second;
    return std::get<ServiceEntry>(entries.try_emplace(topic, std::move(blank)).first->second);
  };
  for (const model::NetworkAttachment& attachment : spec->task.networks) {
    const std::optional<Topic> topic = Topic::parse(attachment.target);
    if (!topic) continue;
    std::vector<std::string>& names = on(*topic).names;
    names.insert(names.end(), attachment.aliases.begin(), attachment.aliases.end());
  }
  for (const model::NetworkAddress& vip : service.virtual_ips) {
    on(vip.network).virtual_ip = vip.address.address;
  }
  if (!service.ports.empty() || with_own_ports_.contains(service.id)) {
    on(ingress_).ports = service.ports;
    on(ingress_).allowed_clients = model::stored_allowed_clients(spec->labels);
  }
  return entries;
}

Index::Entries Index::entries_of(const model::Task& task) const {
  // The sockets of a task that has ended may still be sending.
  if (!task.node || (task.ended() && !task.status.holds_addresses)) return {};
  if (!task.status.local_address && task.addresses.empty()) return {};
  const store::Row<model::Node> host = view_.node(task.node);
  const model::Ipv4 place = host && is_backend(task) ? tunnel_address(*host) : live_address(host);
  if (!place) return {};
  const NodeEntry node = node_of_task(host, place);
  const store::Row<model::Service> service = view_.service(task.service);
  const store::Row<model::ServiceSpec> own = view_.spec_of(task);
  const store::Row<model::ServiceSpec> present = service ? view_.spec_of(*service) : own;
  Entries entries;
  const auto add = [&](Topic topic, model::Ipv4 address, bool reachable) -> TaskEntry& {
    TaskEntry entry{task.id, task.service, task_name(task), node, address};
    entry.serves = reachable && is_backend(task);
    entry.starting = reachable && task.status.state == model::TaskState::starting &&
                     task.wanted() && !task.status.health_checked;
    return std::get<TaskEntry>(entries[topic] = std::move(entry));
  };
  for (const model::NetworkAddress& one : task.addresses) {
    TaskEntry& entry = add(one.network, one.address.address, /*reachable=*/true);
    entry.hostname = hostname_of(task, *own, *host);
    entry.former_names = former_names(*own, *present, one.network);
  }
  if (!service || !task.status.local_address) return entries;
  auto ports = own_ports(*own, *present);
  if (service->ports.empty() && !ports) return entries;
  // The balancer on the backend's own node handles the last hop for a published port.
  TaskEntry& published =
      add(ingress_, task.status.local_address, has_balancer(view_.node(task.node)));
  published.limited = ports && present->labels.contains(std::string(model::kAllowLabel));
  published.own_ports = std::move(ports);
  return entries;
}

void Index::replace(model::IdBits key, Entries entries) {
  if (const auto before = topics_of_.extract(key)) {
    for (const Topic topic : before.mapped()) {
      if (entries.contains(topic)) continue;
      topics_[topic].erase(key);
      if (topics_[topic].empty()) topics_.erase(topic);
      changes_[topic].remove.push_back(key);
    }
  }
  for (auto& [topic, entry] : entries) {
    topics_of_[key].push_back(topic);
    Entry& known = topics_[topic][key];
    if (known == entry) continue;
    known = entry;
    changes_[topic].upsert.push_back(std::move(entry));
  }
}

}  // namespace skep::endpoints
