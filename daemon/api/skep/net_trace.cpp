// Computes a connection's path for `skep net trace`. The class Tracer has a method for each stage,
// such as a published port or the balancer. It describes that stage, and continues or ends the
// trace.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/net_trace.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/networks/cluster/translate.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/dns/name_table.hpp"
#include "daemon/netcheck/view_digest.hpp"

namespace skep::api {
namespace {

// `skep net trace` lists at most this many of the tasks to which the load balancer may send a
// connection.
constexpr size_t kBackendsShownMax = 10;
constexpr model::Cidr kLoopbackNet{{0x7f000000}, 8};

struct Destination {
  std::string host;  // empty: the client's node
  std::optional<model::Port> port;
};

Result<Destination> parse_destination(std::string_view text) {
  const size_t colon = text.find(':');
  const size_t after_digits = text.find_first_not_of("0123456789");
  const bool bare_port = after_digits == text.npos || text[after_digits] == '/';
  if (colon == text.npos && !bare_port) return Destination{std::string(text)};
  const std::string_view rest = bare_port ? text : text.substr(colon + 1);
  model::Port port;
  std::string_view protocol = rest;
  port.number = model::take_number<uint16_t>(protocol).value_or(0);
  if (port.number == 0 || !(protocol.empty() || protocol == "/tcp" || protocol == "/udp")) {
    return fail(ErrorKind::invalid,
                fmt::format("invalid destination \"{}\": expected a name or an IPv4 address, a "
                            "port such as 80 or 53/udp, or both as HOST:PORT",
                            text));
  }
  if (protocol == "/udp") port.protocol = model::PortProtocol::udp;
  return Destination{std::string(bare_port ? "" : text.substr(0, colon)), port};
}

// Picks one task of `service`. If `slot` isn't empty, considers only that replica ("2" for web.2).
// Prefers running tasks, and then the lowest replica number.
store::Row<model::Task> first_task(const store::View& store, const model::Service& service,
                                   std::string_view slot) {
  const auto rank = [](const model::Task& task) {
    return std::tuple(task.status.state != model::TaskState::running, task.desired, task.slot);
  };
  store::Row<model::Task> best;
  store.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    if (!slot.empty() && slot != task->slot.str()) return;
    if (!best || rank(*task) < rank(*best)) best = task;
  });
  return best;
}

class Tracer {
 public:
  Tracer(const store::View& store, Destination to)
      : store_(store), topics_(netcheck::topics_of(store)), to_(std::move(to)) {}

  Result<Trace> run(std::string_view from) {
    SKEP_TRY_ASSIGN(trace_.outcome, start(from));
    return std::move(trace_);
  }

 private:
  using Outcome = Trace::Outcome;
  using Network = endpoints::NetworkEntry;

  template <class... Values>
  void say(fmt::format_string<Values...> sentence, Values&&... values) {
    trace_.steps.push_back(fmt::format(sentence, std::forward<Values>(values)...));
  }
  const endpoints::Table& directory() const { return topics_.at(endpoints::kDirectory); }
  std::string hostname(model::NodeId id) const { return store_.node(id)->description.hostname; }
  static std::string label(const model::Task& task) {
    return fmt::format("{}.{}", task.service_name, task.slot.str());
  }
  bool is_on(model::NetworkId id) const {
    return task_ && std::ranges::count(task_->addresses, id, &model::NetworkAddress::network) > 0;
  }

  Result<Outcome> start(std::string_view from) {
    const bool is_node = !store_.nodes_by_name(from).empty();
    const auto whole = store_.service_by_name(from);
    auto [service, slot] = whole ? SlotName{whole, ""} : split_slot_name(store_, from);
    if (!service && !is_node) service = find_service(store_, from).value_or(nullptr);
    if (service) task_ = first_task(store_, *service, slot);
    if (service && !task_ && slot.empty()) {
      say("Service {} has no task to connect from.", service->name);
      return Outcome::fails;
    }
    if (!task_ && !is_node) task_ = find_task(store_, from).value_or(nullptr);
    if (task_) return from_task();
    const auto node = find_node(store_, from);
    if (!node && node.error().kind != ErrorKind::not_found) return fail(node.error());
    if (!node)
      return fail(
          ErrorKind::not_found,
          fmt::format("no service, task or node {}; see `skep service ls` and `skep node ls`",
                      from));
    say("The client is a process on {}.", hostname((*node)->id));
    return from_node((*node)->id);
  }

  Outcome from_task() {
    if (task_->status.state != model::TaskState::running || !store_.node(task_->node)) {
      const std::string why = task_->status.error();
      say("Task {} isn't running{}{}.", label(*task_), why.empty() ? "" : ": ", why);
      return Outcome::fails;
    }
    say("The client is task {} on {}.", label(*task_), hostname(task_->node));
    return from_node(task_->node);
  }

  // Records that the traced connection reaches `node`. Returns false if that node is down.
  bool enter(model::NodeId node) {
    here_ = node;
    trace_.nodes.insert(node);
    if (store_.node(node)->status.state != model::NodeState::down) return true;
    say("Node {} is down.", hostname(node));
    return false;
  }

  Outcome from_node(model::NodeId node) {
    if (!enter(node)) return Outcome::fails;
    const auto* entry = directory().find<endpoints::NodeEntry>(node.bits);
    if (entry) source_ = entry->address;
    if (to_.host.empty()) return to_node(node);
    const auto address = model::Ipv4::parse(to_.host == "localhost" ? "127.0.0.1" : to_.host);
    return address ? to_address(*address) : to_name();
  }

  dns::NameTable all_names() const {
    dns::NameTable names;
    for (const Network* network : directory().all<Network>()) {
      if (network->ingress) continue;
      const endpoints::Table& table = topics_.at(network->id);
      std::vector<endpoints::Entry> entries;
      for (const auto* one : table.all<endpoints::ServiceEntry>()) entries.emplace_back(*one);
      for (const auto* one : table.all<endpoints::TaskEntry>()) entries.emplace_back(*one);
      dns::ZoneChange zone = agent::zone_change(table, entries);
      zone.zone = network->id.str();
      zone.name = network->spec.name;
      names.apply(zone);
    }
    return names;
  }

  dns::Client name_client() const {
    dns::Client client;
    if (!task_) return client;
    for (const model::NetworkAddress& one : task_->addresses) {
      client.zones.push_back(one.network.str());
      const auto topic = topics_.find(one.network);
      if (topic == topics_.end()) continue;
      const auto* service = topic->second.find<endpoints::ServiceEntry>(task_->service.bits);
      if (service) client.stack = service->stack;
    }
    return client;
  }

  Outcome to_name() {
    const dns::NameTable names = all_names();
    const std::vector<model::Ipv4> found = names.addresses(name_client(), to_.host);
    if (found.empty()) return to_unresolved_name(names);
    if (found.size() == 1) {
      say("The resolver answers {} with {}.", to_.host, found.front().str());
      return to_address(found.front());
    }
    say("The resolver answers {} with {} addresses, and the client picks one, for example {}.",
        to_.host, found.size(), found.front().str());
    return to_address(found.front());
  }

  Outcome to_unresolved_name(const dns::NameTable& names) {
    constexpr std::string_view kTasks = "tasks.";
    const std::string name = to_.host.substr(to_.host.starts_with(kTasks) ? kTasks.size() : 0);
    const Network* elsewhere = nullptr;
    for (const Network* network : directory().all<Network>()) {
      if (network->ingress) continue;
      if (!names.addresses({.zones = {network->id.str()}}, to_.host).empty()) elsewhere = network;
      for (const auto* service : topics_.at(network->id).all<endpoints::ServiceEntry>()) {
        if (std::ranges::count(service->names, name) == 0) continue;
        if (is_on(network->id)) return no_replica(*service);
        if (network->scope == model::NetworkScope::global) elsewhere = network;
      }
    }
    if (elsewhere) return no_common_network(*elsewhere);
    if (const auto nodes = store_.nodes_by_name(to_.host); nodes.size() == 1) {
      return to_node(nodes.front()->id);
    }
    if (store_.service_by_name(name)) {
      say("Service {} is on no overlay network, so its name doesn't resolve.", name);
      return Outcome::fails;
    }
    if (confined()) return no_way_out();
    say("The cluster has no name {}; name servers outside of it are asked.", to_.host);
    return Outcome::leaves;
  }

  Outcome no_common_network(const Network& network) {
    say("{} is on network {}, and the client is not.", to_.host, network.spec.name);
    if (!task_) say("A node reaches services through their published ports only.");
    return Outcome::fails;
  }

  Outcome no_replica(const endpoints::ServiceEntry& service) {
    say("Service {0} has no running replica that takes connections; see `skep service ps {0}`.",
        service.names.front());
    return Outcome::fails;
  }

  Outcome to_address(model::Ipv4 address) {
    if (kLoopbackNet.contains(address)) {
      source_ = {kLoopbackNet.address.bits + 1};
      if (!task_) return to_node(here_);
      say("{} is the task's own loopback address.", address.str());
      return Outcome::arrives;
    }
    const Network* elsewhere = nullptr;
    for (const Network* network : directory().all<Network>()) {
      const auto has = [&](const model::Subnet& one) { return one.subnet.contains(address); };
      if (network->ingress || std::ranges::none_of(model::subnets_of(*network), has)) continue;
      if (is_on(network->id)) return on_overlay(*network, address);
      elsewhere = network;
    }
    for (const auto* node : directory().all<endpoints::NodeEntry>()) {
      if (node->address == address) return to_node(node->id);
    }
    if (elsewhere) return no_common_network(*elsewhere);
    if (confined()) return no_way_out();
    leave_task();
    say("{} is on no overlay network, so the routes of {} decide.", address.str(), hostname(here_));
    return Outcome::leaves;
  }

  bool confined() const { return task_ && model::is_confined(store_.spec_of(*task_)->task); }

  Outcome no_way_out() {
    say("The client is on internal networks only, and reaches nothing outside of them.");
    return Outcome::fails;
  }

  void leave_task() {
    if (!task_) return;
    trace_.networks.insert("bridge");
    say("The connection leaves the task through eth0, on the node's bridge.");
  }

  void cross(const Network& network, const endpoints::TaskEntry& task) {
    trace_.nodes.insert(task.node.id);
    if (!model::uses_overlay_tunnels(network.spec)) return;
    trace_.entry = here_;
    trace_.exits.insert(task.node.id);
    trace_.encrypted = network.encrypted;
  }

  Outcome on_overlay(const Network& network, model::Ipv4 address) {
    trace_.networks.insert(network.spec.name);
    const endpoints::Table& table = topics_.at(network.id);
    for (const auto* service : table.all<endpoints::ServiceEntry>()) {
      if (service->virtual_ip != address) continue;
      say("{} is the virtual IP of service {} on network {}.", address.str(),
          service->names.front(), network.spec.name);
      return balance(network, *service);
    }
    for (const auto* task : table.all<endpoints::TaskEntry>()) {
      if (task->address != address) continue;
      cross(network, *task);
      say("Network {} leads to {}.", network.spec.name, way_to(network, *task, to_.port));
      const store::Row<model::Task> row = store_.task(task->id);  // null: a standalone container
      if (!row || row->status.state == model::TaskState::running) return Outcome::arrives;
      say("That task isn't running yet.");
      return Outcome::fails;
    }
    say("No service and no live task has {} on network {}.", address.str(), network.spec.name);
    if (network.scope == model::NetworkScope::global) return Outcome::fails;
    say("Another machine on that network could answer.");
    return Outcome::leaves;
  }

  Outcome to_node(model::NodeId node) {
    if (confined()) return no_way_out();
    leave_task();
    if (node != here_) say("It goes to {} over the nodes' own network.", hostname(node));
    if (!enter(node)) return Outcome::fails;
    if (!to_.port) {
      say("It ends at {} itself; name a port to follow a published one.", hostname(node));
      return Outcome::leaves;
    }
    if (const store::Row<model::Task> task = host_port_owner(node)) {
      say("Port {} is a host-mode port of task {}.{}.", port_text(*to_.port), task->service_name,
          task->slot.str());
      if (!answers_here(*task) || !admits(store_.spec_of(*task)->task.allowed_clients))
        return Outcome::fails;
      trace_.networks.insert({"ingress", "bridge"});
      return Outcome::arrives;
    }
    for (const Network* network : directory().all<Network>()) {
      for (const auto* service : topics_.at(network->id).all<endpoints::ServiceEntry>()) {
        for (const model::PortConfig& port :
             agent::published_ports(*service, topics_.at(network->id))) {
          if (to_.port != model::Port{port.published, port.protocol}) continue;
          return to_published_port(*network, *service);
        }
      }
    }
    say("No service publishes port {}; a process or a standalone container of {} could answer.",
        port_text(*to_.port), hostname(node));
    return Outcome::leaves;
  }

  // Whether the task's host-mode port answers on the address that the client has dialed.
  bool answers_here(const model::Task& task) {
    const model::Ipv4 only =
        std::ranges::find(task.status.host_ports, *to_.port, &model::PortConfig::on_node)->address;
    if (!only) return true;
    say("It answers on {} only.", only.str());
    if (kLoopbackNet.contains(source_)) return kLoopbackNet.contains(only);
    const auto* node = directory().find<endpoints::NodeEntry>(here_.bits);
    return node && node->address == only;
  }

  // The task that publishes the destination port in host mode on `node`. Null if there is none, or
  // if another process on the node occupies that port.
  store::Row<model::Task> host_port_owner(model::NodeId node) const {
    store::Row<model::Task> holder;
    if (std::ranges::count(store_.node(node)->description.ports_in_use, *to_.port) > 0)
      return holder;
    store_.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
      for (const model::PortConfig& port : task->status.host_ports) {
        if (!task->ended() && port.on_node() == *to_.port) holder = task;
      }
    });
    return holder;
  }

  Outcome to_published_port(const Network& ingress, const endpoints::ServiceEntry& service) {
    say("Port {} is published by service {}.", port_text(*to_.port), service.names.front());
    if (std::ranges::count(store_.node(here_)->description.ports_in_use, *to_.port) > 0) {
      say("A process or standalone container of {} holds that port and gets the connection "
          "instead.",
          hostname(here_));
      return Outcome::fails;
    }
    if (!admits(service.allowed_clients)) return Outcome::fails;
    trace_.networks.insert({"ingress", "bridge"});
    return balance(ingress, service);
  }

  // Whether the client's address is in `allowed`, a published port's allowlist. Empty allows all.
  bool admits(const std::vector<std::string>& allowed) {
    if (allowed.empty()) return true;
    const bool listed = model::is_allowed(allowed, source_);
    say("The client comes from {}, which the label {} {}.", source_.str(), model::kAllowLabel,
        listed ? "allows" : "doesn't allow");
    return listed;
  }

  Outcome balance(const Network& network, const endpoints::ServiceEntry& service) {
    const store::Row<model::Node> node = store_.node(here_);
    const auto& plugins = node->description.plugins;
    const auto balancer =
        std::ranges::find_if(plugins, [](const auto& one) { return one.type == "Balancer"; });
    if (balancer == plugins.end()) {
      say("Node {} has no balancer; `skep plugin ls` there says why.", hostname(here_));
      return Outcome::fails;
    }
    const endpoints::Table& table = topics_.at(network.id);
    const drivers::LbService balanced = agent::balanced_service(service, table, {}).value();
    const std::vector<const endpoints::TaskEntry*> tasks = table.tasks_of(service.id);
    std::vector<const endpoints::TaskEntry*> backends;
    std::map<model::TaskId, std::optional<model::Port>> targets;
    for (size_t at = 0; at < tasks.size(); ++at) {
      const std::optional<model::Port> target = target_of(balanced, balanced.backends[at]);
      if (balanced.backends[at].draining || (network.ingress && target->number == 0)) continue;
      backends.push_back(tasks[at]);
      targets[tasks[at]->id] = target;
    }
    const size_t idle = tasks.size() - backends.size();
    if (backends.empty()) return no_replica(service);
    std::ranges::sort(backends, {}, [&](const auto* task) { return store_.task(task->id)->slot; });
    say("The balancer of {} ({}) picks a backend:", hostname(here_), balancer->name);
    for (size_t at = 0; at < backends.size(); ++at) {
      cross(network, *backends[at]);
      if (at < kBackendsShownMax)
        say("  {}", way_to(network, *backends[at], targets[backends[at]->id]));
    }
    if (backends.size() > kBackendsShownMax)
      say("  and {} more", backends.size() - kBackendsShownMax);
    if (idle > 0) say("  ({} starting or stopping, without new connections)", idle);
    return Outcome::arrives;
  }

  // Returns the port on `backend` to which the balancer maps the traced connection's port. Port 0
  // means that the backend doesn't serve it. Without a mapping, returns the traced port unchanged.
  std::optional<model::Port> target_of(const drivers::LbService& service,
                                       const drivers::LbBackend& backend) const {
    std::vector<drivers::LbTarget> ports = backend.targets;
    for (const drivers::LbPort& port : service.ports)
      ports.push_back({port.protocol, port.published, port.target});
    for (const drivers::LbTarget& port : ports) {
      if (port.published == to_.port->number && port.protocol == protocol_name(to_.port->protocol))
        return model::Port{static_cast<uint16_t>(port.target), to_.port->protocol};
    }
    return to_.port;
  }

  std::string way_to(const Network& network, const endpoints::TaskEntry& task,
                     std::optional<model::Port> port) const {
    const store::Row<model::Task> row = store_.task(task.id);
    const std::string end = fmt::format("{} at {}{}", row ? label(*row) : "container " + task.name,
                                        task.address.str(), port ? ":" + port_text(*port) : "");
    if (task.node.id == here_) return end + " on the same node";
    if (!model::uses_overlay_tunnels(network.spec))
      return end + " on " + hostname(task.node.id) + ", through the driver " + network.spec.driver;
    const int clear_port = network.tunnel_port - (network.ingress ? 1 : 0);
    return fmt::format("{} on {}, through the {}tunnel to {}:{}/udp", end, hostname(task.node.id),
                       network.encrypted ? "encrypted " : "", task.node.address.str(),
                       network.encrypted ? model::kEncryptionPort : clear_port);
  }

  const store::View& store_;
  const std::map<endpoints::Topic, endpoints::Table> topics_;
  Destination to_;
  store::Row<model::Task> task_;  // the client; null for a host process
  model::NodeId here_;            // the connection's current node
  model::Ipv4 source_;            // the client's address, as a published port sees it
  Trace trace_;
};

}  // namespace

Result<Trace> trace_connection(const store::View& store, TraceRequest request) {
  if (request.from.empty()) return fail(ErrorKind::invalid, "a trace needs a place to start from");
  SKEP_TRY_ASSIGN(Destination to, parse_destination(request.to));
  if (to.host.size() > 1 && to.host.ends_with('.')) to.host.pop_back();  // as the resolver does
  return Tracer(store, std::move(to)).run(request.from);
}

void add_findings(Trace& trace, const netcheck::Reports& reports) {
  using State = netcheck::Finding::State;
  std::set<model::NodeId> reachable = trace.exits;
  for (const netcheck::NodeReport& report : reports) {
    if (!trace.nodes.contains(report.node)) continue;
    for (const netcheck::Finding& one : report.findings) {
      if (one.state == State::repaired) continue;
      if (!one.network.empty() && !trace.networks.contains(one.network)) continue;
      if (one.state == State::unreachable || one.state == State::small_mtu) {
        const bool on_way = report.node == trace.entry && trace.exits.contains(one.peer);
        if (!on_way || one.encrypted != trace.encrypted) continue;
        trace.steps.push_back(one.text + ".");
        if (one.state == State::unreachable) reachable.erase(one.peer);
      } else {
        trace.steps.push_back(fmt::format(
            "{} on {}{}: {}", one.state == State::present ? "Drift" : "Not checked", report.name,
            one.network.empty() ? "" : ", network " + one.network, one.text));
      }
      if (trace.outcome != Trace::Outcome::fails) trace.outcome = Trace::Outcome::uncertain;
    }
  }
  if (!trace.exits.empty() && reachable.empty()) trace.outcome = Trace::Outcome::fails;
}

}  // namespace skep::api
