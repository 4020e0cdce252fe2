// Finds the nodes whose network tunnels to other nodes don't work, so that the scheduler avoids
// them. The unencrypted and the encrypted tunnel are judged separately.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/tunnels.hpp"

#include <vector>

#include "core/allocator/networks.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/networks.hpp"

namespace skep::scheduler {
namespace {

// Adds to `blamed` the nodes whose overlay traffic reaches no other node, provided that they are a
// minority: then the fault is probably their own. Nodes that are down or rebooting are left out of
// the count, so that no node is blamed for failing to reach them.
void add_blamed(const store::View& view, bool encrypted, std::set<model::NodeId>& blamed) {
  const auto vote_of = [encrypted](const model::Node& node) {
    if (!node.is_ready() || node.status.away_until || (encrypted && node.public_key.empty()))
      return model::TunnelState::unprobed;
    return encrypted ? node.description.encrypted_tunnel : node.description.clear_tunnel;
  };
  std::vector<store::Row<model::Node>> cut_off = view.tagged<model::Node>(store::kCutOffTag);
  std::erase_if(cut_off,
                [&](const auto& node) { return vote_of(*node) != model::TunnelState::cut_off; });
  if (cut_off.empty()) return;
  size_t voters = 0;
  size_t managers = 0;
  view.walk_nodes({}, [&](const store::Row<model::Node>& node) {
    if (vote_of(*node) == model::TunnelState::unprobed) return true;
    if (node->manager) ++managers;
    return ++voters <= 2 * cut_off.size();  // further voters can't change the result
  });
  for (const store::Row<model::Node>& node : cut_off) {
    const bool only_worker = voters == 2 && managers == 1 && !node->manager;
    if (2 * cut_off.size() < voters || only_worker) blamed.insert(node->id);
  }
}

}  // namespace

std::set<model::NodeId> cut_off_nodes(const store::View& view, model::ServiceId service,
                                      const model::TaskSpec& task) {
  const store::Row<model::Cluster> cluster = view.cluster();
  std::set<bool> tunnels;  // whether each is encrypted
  const auto use = [&](const store::Row<model::Network>& network) {
    if (network && cluster && model::uses_overlay_tunnels(network->spec))
      tunnels.insert(model::is_encrypted(network->spec, cluster->spec));
  };
  for (const model::NetworkId id : model::required_overlays_of(task)) use(view.network(id));
  const store::Row<model::Service> row = view.service(service);
  if (row && !row->ports.empty()) use(allocator::ingress_network(view));
  std::set<model::NodeId> blamed;
  for (const bool encrypted : tunnels) add_blamed(view, encrypted, blamed);
  return blamed;
}

std::string_view missing_for_ingress(const store::View& view, const model::Node& node) {
  if (!model::has_balancer(node)) return "load balancer";
  if (!node.description.public_key.empty()) return {};
  const store::Row<model::Network> ingress = allocator::ingress_network(view);
  const store::Row<model::Cluster> cluster = view.cluster();
  return ingress && cluster && model::is_encrypted(ingress->spec, cluster->spec) ? "WireGuard" : "";
}

}  // namespace skep::scheduler
