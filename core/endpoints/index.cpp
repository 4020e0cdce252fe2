// Derives each touched row's entries again and compares them with its previous ones.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/index.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace skep::endpoints {
namespace {

// None while the node has no IPv4 address. The observed address of a manager with several addresses changes when it
// leads, but its advertised address is stable.
model::Ipv4 tunnel_address(const model::Node& node) {
  const std::string advertised = node.manager ? node.manager->address : "";
  const model::Ipv4 seen = model::Ipv4::parse(node.status.address).value_or(model::Ipv4());
  return model::Ipv4::parse(advertised.substr(0, advertised.rfind(':'))).value_or(seen);
}

bool has_balancer(const store::Row<model::Node>& node) {
  const auto balances = [](const model::EnginePlugin& one) { return one.type == "Balancer"; };
  return node && std::ranges::any_of(node->description.plugins, balances);
}

// The address at which a node's tasks are reachable; none if they are unreachable.
model::Ipv4 live_address(const store::Row<model::Node>& node) {
  if (!node || node->status.state == model::NodeState::down) return {};
  return tunnel_address(*node);
}

bool publishes(const store::Row<model::Service>& service) {
  return service && !service->ports.empty();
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

Index::Index(const store::View& view) : view_(view) {
  const auto add = [this](const auto& row) { replace(row->id.bits, entries_of(*row)); };
  view.each_network([&](const store::Row<model::Network>& network) {
    if (network->ingress) ingress_ = network->id;
    add(network);
  });
  view.each_node(add);
  view.each_service(add);
  view.each_task(add);
  changes_.clear();
}

std::vector<Change> Index::follow(const std::vector<store::RowChange>& changes) {
  const auto refresh_task = [this](const store::Row<model::Task>& task) { refresh(task->id); };
  for (const store::RowChange& change : changes) {
    if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
      refresh(changed_id(*task));
    } else if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
      refresh(changed_id(*service));
      if (publishes(service->before) == publishes(service->after)) continue;
      view_.each_task_of_service(changed_id(*service), refresh_task);
    } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
      refresh(changed_id(*node));
      if (live_address(node->before) == live_address(node->after) &&
          has_balancer(node->before) == has_balancer(node->after)) {
        continue;
      }
      view_.each_task_of_node(changed_id(*node), refresh_task);
    } else if (const auto* network = std::get_if<store::Replaced<model::Network>>(&change)) {
      if (network->after && network->after->ingress) ingress_ = network->after->id;
      refresh(changed_id(*network));
    }
  }
  std::vector<Change> differences;
  for (auto& [topic, change] : std::exchange(changes_, {})) {
    change.topic = topic;
    differences.push_back(std::move(change));
  }
  return differences;
}

Change Index::full(Topic topic) const {
  Change change{.topic = topic, .full = true};
  if (const auto found = topics_.find(topic); found != topics_.end()) {
    for (const auto& [key, entry] : found->second) change.upsert.push_back(entry);
  }
  return change;
}

// A node that is down stays listed: its tunnels must work the moment it is back.
Index::Entries Index::entries_of(const model::Node& node) const {
  const model::Ipv4 address = tunnel_address(node);
  if (!address) return {};
  return {{kDirectory, NodeEntry{node.id, address}}};
}

Index::Entries Index::entries_of(const model::Network& network) const {
  NetworkEntry entry{network};
  entry.meta = {.created_at = network.meta.created_at};
  entry.last_address = {};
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
  if (!service.ports.empty()) on(ingress_).ports = service.ports;
  return entries;
}

Index::Entries Index::entries_of(const model::Task& task) const {
  if (!task.node || task.ended()) return {};
  const bool published = task.status.local_address && publishes(view_.service(task.service));
  if (!published && task.addresses.empty()) return {};
  const NodeEntry node{task.node, live_address(view_.node(task.node))};
  if (!node.address) return {};
  const bool serves = task.status.state == model::TaskState::running && task.wanted();
  Entries entries;
  const auto add = [&](Topic topic, model::Ipv4 address, bool active) {
    entries[topic] = TaskEntry{task.id, task.service, task_name(task), node, address, active};
  };
  for (const model::NetworkAddress& one : task.addresses)
    add(one.network, one.address.address, serves);
  // The balancer on the backend's own node handles the last hop for a published port.
  if (published) {
    add(ingress_, task.status.local_address, serves && has_balancer(view_.node(task.node)));
  }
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
