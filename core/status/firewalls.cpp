// Matches the closed ports that the nodes report with the services that publish them.
// SPDX-License-Identifier: Apache-2.0
#include "core/status/firewalls.hpp"

#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/features.hpp"
#include "core/rules/metadata.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/system_objects.hpp"

namespace skep::status {
namespace {

constexpr size_t kItemsShownMax = 5;

std::string first_few(std::vector<std::string> items, std::string_view separator) {
  if (const size_t all = items.size(); all > kItemsShownMax) {
    items.resize(kItemsShownMax);
    items.push_back(fmt::format("and {} more", all - kItemsShownMax));
  }
  return model::join(items, separator);
}

// The nodes that say the same about one port.
struct Closure {
  std::vector<std::string> nodes;
  std::string command;  // that of the first
  bool has_one_command = true;

  void add(const std::string& node, const ClosedPort& closed) {
    if (nodes.empty()) command = closed.command;
    has_one_command = has_one_command && command == closed.command;
    nodes.push_back(node);
  }
  std::string where() const { return first_few(nodes, ", "); }
  std::string cure() const {
    return fmt::format("run `{}` as root {}", command,
                       has_one_command ? "there" : "on " + nodes.front());
  }
};

struct PortFacts {
  Closure closed, partly, bypassed;
  store::Row<model::Service> service{};  // null for a standalone container, or a chosen number
  bool is_ingress = false;
};

void assess_port(const std::string& port, const PortFacts& facts, size_t ready_nodes,
                 std::vector<Problem>& problems, std::vector<std::string>& notes) {
  const model::Service* service = facts.service.get();
  const std::string name = "port " + port + (service ? " of " + service->name : "");
  const Subject subject =
      service ? Subject{"service", service->id.str(), service->name} : Subject();
  if (const Closure& one = facts.bypassed; !one.nodes.empty()) {
    problems.push_back(
        {Level::warning, Check::firewall, subject,
         name + " is open although the firewall closes it on " + one.where(),
         "an earlier skep published it, and its next container obeys the firewall; to keep it "
         "open, " +
             one.cure() +
             (service ? ", and then `skep service update --force " + service->name + "`" : "")});
  }
  if (const Closure& one = facts.closed; facts.is_ingress && one.nodes.size() == ready_nodes) {
    problems.push_back({Level::warning, Check::firewall, subject,
                        name + " is closed by the firewall on " + one.where(),
                        "to open it, " + one.cure()});
  } else if (!one.nodes.empty()) {
    notes.push_back(name + " is closed on " + one.where() + " (to open it, " + one.cure() + ")");
  }
  if (const Closure& one = facts.partly; !one.nodes.empty()) {
    notes.push_back(name + " is open only to trusted clients on " + one.where() +
                    " (to open it to all, " + one.cure() + ")");
  }
}

// Whether the service's next tasks won't reach the metadata service, although its present ones do.
bool loses_metadata(const model::ServiceSpec& spec) {
  return !spec.task.confined && !model::asks_for_metadata(spec.task.container) &&
         !model::is_confined(spec.task) && !model::joins(spec.task, model::kHostNetwork) &&
         !model::is_system_name(spec.name);
}

// The ports with a given number that the firewalls decide about, and that are meant for other machines.
std::set<model::Port> guarded_ports(const model::ServiceSpec& spec) {
  std::set<model::Port> ports;
  if (!spec.endpoint || model::joins(spec.task, model::kHostNetwork)) return ports;
  const std::vector<std::string> allowed = model::stored_allowed_clients(spec.labels);
  const auto add = [&](const model::PortConfig& port) {
    if (port.published != 0 && port.relay_for == 0 &&
        !model::is_for_own_node(allowed, port.address))
      ports.insert(port.on_node());
  };
  for (const model::PortConfig& port : spec.endpoint->ports) {
    if (spec.heeds_firewall && port.mode == model::PublishMode::ingress) add(port);
  }
  if (!spec.task.confined) return ports;
  for (const auto& port : model::addressed_host_ports(spec).value_or(model::host_ports_of(spec)))
    add(port);
  return ports;
}

}  // namespace

std::string assess_firewalls(const store::View& view, const Facts& facts,
                             std::vector<Problem>& problems) {
  const size_t earlier_problems = problems.size();
  std::map<std::string, PortFacts> ports;
  size_t ready_nodes = 0;
  std::map<std::string, const NodeHealth*> by_name;
  view.each_node([&](const store::Row<model::Node>& node) {
    ready_nodes += node->is_ready();
    const auto health = facts.node_health.find(node->id);
    if (health == facts.node_health.end()) return;
    by_name[node->shown_name()] = &health->second;
    if (!health->second.ignores_firewall || health->second.closed_ports.empty()) return;
    problems.push_back(
        {Level::warning,
         Check::firewall,
         {"node", node->id.str(), node->shown_name()},
         node->shown_name() + " may serve port " + health->second.closed_ports.front().port +
             " although its firewall closes it",
         "its balancer doesn't ask the firewall; upgrade that driver, or use lb-ebpf or lb-ipvs"});
  });
  for (const auto& [node, health] : by_name) {
    if (health->ignores_firewall) continue;
    for (const ClosedPort& one : health->closed_ports) {
      PortFacts& port = ports[one.port];
      (one.bypassed ? port.bypassed : one.partly ? port.partly : port.closed).add(node, one);
    }
  }
  std::vector<std::string> notes, with_metadata;
  view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    if (loses_metadata(*spec)) with_metadata.push_back(service->name);
    if (ports.empty()) return;
    for (const auto* list : {&service->ports, &spec->task.host_ports}) {
      for (const model::PortConfig& port : *list) {
        const auto found = ports.find(model::port_text(port.on_node()));
        if (found == ports.end() || found->second.is_ingress) continue;
        found->second.service = service;
        found->second.is_ingress = list == &service->ports;
      }
    }
  });
  for (const auto& [port, known] : ports) assess_port(port, known, ready_nodes, problems, notes);
  std::string summary = first_few(notes, "; ");
  if (!with_metadata.empty()) {
    std::ranges::sort(with_metadata);
    model::append_item(summary, "; ",
                       "a cloud's metadata service stays open until their next deploy to " +
                           first_few(with_metadata, ", "));
  }
  return summary.empty() && problems.size() > earlier_problems ? "it closes published ports"
                                                               : summary;
}

std::vector<NeededPort> newly_needed_ports(const model::ServiceSpec* before,
                                           const model::ServiceSpec& spec) {
  std::vector<NeededPort> needed;
  const std::set<model::Port> known = before ? guarded_ports(*before) : std::set<model::Port>();
  for (const model::Port port : guarded_ports(spec)) {
    if (!known.contains(port)) needed.push_back({port, spec.name});
  }
  for (const model::FeatureLabel* label : model::feature_labels_in(spec.labels)) {
    const bool is_new =
        !before || std::ranges::count(model::feature_labels_in(before->labels), label) == 0;
    if (label->entry_port != 0 && is_new && spec.task.confined)
      needed.push_back({.port = {label->entry_port}, .service = spec.name, .is_own = false});
  }
  return needed;
}

const ClosedPort* closure_of(const NeededPort& needed, const NodeHealth& node) {
  const auto found =
      std::ranges::find(node.closed_ports, model::port_text(needed.port), &ClosedPort::port);
  if (node.ignores_firewall || found == node.closed_ports.end() || found->partly) return nullptr;
  return found->bypassed && !needed.is_own ? nullptr : &*found;
}

std::string closed_everywhere(const NeededPort& needed, const ClosedPort& closed,
                              const std::string& node) {
  std::string text = fmt::format(
      "service {} needs port {}, which the firewall closes on every node; to open it on {}, run "
      "`{}` there as root",
      needed.service, closed.port, node, closed.command);
  if (needed.is_own)
    text += fmt::format("; if only the nodes' own programs use it, add the label {}=127.0.0.1",
                        model::kAllowLabel);
  return text;
}

}  // namespace skep::status
