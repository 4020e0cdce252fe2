// Derives each row's tags, the keys under which the store indexes it. Each sort of tag has its own
// prefix ("name web", "stack web"), so that equal values never collide.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/tags.hpp"

#include <set>

#include "core/base/text.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/features.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/plugins.hpp"
#include "core/rules/ties.hpp"
#include "core/store/view.hpp"

namespace skep::store {

std::string name_tag(std::string_view name) {
  return "name " + model::lower_case(name);
}

std::string stack_tag(std::string_view stack) {
  return "stack " + std::string(stack);
}

std::string label_tag(std::string_view label) {
  return "label " + std::string(label);
}

std::string certificate_tag(std::string_view host) {
  return "certificate " + std::string(host);
}

std::string port_tag(model::Port port) {
  return "port " + model::port_text(port);
}

std::string fixed_address_tag(const std::string& network, const std::string& address) {
  return "fixed " + network + " " + address;
}

std::string tie_tag(const model::Tie& tie) {
  return "tie " + model::describe(tie);
}

std::string inner_tie_tag(const model::Tie& tie) {
  return "inner " + tie_tag(tie);
}

std::string claim_tag(const std::string& volume) {
  return "claim " + volume;
}

std::string claim_tag(const std::string& volume, uint64_t slot) {
  return "slot " + std::to_string(slot) + " " + volume;
}

std::string claim_tag(model::DataId data) {
  return "data " + data.str();
}

std::string place_tag(model::NodeId node, const std::string& name) {
  return "place " + node.str() + " " + name;
}

std::string heir_tag(model::NodeId node, const std::string& name) {
  return "heir " + node.str() + " " + name;
}

std::string data_node_tag(model::NodeId node) {
  return "node " + node.str();
}

std::string data_host_tag(std::string_view hostname) {
  return "machine " + model::lower_case(hostname);
}

std::string copies_tag(const std::string& name) {
  return "copies " + name;
}

std::string mounted_by_tag(const std::string& service) {
  return "mounted " + service;
}

std::string mounted_by_tag(const std::string& service, uint64_t slot, model::NodeId node) {
  return mounted_by_tag(service) + " " + std::to_string(slot) + " " + node.str();
}

std::string hostname_suffix(model::NodeId id) {
  return "-" + id.str().substr(0, 6);
}

std::string suffixed_tag(std::string_view hostname) {
  return "suffixed " + model::lower_case(hostname);
}

std::string constrained_host_tag(std::string_view hostname) {
  return "host " + model::lower_case(hostname);
}

std::string storage_name_tag(std::string_view name) {
  return "storage " + model::lower_case(name);
}

std::string standalone_volume_tag(std::string_view name) {
  return "volume " + std::string(name);
}

Tags tags_of(const View& view, const model::Service& service) {
  Tags tags = {name_tag(service.name)};
  for (const model::PortConfig& port : service.ports) tags.push_back(port_tag(port.on_node()));
  const Row<model::ServiceSpec> spec = view.spec_of(service);
  if (!spec) return tags;
  for (const model::FeatureLabel* label : model::feature_labels_in(spec->labels))
    tags.push_back(label_tag(label->name));
  for (const model::PortConfig& port : spec->task.host_ports)
    tags.push_back(port.published ? port_tag(port.on_node()) : std::string(kNodeChoosesPortTag));
  for (const model::NetworkAttachment& network : spec->task.networks) {
    for (const char* option : {model::kAddressOption, model::kMacOption}) {
      if (network.options.contains(option))
        tags.push_back(fixed_address_tag(network.target, network.options.at(option)));
    }
  }
  const std::string stack = model::stack_name(spec->labels);
  if (!stack.empty()) tags.push_back(stack_tag(stack));
  std::set<std::string> ties;
  for (const model::Tie& tie : model::ties_of(*spec)) {
    ties.insert(tie_tag(tie));
    for (const std::string& folder : model::folders_above(tie))
      ties.insert(inner_tie_tag({tie.kind, folder}));
  }
  tags.insert(tags.end(), ties.begin(), ties.end());
  if (!spec->task.placement) return tags;
  for (const std::string& text : spec->task.placement->constraints) {
    const Result<model::Constraint> constraint = model::parse_constraint(text);
    if (constraint && constraint->key == "node.hostname")
      tags.push_back(constrained_host_tag(constraint->value));
  }
  return tags;
}

Tags tags_of(const View&, const model::Node& node) {
  Tags tags;
  if (!node.spec.name.empty()) tags.push_back(name_tag(node.spec.name));
  const std::string_view hostname = node.description.hostname;
  if (!hostname.empty()) tags.push_back(name_tag(hostname));
  if (hostname.ends_with(hostname_suffix(node.id)))
    tags.push_back(suffixed_tag(hostname.substr(0, hostname.rfind('-'))));
  if (!node.status.address.empty()) tags.push_back(storage_name_tag(node.status.address));
  for (const model::ClusterDriver& driver : node.description.cluster_drivers) {
    if (!driver.storage_node.empty()) tags.push_back(storage_name_tag(driver.storage_node));
  }
  for (const std::string& volume : node.description.standalone_volumes)
    tags.push_back(standalone_volume_tag(volume));
  if (node.manager) tags.emplace_back(kManagerTag);
  if (node.description.clear_tunnel == model::TunnelState::cut_off ||
      node.description.encrypted_tunnel == model::TunnelState::cut_off)
    tags.emplace_back(kCutOffTag);
  if (model::holds_updates(node)) tags.emplace_back(kHoldsUpdatesTag);
  return tags;
}

Tags tags_of(const View&, const model::Network& network) {
  Tags tags = {name_tag(network.spec.name)};
  if (network.ingress) tags.emplace_back(kIngressTag);
  return tags;
}

Tags tags_of(const View&, const model::StackRevision& revision) {
  return {stack_tag(revision.stack)};
}

Tags tags_of(const View&, const model::Certificate& certificate) {
  Tags tags;
  for (const std::string& host : certificate.hosts) tags.push_back(certificate_tag(host));
  return tags;
}

Tags tags_of(const View&, const model::VolumeClaim& claim) {
  return {claim_tag(claim.volume), claim_tag(claim.volume, claim.slot), claim_tag(claim.data)};
}

Tags tags_of(const View&, const model::Data& data) {
  Tags tags = {name_tag(data.name), place_tag(data.node, data.name), data_node_tag(data.node),
               data_host_tag(data.hostname)};
  for (const std::string& folder : model::folders_above({model::Tie::Kind::folder, data.name}))
    tags.push_back(inner_tie_tag({model::Tie::Kind::folder, folder}));
  if (data.heir)  // the last tag finds all data with an heir
    tags.insert(tags.end(),
                {data_node_tag(data.heir), heir_tag(data.heir, data.name), heir_tag({}, "")});
  if (!data.copies.empty()) tags.push_back(copies_tag(data.name));
  for (const model::DataCopy& copy : data.copies) tags.push_back(data_node_tag(copy.node));
  for (const model::ServiceMount& mount : data.mounts) {
    tags.push_back(mounted_by_tag(mount.service));
    if (mount.source.empty()) tags.push_back(mounted_by_tag(mount.service, mount.slot, data.node));
  }
  return tags;
}

Tags tags_of(const View&, const model::Fence& fence) {
  Tags tags;
  for (const std::string& volume : fence.volumes) tags.push_back(name_tag(volume));
  if (fence.task) tags.push_back(name_tag(fence.task.str()));
  return tags;
}

Tags tags_of(const View&, const model::Standby& standby) {
  Tags tags = {name_tag(standby.name), claim_tag(standby.data)};
  for (const std::string& service : standby.services) tags.push_back(mounted_by_tag(service));
  return tags;
}

}  // namespace skep::store
