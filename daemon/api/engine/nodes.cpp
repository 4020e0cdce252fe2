// Nodes: list, inspect, update (availability, labels, role), remove.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/rules/features.hpp"
#include "core/scheduler/groups.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"

namespace skep::api {
namespace {

bool listed(const Filters& filters, const model::Node& node) {
  return filters.allows_prefix("id", node.id.str()) &&
         filters.allows_prefix("name", node.description.hostname) &&
         filters.allows_label("label", node.description.engine_labels) &&
         filters.allows_label("node.label", node.spec.labels) &&
         filters.allows_equal("role",
                              node.role == model::NodeRole::manager ? "manager" : "worker") &&
         // Docker also has the membership "pending", but skep accepts any node with a join token.
         filters.allows_equal("membership", "accepted");
}

Result<List> select_nodes(const store::View& store, model::NodeId leader, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"id", "label", "node.label",
                                                                  "membership", "name", "role"}));
  std::vector<const model::Node*> nodes;
  store.each_node([&](const store::Row<model::Node>& node) {
    if (listed(filters, *node)) nodes.push_back(node.get());
  });
  return list_of(std::move(nodes), [leader](const model::Node* node) {
    return docker_json::node_to_json(node_view(leader, *node));
  });
}

Answer list_nodes(Context& context, const Request& request, Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const model::NodeId leader = context.control.leader();
  const auto select = [&] { return select_nodes(*store, leader, request); };
  co_return co_await read.send(exchange, select);
}

Answer inspect_node(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> node,
                     find_node(*store, request.parameter("id")));
  co_return Response::json(docker_json::node_to_json(node_view(context.control.leader(), *node)));
}

// Docker sends no body with such a response, and its clients ignore ours.
Response response_with(const std::string& warning) {
  if (warning.empty()) return Response::empty(200);
  nlohmann::ordered_json answer;
  answer["Warnings"].push_back(warning);
  return Response::json(json_line(answer));
}

Answer update_node(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const uint64_t version, need_version(request));
  SKEP_CO_TRY_ASSIGN(const model::NodeSpec spec, docker_json::parse_node_spec(request.body));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> node,
                     find_node(*store, request.parameter("id")));
  const bool drains = spec.availability == model::NodeAvailability::drain;
  const std::string warning = drains ? scheduler::drain_warning(*store, *node) : "";
  const manager::UpdateNode update{node->id, version, spec};
  SKEP_CO_TRY(co_await context.control.write(update));
  co_return response_with(warning);
}

// The machine is often wiped next.
std::string removal_warning(const store::View& store, const model::Node& node) {
  constexpr size_t kNamedMax = 10;
  std::set<std::string> things;
  for (const data::DataRow& row : data::on(store, node.id)) {
    if (row->state == model::Data::State::live && !row->shared && !row->reported_shared &&
        !row->unwritten)
      things.insert("the data of " + row->name);
  }
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (feature->add_only_there) feature->add_only_there(store, node.id, things);
  }
  if (things.empty()) return "";
  std::vector<std::string> named(things.rbegin(), things.rend());
  if (named.size() > kNamedMax) {
    named.resize(kNamedMax);
    named.push_back("and " + std::to_string(things.size() - kNamedMax) + " more");
  }
  return node.shown_name() + " has " + model::join(named, ", ") +
         "; keep its disk for as long as you may need that";
}

Answer remove_node(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> node,
                     find_node(*store, request.parameter("id")));
  const manager::RemoveNode remove{node->id, request.query_flag("force")};
  const std::string warning = removal_warning(*store, *node);
  SKEP_CO_TRY(co_await context.control.write(remove));
  co_return response_with(warning);
}

}  // namespace

const Routes kNodeRoutes = {
    {"GET", "/nodes", &list_nodes, kStackRead, Fresh::required},
    {"GET", "/nodes/{id}", &inspect_node, kStackRead, Fresh::required},
    {"POST", "/nodes/{id}/update", &update_node, Role::admin, Fresh::required},
    {"DELETE", "/nodes/{id}", &remove_node, Role::admin, Fresh::required},
};

}  // namespace skep::api
