// Creates and removes networks. Each request is fully validated before any row is written.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/network_requests.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/allocator/networks.hpp"
#include "core/base/text.hpp"
#include "core/requests/feature_level.hpp"
#include "core/requests/requests.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"
#include "core/store/transaction_codec.hpp"

namespace skep::requests {
namespace {

// The size limit for a stored Network object. It is small because the object is sent to every node,
// and is rewritten each time an address is allocated.
constexpr size_t kNetworkRowBytesMax = 64 * 1024;
// The most subnets in a cluster. There is a limit because every node receives all networks, and a
// new subnet is compared with all others.
constexpr uint64_t kClusterSubnetsMax = 16'384;
constexpr size_t kContainerIdBytes = 64;

tl::unexpected<Error> no_network(const std::string& name) {
  return fail(ErrorKind::not_found, "network " + name + " not found");
}

// Finds the attachment's network by id, then by name, then by a prefix of the id.
Result<store::Row<model::Network>> find_target(const store::View& view,
                                               const model::NetworkAttachment& attachment) {
  const std::string& target = attachment.target;
  if (auto network = view.network(model::network_of(attachment))) return network;
  if (auto network = view.network_by_name(target)) return network;
  std::vector<store::Row<model::Network>> matches;
  if (const std::optional<model::IdBits> first = model::first_with_prefix(target)) {
    view.walk_networks({*first}, [&](const store::Row<model::Network>& network) {
      if (!network->id.str().starts_with(target)) return false;
      matches.push_back(network);
      return matches.size() < 2;
    });
  }
  if (matches.empty()) return no_network(target);
  if (matches.size() > 1)
    return fail(ErrorKind::invalid,
                "network " + target + " is ambiguous; use its ID, from `skep network ls`");
  return matches.front();
}

bool uses_network(const store::View& view, const model::Service& service, model::NetworkId id) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  if (spec->task.reloads()) return false;  // its tasks run on without the network
  for (const model::NetworkAttachment& attachment : spec->task.networks) {
    if (model::network_of(attachment) == id) return true;
  }
  // The current spec doesn't use the network, but tasks of an older spec still may. Skip the scan
  // of the tasks if the service has had no rollout, or if none of its stored specs names the
  // network.
  const auto names_it = [id](const store::Row<model::ServiceSpec>& one) {
    return std::ranges::count(model::overlays_of(one->task), id) > 0;
  };
  if (!service.rollout || std::ranges::none_of(view.specs_of(service.id), names_it)) return false;
  const store::Row<model::ServiceSpec> previous =
      view.spec({service.id, service.previous_spec_version});
  bool used = model::keeps_old_version(service) && previous && names_it(previous);
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    const bool live = task->wanted() && !task->ended();
    used = used || (live && model::address_on(task->addresses, id) != nullptr);
  });
  return used;
}

Status may_be_ingress(const store::View& view, const model::NetworkSpec& spec) {
  if (const store::Row<model::Network> present = allocator::ingress_network(view)) {
    return fail(ErrorKind::conflict,
                "an ingress network already exists; remove " + present->spec.name + " first");
  }
  if (spec.attachable || spec.internal) {
    return fail(ErrorKind::invalid, "the ingress network can't be attachable or internal");
  }
  if (spec.driver != model::kOverlayDriver)
    return fail(ErrorKind::invalid, "Ingress: needs the driver overlay");
  return {};
}

// Returns the error for a network driver that no node has. The message lists the drivers that nodes
// do have. An untrusted worker may report any text as a driver's name, so the list is kept short,
// and has only names made of letters, digits and "_.-".
tl::unexpected<Error> no_network_driver(const store::View& view, const std::string& driver) {
  constexpr size_t kDriversListedMax = 16;
  std::set<std::string> names = {model::kOverlayDriver};
  view.each_node([&](const store::Row<model::Node>& node) {
    for (const model::EnginePlugin& one : node->description.plugins) {
      if (one.type == model::kNetworkPluginType && one.name != model::kBridgeNetwork &&
          names.size() < kDriversListedMax && model::is_alphanumeric(one.name, "_.-"))
        names.insert(one.name.substr(0, model::kNameLengthMax));
    }
  });
  std::string list;
  for (const std::string& name : names) model::append_item(list, ", ", name);
  return fail(ErrorKind::not_found, "plugin \"" + driver.substr(0, 200) +
                                        "\" not found; the cluster's network drivers are: " + list);
}

// Returns the NetworkScope (overlay-like or macvlan-like) that the nodes report for `driver`. A
// worker's report counts only if no manager has the driver.
Result<model::NetworkScope> reported_scope(const store::View& view, const std::string& driver) {
  if (driver == model::kOverlayDriver) return model::NetworkScope::global;
  std::optional<model::NetworkScope> scope;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (scope && node->role != model::NodeRole::manager) return;
    if (const auto reported = model::scope_of_driver(node->description, driver)) scope = reported;
  });
  if (!scope || driver.empty() || driver == model::kBridgeNetwork)
    return no_network_driver(view, driver);
  return *scope;
}

}  // namespace

Status settle_encryption(const store::View& view, model::ClusterSpec& spec) {
  const store::Row<model::Cluster> cluster = view.cluster();
  const model::ClusterSpec& present = cluster->spec;
  if (!spec.encrypt_networks) spec.encrypt_networks = present.encrypt_networks;
  spec.network_key_generation =
      std::max(spec.network_key_generation, present.network_key_generation);
  if (!spec.encrypt_networks.value_or(false) || present.encrypt_networks.value_or(false)) return {};
  const auto unable = view.first<model::Node>(std::not_fn(&model::can_encrypt));
  if (!unable) return {};
  return fail(
      ErrorKind::precondition,
      described(*unable) + " can't encrypt; give it the kernel module wireguard, or remove it");
}

Result<model::NetworkId> create_network(store::Draft& draft, model::NetworkSpec spec,
                                        model::IdSource& ids, NetworkRole role) {
  SKEP_TRY(model::validate_network_spec(spec));
  const bool ingress = role == NetworkRole::ingress;
  if (ingress) SKEP_TRY(may_be_ingress(draft, spec));
  if (const std::string name = model::lower_case(spec.name);
      model::is_among(name, "bridge host none") || (name == "ingress" && !ingress)) {
    return fail(ErrorKind::denied,
                name + " is a pre-defined network and cannot be created; choose another name");
  }
  SKEP_TRY_ASSIGN(const model::NetworkScope scope, reported_scope(draft, spec.driver));
  if (draft.network_by_name(spec.name)) {
    return fail(ErrorKind::conflict, "network with name " + spec.name + " already exists");
  }
  model::Network network;
  network.id = model::NetworkId{ids.next()};
  network.spec = std::move(spec);
  network.ingress = ingress;
  network.scope = scope;
  if (store::encoded_bytes(store::upsert(network)) > kNetworkRowBytesMax) {
    return fail(ErrorKind::too_large, "a network's labels, options and addresses are over 64 KiB");
  }
  for (const auto& [key, value] : network.spec.options) {
    const std::optional<std::string> intended = model::intended_option(key);
    if (!intended || network.spec.driver != model::kOverlayDriver) continue;
    return fail(ErrorKind::invalid, "Options: '" + key.substr(0, 200) +
                                        "' would have no effect; write '" + *intended +
                                        "', or leave it out");
  }
  if (!ingress && draft.totals().subnets >= kClusterSubnetsMax) {
    return fail(ErrorKind::exhausted,
                "the cluster has 16384 subnets, counting each KiB of labels and options as one; "
                "remove a network");
  }
  SKEP_TRY(allocator::allocate_network(draft, network));
  draft.put(network);
  return network.id;
}

Status remove_network(store::Draft& draft, model::NetworkId id) {
  const store::Row<model::Network> network = draft.network(id);
  if (!network) return no_network(id.str());
  const auto user = draft.first<model::Service>([&](const model::Service& service) {
    return network->ingress ? !service.ports.empty() : uses_network(draft, service, id);
  });
  if (user) {
    return fail(ErrorKind::conflict, "network " + network->spec.name + " is in use by service " +
                                         user->name + "; remove or update that service first");
  }
  const auto host = draft.first<model::Node>([&](const model::Node& node) {
    return std::ranges::count(node.overlay_endpoints, id, &model::OverlayEndpoint::network) > 0;
  });
  if (host) {
    return fail(ErrorKind::conflict, "network " + network->spec.name +
                                         " is in use by a container on " + described(*host) +
                                         "; disconnect or remove that container first");
  }
  draft.erase(id);
  return {};
}

Status set_overlay_endpoints(store::Draft& draft, model::NodeId id,
                             std::vector<model::OverlayEndpoint> overlay_endpoints,
                             model::IdSource& ids) {
  const store::Row<model::Node> node = draft.node(id);
  if (!node) return fail(ErrorKind::not_found, "node " + id.str() + " not found");
  if (node->is_down()) return fail(ErrorKind::precondition, described(*node) + " is down");
  if (overlay_endpoints.size() > model::kOverlayEndpointsMax) {
    return fail(ErrorKind::too_large,
                fmt::format("a node's containers can have at most {} addresses on overlays",
                            model::kOverlayEndpointsMax));
  }
  model::Node updated = *node;
  updated.overlay_endpoints.clear();
  for (model::OverlayEndpoint& endpoint : overlay_endpoints) {
    SKEP_TRY(model::validate_overlay_endpoint_names(endpoint.names));
    if (endpoint.container.size() > kContainerIdBytes)
      return fail(ErrorKind::invalid, "a container's id has 64 characters");
    const auto is_same = [&](const model::OverlayEndpoint& other) {
      return other.container == endpoint.container && other.network == endpoint.network;
    };
    const store::Row<model::Network> network = draft.network(endpoint.network);
    if (!network || !network->spec.attachable ||
        std::ranges::any_of(updated.overlay_endpoints, is_same))
      continue;
    const auto known = std::ranges::find_if(node->overlay_endpoints, is_same);
    const bool stays =
        known != node->overlay_endpoints.end() &&
        (!known->address || !endpoint.asked || endpoint.asked == known->address.address);
    endpoint.id = stays ? known->id : model::TaskId{ids.next()};
    endpoint.address = stays ? known->address : model::Cidr();
    updated.overlay_endpoints.push_back(endpoint);
  }
  if (store::encoded_bytes(store::upsert(updated)) > kRowBytesMax)
    return fail(ErrorKind::too_large, "the row of " + described(*node) + " would be too large");
  draft.put(std::move(updated));
  return {};
}

Status resolve_networks(const store::View& view, model::TaskSpec& task) {
  std::set<model::NetworkId> seen;
  for (model::NetworkAttachment& attachment : task.networks) {
    attachment.address = model::fixed_address_of(attachment);
    if (model::is_node_network(attachment.target)) continue;
    SKEP_TRY(model::refuse_local_network(attachment.target));
    SKEP_TRY_ASSIGN(const store::Row<model::Network> network, find_target(view, attachment));
    if (network->ingress) {
      return fail(ErrorKind::invalid,
                  "a service cannot be attached to the ingress network; publish a port instead");
    }
    if (!seen.insert(network->id).second) {
      return fail(ErrorKind::invalid, "network " + network->spec.name + " is given twice");
    }
    attachment.target = network->id.str();
    attachment.internal = network->spec.internal;
  }
  return {};
}

}  // namespace skep::requests
