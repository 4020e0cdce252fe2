// Networks: this node's own and the cluster's, in one list.
//
// Every node answers reads: a manager from its store, any other node from the list that its agent
// was last sent. So `network ls` and `docker inspect` work without a quorum too. Only cluster
// networks can be created and removed, and only on a manager; the leader decides whether a name or
// a subnet is free and whether a network is in use. A network lists this node's containers only.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>

#include "core/model/networks.hpp"
#include "daemon/api/context.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/filters.hpp"
#include "daemon/api/lookup.hpp"
#include "daemon/api/time_query.hpp"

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
  if (const std::optional<model::Cidr> subnet = model::Cidr::parse(network.subnet)) {
    const model::Ipv4 gateway = model::Ipv4::parse(network.gateway).value_or(model::Ipv4());
    view.subnets.push_back({.subnet = *subnet, .gateway = gateway});
  }
  return view;
}

// What the views are made from. Taken on the loop; any thread may read it.
struct NetworkSources {
  NetworkSources(const Context& context, const LargeRead& read)
      : snapshot(read.store().value_or(nullptr)),
        local(context.networks.local_networks()),
        containers(context.containers.list()) {
    if (!snapshot) sent = context.networks.cluster_networks();
  }

  const store::View* snapshot;       // null except on a manager
  std::vector<model::Network> sent;  // to the agent, if there is no snapshot
  std::vector<agent::Networks::Local> local;
  std::vector<std::shared_ptr<const agent::Container>> containers;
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
      // A cluster network's name may have passed to a new network while the container stops.
      const auto view = std::ranges::find_if(views, [&](const NetworkView& network) {
        return network.id == end.network_id ||
               (network.scope == "local" && network.name == end.name);
      });
      if (view == views.end()) continue;
      const std::string address =
          end.address.empty() ? "" : end.address + "/" + std::to_string(end.prefix_length);
      view->containers[container->id] = {container->name, end.endpoint_id, end.mac, address};
    }
  }
  return views;
}

// The ids of the networks that services use. Empty without a store.
std::set<std::string> networks_of_services(const store::View* store) {
  std::set<std::string> ids;
  if (!store) return ids;
  store->each_service([&](const store::Row<model::Service>& service) {
    const auto spec = store->spec_of(*service);
    if (!spec) return;
    for (const model::NetworkAttachment& network : spec->task.networks) ids.insert(network.target);
  });
  return ids;
}

bool predefined(const NetworkView& network) {
  return network.scope == "local";
}

Result<List> select_networks(const NetworkSources& sources, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"driver", "id", "label", "name",
                                                                  "scope", "type", "dangling"}));
  SKEP_TRY_ASSIGN(const std::optional<bool> dangling, filters.truth("dangling"));
  const std::function<bool(std::string_view)> named = filters.pattern("name");
  const auto used = networks_of_services(dangling ? sources.snapshot : nullptr);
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
           !filters.allows("type",
                           [&](const std::string& wanted) {
                             return wanted == (predefined(network) ? "builtin" : "custom");
                           }) ||
           (dangling && *dangling != unused(network));
  });
  return list_of(std::move(views), &docker_json::network_to_json);
}

asio::awaitable<Result<Response>> list_networks(Context& context, const Request& request,
                                                Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  const NetworkSources sources(context, read);
  const auto select = [&] { return select_networks(sources, request); };
  co_return co_await read.send(exchange, select);
}

Result<NetworkView> pick_view(const NetworkSources& sources, const std::string& reference,
                              std::string_view scope) {
  // Docker's CLI resolves a service's --network this way, and puts the id into the spec.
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
  const auto pick = [&](auto fits) -> const NetworkView* {
    const auto first = std::find_if(views.begin(), views.end(), fits);
    return first == views.end() ? nullptr : &*first;
  };
  if (const auto* exact = pick([&](const NetworkView& n) { return n.id == reference; })) {
    return *exact;
  }
  if (const auto* named = pick([&](const NetworkView& n) { return n.name == reference; })) {
    return *named;
  }
  const auto prefixed = [&](const NetworkView& n) { return n.id.starts_with(reference); };
  const auto matches = std::count_if(views.begin(), views.end(), prefixed);
  if (matches > 1) {
    return fail(ErrorKind::invalid, "network " + reference + " is ambiguous (" +
                                        std::to_string(matches) + " matches found on prefix)");
  }
  if (matches == 1) return *pick(prefixed);
  return fail(ErrorKind::not_found, "network " + reference + " not found");
}

// The network that the request's path names. An empty `scope` allows any.
asio::awaitable<Result<NetworkView>> find_view(Context& context, const Request& request,
                                               std::string_view scope) {
  LargeRead read = co_await LargeRead::begin(context);
  const NetworkSources sources(context, read);
  NetworkView view;
  const auto pick = [&]() -> Status {
    SKEP_TRY_ASSIGN(view, pick_view(sources, request.parameter("id"), scope));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(pick));
  co_return view;
}

asio::awaitable<Result<Response>> inspect_network(Context& context, const Request& request,
                                                  Exchange&) {
  SKEP_CO_TRY_ASSIGN(const NetworkView view,
                     co_await find_view(context, request, request.query_value("scope")));
  co_return Response::json(docker_json::network_to_json(view));
}

asio::awaitable<Result<Response>> create_network(Context& context, const Request& request,
                                                 Exchange&) {
  SKEP_CO_TRY_ASSIGN(docker_json::NetworkCreate asked,
                     docker_json::parse_network_create(request.body));
  SKEP_CO_TRY(need_store(context));
  manager::CreateNetwork create{std::move(asked.spec), asked.ingress};
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await context.control.write(std::move(create)));
  co_return Response::json(docker_json::created_network_to_json(id), 201);
}

asio::awaitable<Result<Response>> remove_network(Context& context, const Request& request,
                                                 Exchange&) {
  SKEP_CO_TRY_ASSIGN(const NetworkView view, co_await find_view(context, request, ""));
  if (predefined(view)) {
    co_return fail(ErrorKind::denied,
                   view.name + " is a pre-defined network and cannot be removed");
  }
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Network> network, find_network(*store, view.id));
  const manager::RemoveNetwork remove{network->id};
  SKEP_CO_TRY(co_await context.control.write(remove));
  co_return Response::empty(204);
}

// The cluster networks that no service uses and that match the request's filters.
asio::awaitable<Result<std::vector<model::Network>>> prunable_networks(Context& context,
                                                                       const Request& request) {
  SKEP_CO_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"label", "label!", "until"}));
  SKEP_CO_TRY_ASSIGN(const std::optional<model::WallTime> until,
                     until_filter(filters, context.options.now()));
  std::vector<model::Network> networks;
  if (context.control.membership().state == manager::LocalState::inactive) co_return networks;
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const auto search = [&] {
    const std::set<std::string> used = networks_of_services(store);
    store->each_network([&](const store::Row<model::Network>& network) {
      const model::Labels& labels = network->spec.labels;
      if (network->ingress || used.contains(network->id.str())) return;
      if (until && network->meta.created_at > *until) return;
      if (filters.has("label!") && filters.allows_label("label!", labels)) return;
      if (filters.allows_label("label", labels)) networks.push_back(*network);
    });
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(search));
  co_return networks;
}

asio::awaitable<Result<Response>> prune_networks(Context& context, const Request& request,
                                                 Exchange&) {
  SKEP_CO_TRY_ASSIGN(const std::vector<model::Network> networks,
                     co_await prunable_networks(context, request));
  std::vector<std::string> names;
  for (const model::Network& network : networks) {
    const manager::RemoveNetwork remove{network.id};
    const Result<std::string> removed = co_await context.control.write(remove);
    if (removed) {
      names.push_back(network.spec.name);
      continue;
    }
    // The leader may still find that it is in use or already removed.
    const ErrorKind kind = removed.error().kind;
    if (kind != ErrorKind::conflict && kind != ErrorKind::not_found) {
      co_return fail(removed.error());
    }
  }
  model::Labels attributes;
  attributes["reclaimed"] = "0";
  context.events.record("network", "prune", "", std::move(attributes));
  co_return Response::json(docker_json::pruned_networks_to_json(names));
}

}  // namespace

std::span<const Route> network_routes() {
  static const Route routes[] = {
      {"GET", "/networks", &list_networks, Role::read, Fresh::preferred},
      {"GET", "/networks/{id}", &inspect_network, Role::read, Fresh::preferred},
      {"POST", "/networks/create", &create_network, Role::deploy},
      {"POST", "/networks/prune", &prune_networks, Role::deploy, Fresh::required},
      {"DELETE", "/networks/{id}", &remove_network, Role::deploy, Fresh::required},
  };
  return routes;
}

}  // namespace skep::api
