// The endpoints for the operations that the leader carries out, under /skep/v1/volume-operations.
//
//   POST   ?kind=&volume=&node=&to=   begins a move, redirect or convert: {"ID", "Spares"}
//   GET    ?node=                     lists those that haven't ended
//   GET    /ID                        {"ID", "Kind", "Step", "WaitsFor", "Volumes", "Node", "Hostname", "To",
//                                     "ToHostname", "Bytes", "DoneBytes", "Failure", "Warning"}
//   DELETE /ID                        calls it off; conflict once it is decided
//
// `node` has the volumes now, and `to` is to get them. Both are ids or host names. A redirect may leave
// `node` out if one lost node had the volume. "Spares" lists the volumes for which `to` has only an old copy.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/volume_operations.hpp"

#include <array>
#include <nlohmann/json.hpp>
#include <set>

#include "core/data/adopt.hpp"
#include "core/data/moves.hpp"
#include "core/data/operations.hpp"
#include "core/data/where.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/skep/volume_orders.hpp"
#include "daemon/base/async/within.hpp"

namespace skep::api {
namespace {

using OperationKind = model::Operation::Kind;

constexpr std::array<std::string_view, 5> kOperationKindNames = {"hold", "move", "redirect",
                                                                 "convert", "remove"};
constexpr std::array<std::string_view, 5> kOperationStepNames = {"working", "checking", "stopping",
                                                                 "settling", "ended"};
constexpr std::chrono::seconds kDescribeWaitMax{15};
constexpr std::chrono::minutes kLeaderlessMax{1};

Status check_upgraded(const store::View& view, const model::Operation& wish) {
  for (const model::NodeId id : {wish.node, wish.to}) {
    const store::Row<model::Node> node = view.node(id);
    if (node && !node->is_down() && node->description.feature_level < model::FeatureLevel::data_ids)
      return fail(ErrorKind::precondition, "node " + node->description.hostname +
                                               " runs a skep before 1.1; upgrade it first");
  }
  return {};
}

// The node that a redirect leaves: the one that the user has `named`, or else the lost one on which a
// service has the volume. A lost node comes first, because its machine may have joined again by that name.
Result<model::NodeId> node_to_leave(const store::View& view, const std::string& volume,
                                    std::string_view named) {
  const store::Row<model::Node> present =
      named.empty() ? nullptr : find_node(view, named).value_or(nullptr);
  std::set<model::NodeId> lost;
  view.each<model::VolumeClaim>([&](const data::ClaimRow& claim) {
    const data::DataRow row = claim->volume == volume ? data::of(view, *claim) : nullptr;
    if (row && store::is_silent(view, row->node) &&
        (named.empty() || data::is_on_host(*row, std::string(named)) || named == row->node.str()))
      lost.insert(row->node);
  });
  if (lost.size() == 1) return *lost.begin();
  if (lost.empty() && present) return present->id;
  return fail(ErrorKind::conflict,
              lost.empty()
                  ? "no service has volume " + volume + " on a node that is down or removed"
                  : "several lost nodes had volume " + volume + ": name one with --node");
}

// Checks that `to` has each of the volumes, and returns those that are spare copies there.
asio::awaitable<Result<std::vector<std::string>>> find_on_target(Context& context,
                                                                 store::Row<model::Node> to,
                                                                 std::vector<std::string> names) {
  const std::string& hostname = to->description.hostname;
  std::vector<std::string> spares;
  for (const std::string& name : names) {
    NodeCall call;
    const VolumeOrder order{.volume = name};
    SKEP_CO_TRY(co_await open_order(call, context, to->id, "describe", order));
    const auto text = co_await async::within(kDescribeWaitMax, call.finish());
    const Result<VolumeOutcome> found =
        text ? volume_outcome(*text) : fail(ErrorKind::unavailable, "it doesn't answer");
    if (!found) co_return fail(found.error().within("node " + hostname));
    if (!found->exists)
      co_return fail(ErrorKind::conflict,
                     hostname + " has no volume " + name + ": restore it there first");
    if (found->is_spare) spares.push_back(name);
  }
  co_return spares;
}

Result<model::Operation> asked_operation(const store::View& view, const Request& request) {
  model::Operation wish{.volumes = request.query_values("volume")};
  wish.kind = static_cast<OperationKind>(
      std::ranges::find(kOperationKindNames, request.query_value("kind")) -
      kOperationKindNames.begin());
  const bool changes_nodes =
      wish.kind == OperationKind::move || wish.kind == OperationKind::redirect;
  if (!changes_nodes && wish.kind != OperationKind::convert)
    return fail(ErrorKind::invalid, "query kind: must be move, redirect or convert");
  if (wish.volumes.empty() || (changes_nodes && wish.volumes.size() > 1))
    return fail(ErrorKind::invalid, "query volume: name one volume");
  const auto node_in = [&](const std::string& key) -> Result<model::NodeId> {
    if (request.query_value(key).empty())
      return fail(ErrorKind::invalid, "query " + key + ": name a node");
    return find_node(view, request.query_value(key)).map([](const auto& node) { return node->id; });
  };
  if (changes_nodes) {
    SKEP_TRY_ASSIGN(wish.to, node_in("to"));
  }
  SKEP_TRY_ASSIGN(wish.node, wish.kind == OperationKind::redirect
                                 ? node_to_leave(view, wish.volumes[0], request.query_value("node"))
                                 : node_in("node"));
  return wish;
}

Answer create_operation(Context& context, const Request& request, Exchange&) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
  model::Operation wish;
  store::Row<model::Node> to;
  std::vector<std::string> needed;  // on `to`
  const auto plan = [&]() -> Status {
    SKEP_TRY_ASSIGN(wish, asked_operation(*view, request));
    if (wish.kind != OperationKind::redirect) return {};
    to = view->node(wish.to);
    SKEP_TRY_ASSIGN(needed, data::volumes_to_move(*view, wish.volumes[0], wish.node, wish.to));
    return check_upgraded(*view, wish);
  };
  SKEP_CO_TRY(co_await read.run(plan));
  std::vector<std::string> spares;
  if (to) {
    SKEP_CO_TRY_ASSIGN(spares, co_await find_on_target(context, to, needed));
  }
  SKEP_CO_TRY_ASSIGN(const model::OperationId id, co_await begin_operation(context, wish));
  const nlohmann::json json = {{"ID", id.str()}, {"Spares", spares}};
  co_return Response::json(json_text(json), 201)
      .about("kind", std::string(request.query_value("kind")))
      .about("volume", wish.volumes[0])
      .about("to", wish.to ? wish.to.str() : "");
}

nlohmann::json operation_json(const store::View& view, const model::Operation& operation) {
  const auto hostname = [&](model::NodeId id) {
    const store::Row<model::Node> node = view.node(id);
    return node ? node->description.hostname : id ? id.str() : "";
  };
  const bool waits = operation.step == model::Operation::Step::stopping;
  return {{"ID", operation.id.str()},
          {"Kind", kOperationKindNames.at(static_cast<size_t>(operation.kind))},
          {"Step", kOperationStepNames.at(static_cast<size_t>(operation.step))},
          {"WaitsFor", waits ? data::wait_reason(view, operation) : ""},
          {"Volumes", operation.volumes},
          {"Node", operation.node.str()},
          {"Hostname", hostname(operation.node)},
          {"To", operation.to ? operation.to.str() : ""},
          {"ToHostname", hostname(operation.to)},
          {"Bytes", operation.bytes},
          {"DoneBytes", operation.done_bytes},
          {"Failure", operation.failure},
          {"Warning", operation.warning}};
}

Result<List> select_operations(const store::View& view, const Request& request) {
  store::Row<model::Node> node;
  if (!request.query_value("node").empty()) {
    SKEP_TRY_ASSIGN(node, find_node(view, request.query_value("node")));
  }
  std::vector<store::Row<model::Operation>> rows;
  view.each<model::Operation>([&](const store::Row<model::Operation>& row) {
    if (row->kind != OperationKind::hold && !row->has_ended() && (!node || node->id == row->node))
      rows.push_back(row);
  });
  return list_of(std::move(rows), [&view](const store::Row<model::Operation>& row) {
    return json_text(operation_json(view, *row));
  });
}

Result<store::Row<model::Operation>> find_operation(const Context& context, model::OperationId id) {
  SKEP_TRY_ASSIGN(const store::View* view, need_whole_store(context));
  const store::Row<model::Operation> row = view->get(id);
  if (row && row->kind != OperationKind::hold) return row;
  if (!context.control.leader())  // this manager may be behind
    return fail(ErrorKind::unavailable, std::string(manager::kNoLeaderMessage));
  return fail(ErrorKind::not_found,
              "the managers no longer have that operation; see `skep volume ls --all-nodes`");
}

model::OperationId operation_id(const Request& request) {
  return model::OperationId::parse(request.parameter("id")).value_or(model::OperationId());
}

Answer inspect_operation(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto row, find_operation(context, operation_id(request)));
  co_return Response::json(json_text(operation_json(*context.control.store(), *row)));
}

Answer call_off_operation(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto row, find_operation(context, operation_id(request)));
  const model::OperationChange change{model::OperationChange::Kind::call_off, {.id = row->id}};
  SKEP_CO_TRY(co_await context.control.write(change));
  co_return Response::empty(204);
}

}  // namespace

asio::awaitable<Result<model::OperationId>> begin_operation(Context& context,
                                                            model::Operation wish) {
  SKEP_CO_TRY_ASSIGN(const store::View* view, need_whole_store(context));
  SKEP_CO_TRY(check_upgraded(*view, wish));
  const model::OperationChange change{model::OperationChange::Kind::begin, std::move(wish)};
  SKEP_CO_TRY_ASSIGN(const std::string text, co_await context.control.write(change));
  if (const auto id = model::OperationId::parse(text)) co_return *id;
  co_return fail(ErrorKind::internal, "the leader has answered without the operation's id");
}

asio::awaitable<Result<model::Operation>> await_operation(Context& context, model::OperationId id) {
  for (base::MonoTime fresh_at = base::mono_time();;) {
    const Status fresh = co_await context.control.fresh();
    if (fresh) {
      fresh_at = base::mono_time();
      SKEP_CO_TRY_ASSIGN(const auto row, find_operation(context, id));
      if (row->has_ended()) co_return *row;
    } else if (base::mono_time() - fresh_at > kLeaderlessMax) {
      co_return fail(fresh.error());
    }
    co_await context.control.cluster_changes().changed_within(std::chrono::seconds(1));
  }
}

const Routes kVolumeOperationRoutes = {
    {"POST", "/skep/v1/volume-operations", &create_operation, Role::admin, Fresh::required},
    {"GET", "/skep/v1/volume-operations", &list_route<select_operations>, Role::admin,
     Fresh::preferred},
    {"GET", "/skep/v1/volume-operations/{id}", &inspect_operation, Role::admin, Fresh::preferred},
    {"DELETE", "/skep/v1/volume-operations/{id}", &call_off_operation, Role::admin,
     Fresh::required},
};

}  // namespace skep::api
