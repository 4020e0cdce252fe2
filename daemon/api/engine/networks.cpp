// The endpoints of `docker network`, for both this node's local networks and the cluster's.
//
// Every node can list and inspect networks, even without a quorum: a manager reads its store, and a
// worker the list that its agent last received. Only this node's containers are shown in a network.
//
// Any node can create and remove its own local networks. Changing cluster networks needs a
// manager; the leader checks whether a name or subnet is free, and whether a network is in use.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/agent/standalone/standalone_container.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/handler/subnet_rights.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

using docker_json::NetworkView;

NetworkView network_view(const agent::Networks::Local& network) {
  NetworkView view;
  view.id = network.id;
  view.name = network.name;
  view.created_at = network.created_at;
  view.scope = "local";
  view.driver = network.driver;
  view.internal = network.internal;
  view.attachable = network.attachable;
  view.labels = network.labels;
  view.options = network.options;
  if (const std::optional<model::Cidr> subnet = model::Cidr::parse(network.subnet)) {
    const model::Ipv4 gateway = model::Ipv4::parse(network.gateway).value_or(model::Ipv4());
    view.subnets.push_back({*subnet, network.ip_range, gateway, network.auxiliary});
  }
  return view;
}

// A copy of the data needed to list networks. It is made on the event loop; any thread may read it.
struct NetworkSources {
  NetworkSources(const Context& context, const LargeRead& read)
      : snapshot(read.store().value_or(nullptr)) {
    if (context.scope) return;  // no stack owns what is on this node
    local = context.networks.local_networks();
    containers = context.containers.list();
    if (!snapshot) sent = context.networks.cluster_networks();
  }

  const store::View* snapshot;       // null except on a manager
  std::vector<model::Network> sent;  // the agent's list, used if there is no snapshot
  std::vector<agent::Networks::Local> local;
  ContainerRows containers;
};

std::vector<NetworkView> all_networks(const NetworkSources& sources) {
  std::vector<NetworkView> views;
  for (const auto& network : sources.local) views.push_back(network_view(network));
  const auto add = [&](const model::Network& network) {
    views.push_back(docker_json::cluster_network_view(network));
  };
  if (sources.snapshot) {
    sources.snapshot->each_network([&](const store::Row<model::Network>& row) { add(*row); });
  }
  std::ranges::for_each(sources.sent, add);
  for (const auto& container : sources.containers) {
    for (const agent::ContainerNetwork& end : container->networks) {
      // Match cluster networks by id only: the name may be reused while a container is stopping.
      const auto view = std::ranges::find_if(views, [&](const NetworkView& network) {
        return network.id == end.network_id ||
               (network.scope == "local" && network.name == end.name);
      });
      if (view == views.end() || (container->standalone && end.endpoint_id.empty())) continue;
      const std::string address =
          end.address.empty() ? "" : end.address + "/" + std::to_string(end.prefix_length);
      view->containers[container->id] = {container->name, end.endpoint_id, end.mac, address};
    }
  }
  return views;
}

// Returns the ids of the networks that services and standalone containers use, according to the
// cluster state `store`. Only managers have that state; if it is null, the result is empty.
std::set<std::string> networks_in_use(const store::View* store) {
  std::set<std::string> ids;
  if (!store) return ids;
  store->each_node([&](const store::Row<model::Node>& node) {
    for (const model::OverlayEndpoint& endpoint : node->overlay_endpoints)
      ids.insert(endpoint.network.str());
  });
  store->each_service([&](const store::Row<model::Service>& service) {
    const auto spec = store->spec_of(*service);
    if (!spec) return;
    for (const model::NetworkAttachment& network : spec->task.networks) ids.insert(network.target);
  });
  return ids;
}

bool predefined(const NetworkView& network) {
  return network.scope == "local" &&
         (model::is_node_network(network.name) || network.name == model::kNoNetwork);
}

Result<List> select_networks(const NetworkSources& sources, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"driver", "id", "label", "name",
                                                                  "scope", "type", "dangling"}));
  SKEP_TRY_ASSIGN(const std::optional<bool> dangling, filters.truth("dangling"));
  SKEP_TRY_ASSIGN(const Filters::Matcher named, filters.pattern("name"));
  const auto used = networks_in_use(dangling ? sources.snapshot : nullptr);
  const auto unused = [&](const NetworkView& network) {
    return !predefined(network) && !network.ingress && network.containers.empty() &&
           !used.contains(network.id);
  };
  std::vector<NetworkView> views = all_networks(sources);
  std::erase_if(views, [&](const NetworkView& network) {
    return !filters.allows_equal("driver", network.driver) ||
           !filters.allows_prefix("id", network.id) ||
           !filters.allows_label("label", network.labels) ||
           !filters.allows_equal("scope", network.scope) || !named(network.name) ||
           !filters.allows_equal("type", predefined(network) ? "builtin" : "custom") ||
           (dangling && *dangling != unused(network));
  });
  return list_of(std::move(views), &docker_json::network_to_json);
}

Answer list_networks(Context& context, const Request& request, Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  const NetworkSources sources(context, read);
  const auto select = [&] { return select_networks(sources, request); };
  co_return co_await read.send(exchange, select);
}

Result<NetworkView> pick_view(const NetworkSources& sources, const std::string& reference,
                              std::string_view scope) {
  // Docker's CLI looks up a service's --network with scope=swarm, and puts the returned id into the
  // service's spec, which all nodes use. For a network that every node has locally, such as "host",
  // return its name as the id, because the name is valid on every node.
  if (scope == "swarm") SKEP_TRY(model::refuse_local_network(reference));
  if (scope == "swarm" && model::is_node_network(reference)) {
    NetworkView view;
    view.id = view.name = view.driver = reference;
    view.scope = scope;
    return view;
  }
  std::vector<NetworkView> views = all_networks(sources);
  if (!scope.empty()) {
    std::erase_if(views, [&](const NetworkView& network) { return network.scope != scope; });
  }
  for (const auto key : {&NetworkView::id, &NetworkView::name}) {
    const auto exact = std::ranges::find(views, reference, key);
    if (exact != views.end()) return *exact;
  }
  std::erase_if(views, [&](const NetworkView& view) { return !view.id.starts_with(reference); });
  if (views.size() > 1) {
    return fail(ErrorKind::invalid,
                fmt::format("network {} is ambiguous ({} matches found on prefix); use the full ID",
                            reference, views.size()));
  }
  if (views.size() == 1) return views.front();
  return fail(ErrorKind::not_found, "network " + reference + " not found");
}

// Finds a network by id, name or id prefix. Unless `scope` is empty, the network must have that
// Docker scope ("local" or "swarm").
asio::awaitable<Result<NetworkView>> find_view(Context& context, std::string reference,
                                               std::string_view scope) {
  LargeRead read = co_await LargeRead::begin(context);
  const NetworkSources sources(context, read);
  NetworkView view;
  const auto pick = [&]() -> Status {
    SKEP_TRY_ASSIGN(view, pick_view(sources, reference, scope));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(pick));
  co_return view;
}

Answer inspect_network(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const NetworkView view, co_await find_view(context, request.parameter("id"),
                                                                request.query_value("scope")));
  co_return Response::json(docker_json::network_to_json(view));
}

// Publishes a network event on this node. Don't call it when a cluster network is created or
// removed: those events are generated from changes to the store.
void record_network_event(Context& context, const char* action, const NetworkView& network,
                          const std::string& container = "") {
  model::Labels attributes = {{"name", network.name}, {"type", network.driver}};
  if (!container.empty()) attributes["container"] = container;
  context.events.record("network", action, network.id, std::move(attributes));
}

// Checks that the user may choose the driver and subnets in `spec`. Only an administrator may
// choose a subnet that overlaps a route of a node, and the result is then a warning. Otherwise it
// is "".
asio::awaitable<Result<std::string>> check_subnets(Context& context, const Request& request,
                                                   const model::NetworkSpec& spec) {
  std::string warning;
  if (!spec.subnet && model::is_default_network_driver(spec.driver)) co_return warning;
  LargeRead read = co_await LargeRead::begin(context);
  SubnetBounds bounds{context.options.bridge_pools, agent::machine_routes()};
  const store::View* const store = read.store().value_or(nullptr);
  const auto check = [&]() -> Status {
    if (store && spec.driver != model::kBridgeNetwork)
      bounds = overlay_bounds(*store, bounds.pools);
    SKEP_TRY_ASSIGN(warning, check_chosen_subnets(request.principal, spec, bounds));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(check));
  co_return warning;
}

// Builds the response for a new network. Also logs `warning`, because Docker's CLI doesn't show it.
Response network_created(const std::string& id, const std::string& warning) {
  if (!warning.empty()) base::log_warning("api", "network " + id + ": " + warning);
  return Response::json(docker_json::created_network_to_json(id, warning), 201);
}

// Whether the request is for a node-local network rather than a cluster network. Errors: not_found
// if the answer depends on a driver that this node lacks; invalid if the request asks for local
// scope and the driver doesn't support it.
Result<bool> asks_for_local_network(const Context& context,
                                    const docker_json::NetworkCreate& asked) {
  const std::string& name = asked.spec.driver;
  if (model::is_default_network_driver(name)) return name == model::kBridgeNetwork;
  if (!asked.scope.empty() && asked.scope != "local") return false;
  // Treat a stack's network as cluster-wide if the request has no Scope. `docker stack deploy`
  // doesn't set that field, and a stack's services can't use a node-local network.
  if (asked.scope.empty() && asked.spec.labels.contains(model::kStackLabel)) return false;
  std::string names;
  for (const agent::Networks::Driver& driver : context.networks.drivers()) {
    model::append_item(names, ", ", driver.name);
    if (driver.name != name) continue;
    if (!driver.global || asked.scope.empty()) return !driver.global;
    return fail(ErrorKind::invalid,
                "the driver " + name + " has no local networks; leave out --scope");
  }
  return fail(ErrorKind::not_found, "plugin \"" + name.substr(0, 200) +
                                        "\" not found; this node has: " + names +
                                        " (for a driver of other nodes, add --scope swarm)");
}

Answer create_network(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(docker_json::NetworkCreate asked,
                     docker_json::parse_network_create(request.body));
  SKEP_CO_TRY(model::refuse_system_name(asked.spec.name));
  if (asked.ingress)
    SKEP_CO_TRY(model::admin_only(request.principal, "creating the ingress network"));
  SKEP_CO_TRY_ASSIGN(const std::string warning,
                     co_await check_subnets(context, request, asked.spec));
  SKEP_CO_TRY_ASSIGN(const bool is_local, asks_for_local_network(context, asked));
  if (is_local) {
    NetworkView made;
    made.name = asked.spec.name;
    made.driver = asked.spec.driver;
    SKEP_CO_TRY_ASSIGN(made.id, co_await context.networks.create_local(std::move(asked.spec)));
    record_network_event(context, "create", made);
    co_return network_created(made.id, warning);
  }
  SKEP_CO_TRY(need_store(context));
  for (const agent::Networks::Local& own : context.networks.local_networks()) {
    if (own.user_defined && own.name == asked.spec.name)
      co_return fail(ErrorKind::conflict, "network with name " + own.name + " already exists");
  }
  manager::CreateNetwork create{std::move(asked.spec), asked.ingress};
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await context.control.write(std::move(create)));
  co_return network_created(id, warning);
}

asio::awaitable<Status> remove_view(Context& context, const NetworkView& view) {
  if (view.scope == "local") {
    SKEP_CO_TRY(co_await context.networks.remove_local(view.id));
    record_network_event(context, "destroy", view);
    co_return Status();
  }
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Network> network, find_network(*store, view.id));
  const manager::RemoveNetwork remove{network->id};
  SKEP_CO_TRY(co_await api::write(context, remove));
  co_return Status();
}

Answer remove_network(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const NetworkView view,
                     co_await find_view(context, request.parameter("id"), ""));
  if (predefined(view)) {
    co_return fail(ErrorKind::denied,
                   view.name + " is a pre-defined network and cannot be removed");
  }
  SKEP_CO_TRY(model::may_manage(request.principal, view.name));
  if (view.ingress)
    SKEP_CO_TRY(model::admin_only(request.principal, "removing the ingress network"));
  // Removing a cluster network needs a leader; removing a local bridge network doesn't.
  if (view.scope != "local") SKEP_CO_TRY(co_await context.control.fresh());
  SKEP_CO_TRY(co_await remove_view(context, view));
  co_return Response::empty(204);
}

// The candidates for `network prune`: the networks that match the request's filters and aren't
// known to be in use. The removal checks that again. Only a manager includes cluster networks.
asio::awaitable<Result<std::vector<NetworkView>>> prunable_networks(Context& context,
                                                                    const Request& request) {
  SKEP_CO_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"label", "label!", "until"}));
  SKEP_CO_TRY_ASSIGN(const std::optional<model::WallTime> until,
                     until_filter(filters, context.options.now()));
  LargeRead read = co_await LargeRead::begin(context);
  const NetworkSources sources(context, read);
  std::vector<NetworkView> networks;
  const auto search = [&] {
    const std::set<std::string> used = networks_in_use(sources.snapshot);
    for (const NetworkView& network : all_networks(sources)) {
      if (predefined(network) || network.ingress || used.contains(network.id)) continue;
      if (model::is_system_name(network.name)) continue;
      if (network.scope != "local" && !sources.snapshot) continue;
      if (until && network.created_at > *until) continue;
      if (filters.allows_prune(network.labels)) networks.push_back(network);
    }
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(search));
  co_return networks;
}

Answer prune_networks(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const std::vector<NetworkView> networks,
                     co_await prunable_networks(context, request));
  std::vector<std::string> names;
  for (const NetworkView& network : networks) {
    const Status removed = co_await remove_view(context, network);
    if (removed) {
      names.push_back(network.name);
      continue;
    }
    // The leader or the agent may find that the network is in use or already gone. That is no
    // error.
    const ErrorKind kind = removed.error().kind;
    if (kind != ErrorKind::conflict && kind != ErrorKind::not_found) {
      co_return fail(removed.error());
    }
  }
  context.events.record_prune("network", 0);
  co_return Response::json(docker_json::pruned_networks_to_json(names));
}

// The string by which a standalone container's spec refers to `network`.
std::string target_of_view(const NetworkView& network) {
  return predefined(network) ? network.name : network.id;
}

// Checks that a container may join `network` with `settings`, and sets settings.target to it.
Status aim_at(const model::Principal& principal, const NetworkView& network,
              model::NetworkAttachment& settings) {
  SKEP_TRY(model::refuse_system_name(network.name));
  if (network.scope != "local" && !network.attachable) {
    return fail(ErrorKind::denied, "network " + network.name +
                                       " is not manually attachable; create it with --attachable");
  }
  if (target_of_view(network) == model::kNoNetwork) {
    return fail(ErrorKind::invalid,
                "the network none takes no settings, and can't be combined with another");
  }
  if (network.global && settings.options.contains(model::kMacOption)) {
    return fail(
        ErrorKind::unimplemented,
        "not implemented yet: MacAddress on an overlay; there a fixed --ip gives a fixed MAC");
  }
  if (!predefined(network) && !model::is_default_network_driver(network.driver) &&
      (settings.address || settings.options.contains(model::kMacOption)))
    SKEP_TRY(model::admin_only(principal, "a fixed address on network " + network.name));
  const auto holds = [&](const model::Subnet& one) {
    return one.subnet.contains(settings.address);
  };
  if (settings.address && predefined(network))
    return fail(ErrorKind::invalid, "an address can be chosen on user-defined networks only");
  if (settings.address && std::ranges::none_of(network.subnets, holds)) {
    return fail(ErrorKind::invalid, settings.address.str() + " is in no subnet of network " +
                                        network.name +
                                        "; `skep network inspect` shows its subnets");
  }
  settings.target = target_of_view(network);
  settings.internal = network.internal;
  return {};
}

// Applies `edit` to the networks of a standalone container. Returns the container's id.
asio::awaitable<Result<std::string>> edit_networks(Context& context, const Request& request,
                                                   std::string container,
                                                   agent::StandaloneContainer::NetworksEdit edit) {
  SKEP_CO_TRY_ASSIGN(agent::StandaloneContainer* const owner,
                     standalone_owner(context, request, container));
  std::string id = owner->record().id;
  SKEP_CO_TRY(co_await owner->change_networks(std::move(edit)));
  co_return id;
}

Answer connect_network(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(docker_json::NetworkConnect asked,
                     docker_json::parse_network_connect(request.body));
  SKEP_CO_TRY_ASSIGN(const NetworkView view,
                     co_await find_view(context, request.parameter("id"), ""));
  SKEP_CO_TRY(aim_at(request.principal, view, asked.settings));
  const agent::StandaloneContainer::NetworksEdit edit =
      [&](std::vector<model::NetworkAttachment>& networks, bool runs) -> Status {
    std::vector<model::NetworkAttachment> others = networks;
    if (runs && model::remove_standalone_network(others, asked.settings.target)) {
      return fail(ErrorKind::denied, "endpoint with name " + asked.container +
                                         " already exists in network " + view.name);
    }
    return model::add_standalone_network(networks, asked.settings);
  };
  SKEP_CO_TRY_ASSIGN(const std::string id,
                     co_await edit_networks(context, request, asked.container, edit));
  record_network_event(context, "connect", view, id);
  co_return Response::empty(200).about("container", id);
}

Answer disconnect_network(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const docker_json::NetworkConnect asked,
                     docker_json::parse_network_connect(request.body));
  Result<NetworkView> view = co_await find_view(context, request.parameter("id"), "");
  if (!view && view.error().kind != ErrorKind::not_found) co_return fail(view.error());
  // If the network doesn't exist, treat the client's text as its id. That lets a user disconnect a
  // stopped container from a network that has been removed.
  const std::string target = view ? target_of_view(*view) : request.parameter("id");
  const agent::StandaloneContainer::NetworksEdit edit =
      [&](std::vector<model::NetworkAttachment>& networks, bool) -> Status {
    if (target == model::kHostNetwork)
      return fail(ErrorKind::invalid, "a container can't be disconnected from the network host");
    if (target != model::kNoNetwork && model::remove_standalone_network(networks, target))
      return {};
    if (!view) return fail(view.error());
    return fail(ErrorKind::conflict,
                "container " + asked.container + " is not connected to network " + view->name);
  };
  SKEP_CO_TRY_ASSIGN(const std::string id,
                     co_await edit_networks(context, request, asked.container, edit));
  if (view) record_network_event(context, "disconnect", *view, id);
  co_return Response::empty(200).about("container", id);
}

}  // namespace

asio::awaitable<Status> resolve_standalone_networks(
    Context& context, const Request& request, std::vector<model::NetworkAttachment>& networks) {
  if (networks.empty()) co_return Status();
  const std::string first = networks.front().target;
  if (networks.size() == 1 && (model::is_node_network(first) || first == model::kNoNetwork) &&
      !networks.front().address && networks.front().options.empty()) {
    co_return Status();
  }
  if (networks.size() > model::kNetworkAttachmentsMax)
    co_return fail(ErrorKind::invalid, "a container can be on at most 256 networks");
  std::vector<model::NetworkAttachment> resolved(1);
  resolved.front().target = model::kNoNetwork;
  for (model::NetworkAttachment& network : networks) {
    SKEP_CO_TRY_ASSIGN(const NetworkView view, co_await find_view(context, network.target, ""));
    const bool is_bare = networks.size() == 1 && network.options.empty() && !network.address;
    if (is_bare && target_of_view(view) == model::kNoNetwork) break;  // named by its id
    SKEP_CO_TRY(aim_at(request.principal, view, network));
    SKEP_CO_TRY(model::add_standalone_network(resolved, network));
  }
  networks = std::move(resolved);
  co_return Status();
}

const Routes kNetworkRoutes = {
    {"GET", "/networks", &list_networks, kStackRead, Fresh::preferred},
    {"GET", "/networks/{id}", &inspect_network, kStackRead, Fresh::preferred},
    {"POST", "/networks/create", &create_network, Role::deploy},
    {"POST", "/networks/prune", &prune_networks, Role::deploy, Fresh::required},
    {"POST", "/networks/{id}/connect", &connect_network, Role::deploy},
    {"POST", "/networks/{id}/disconnect", &disconnect_network, Role::deploy},
    {"DELETE", "/networks/{id}", &remove_network, kStackDeploy, Fresh::preferred},
};

}  // namespace skep::api
