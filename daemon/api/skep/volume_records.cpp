// Keeps the record of volumes in step with users' requests, and serves it under /skep/v1.
//
//   GET    /volume-records?name=&node=   [{"Name", "Node", "Hostname", "State", "Shared", "Services",
//                                         "Stack", "ID", "Copies": [{"Node", "Hostname", "State"}]}]
//   POST   /volume-records?name=&node=   adds a row for a path, if that node has its own files there; the body
//                                        is {"Labels"}
//   DELETE /volume-records?name=&node=   forgets a row. The volume's files, if any, stay
//
// `node` is an id. "State" is expected, confirmed or lost. An administrator also gets "Driver" and
// "DriverOpts", if the managers know them. A copy is incoming, standby or spare. With `all=1`, the list also
// has removed data that still has such copies. Its state is "removed".
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/volume_records.hpp"

#include <nlohmann/json.hpp>

#include "core/data/operations.hpp"
#include "core/data/where.hpp"
#include "core/model/stack.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/volume_checks.hpp"
#include "daemon/api/skep/volume_orders.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using NewsKind = model::VolumeNews::Kind;

// A node's own volumes can be managed without a leader. A row that is missing then comes with the
// next task, and one that is stale is found by the next backup. But nothing else brings a label.
asio::awaitable<Status> tell_leader(Context& context, model::VolumeNews news) {
  const model::Labels& labels = news.record.labels;
  Result<std::string> written = fail(ErrorKind::unavailable, "the cluster has no leader");
  if (context.control.leader()) written = co_await context.control.write(news);
  if (written) co_return Status();
  const Error error =
      written.error().within("the managers can't record volume " + news.record.name);
  // During an upgrade the cluster places tasks, so one would start empty on another node than the files.
  const bool is_refused = news.kind == NewsKind::filled && error.kind == ErrorKind::precondition;
  if (is_refused || !model::data_labels_in(labels).empty() ||
      labels.contains(std::string(model::kSharedLabel)) || !news.record.owner.empty())
    co_return fail(error.kind, error.message + "; repeat the command");
  base::log_warning("api", error.message);
  co_return Status();
}

model::VolumeNews news_of(NewsKind kind, const docker_json::VolumeCreate& asked,
                          model::NodeId node) {
  model::VolumeNews news{kind, {.name = asked.name, .node = node, .labels = asked.labels}};
  if (!asked.driver.empty() || !asked.options.empty())
    news.record.driver = {asked.driver, asked.options};
  return news;
}

asio::awaitable<Status> record_removal(Context& context, std::string name, model::NodeId node) {
  const store::View* store = context.control.store();
  if (!store || !data::at(*store, node, name)) co_return Status();
  const model::VolumeNews news{NewsKind::removed, {.name = name, .node = node}};
  co_return co_await tell_leader(context, news);
}

nlohmann::json copies_of_record(const store::View& store, const model::Data& data) {
  constexpr const char* kStates[] = {"incoming", "standby", "spare"};
  nlohmann::json all = nlohmann::json::array();
  for (const model::DataCopy& copy : data.copies) {
    const store::Row<model::Node> node = store.node(copy.node);
    all.push_back({{"Node", copy.node.str()},
                   {"Hostname", node ? node->description.hostname : copy.hostname},
                   {"State", kStates[static_cast<size_t>(copy.state)]}});
  }
  return all;
}

Result<List> select_records(const store::View& store, const Request& request) {
  const std::string_view name = request.query_value("name"), node = request.query_value("node");
  const bool wants_all = request.query_flag("all");
  std::vector<store::Row<model::Data>> rows;
  store.each<model::Data>([&](const store::Row<model::Data>& row) {
    if ((!row->is_removed() || (wants_all && !row->copies.empty())) &&
        (name.empty() || name == row->name) && (node.empty() || node == row->node.str()))
      rows.push_back(row);
  });
  return list_of(std::move(rows), [&](const store::Row<model::Data>& row) {
    const bool is_expected = row->state == model::Data::State::expected;
    const char* state = row->is_removed()            ? "removed"
                        : data::is_lost(store, *row) ? "lost"
                        : is_expected                ? "expected"
                                                     : "confirmed";
    const store::Row<model::Node> own = store.node(row->node);
    nlohmann::json json = {{"Name", row->name},
                           {"Node", row->node.str()},
                           {"Hostname", own ? own->description.hostname : row->hostname},
                           {"State", state},
                           {"Shared", row->shared},
                           {"Unwritten", row->unwritten},
                           {"Services", nlohmann::json::array()}};
    for (const model::ServiceMount& mount : row->mounts) {
      if (!request.principal.scope || mount.stack == row->owner)
        json["Services"].push_back(mount.service);
    }
    json["Stack"] = row->owner;
    json["ID"] = row->id.str();
    json["Copies"] = copies_of_record(store, *row);
    if (row->driver && request.principal.role == Role::admin) {
      json["Driver"] = model::volume_driver_name(row->driver->name);
      json["DriverOpts"] = row->driver->options;
    }
    return json_text(json);
  });
}

// Lets containers mount a main copy that is still marked as held or spare, because its node has missed the end of
// a move. A move that begins meanwhile has a newer epoch, so the node refuses this order then.
asio::awaitable<Status> release_main_copy(Context& context, std::string name, model::NodeId node) {
  const store::View* store = context.control.store();
  const data::DataRow row = store ? data::at(*store, node, name) : nullptr;
  if (!row || row->epoch == 0 || !data::check_free(*store, {.volumes = {name}, .node = node}))
    co_return Status();
  const VolumeOrder order{.volume = name, .order = {.id = row->id, .epoch = row->epoch}};
  NodeCall call;
  SKEP_CO_TRY(co_await open_order(call, context, node, "mark", order));
  SKEP_CO_TRY(volume_outcome(co_await call.finish()));
  co_return Status();
}

Result<model::VolumeNews> queried_news(NewsKind kind, const Request& request) {
  model::VolumeNews news{kind, {.name = std::string(request.query_value("name"))}};
  news.record.node = model::NodeId::parse(request.query_value("node")).value_or(model::NodeId());
  if (!news.record.node) return fail(ErrorKind::invalid, "query node: not the id of a node");
  return news;
}

Answer record_path(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  SKEP_CO_TRY_ASSIGN(model::VolumeNews news, queried_news(NewsKind::made, request));
  SKEP_CO_TRY_ASSIGN(const auto asked, docker_json::parse_volume_create(request.body));
  model::Data& path = news.record;
  path.labels = asked.labels;
  SKEP_CO_TRY(model::validate_data_labels(path.labels));
  SKEP_CO_TRY(model::validate_data_name(path.name));
  if (!model::names_a_bind(path.name))
    co_return fail(ErrorKind::invalid, "query name: not a path; `volume create` records a volume");
  if (co_await sight_on(context, path.node, path.name) == data::Sighting::files)
    SKEP_CO_TRY(co_await context.control.write(news));
  co_return Response::empty(204).about("volume", path.name);
}

Answer forget_record(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  SKEP_CO_TRY_ASSIGN(const model::VolumeNews news, queried_news(NewsKind::removed, request));
  SKEP_CO_TRY(co_await context.control.write(news));
  co_return Response::empty(204).about("volume", news.record.name);
}

}  // namespace

asio::awaitable<Status> record_made_volume(Context& context, const Request& request,
                                           model::NodeId node, const Response&) {
  const auto asked = docker_json::parse_volume_create(request.body);
  if (request.principal.role != Role::admin || !asked || asked->name.empty() || asked->cluster)
    co_return Status();
  // Only this request has labels that are an administrator's own. Those of a copy come from a node.
  model::VolumeNews news = news_of(NewsKind::made, *asked, node);
  news.record.owner = model::stack_name(asked->labels);
  SKEP_CO_TRY(co_await tell_leader(context, news));
  co_return co_await release_main_copy(context, asked->name, node);
}

asio::awaitable<Status> record_filled_volume(Context& context, const Request& request,
                                             model::NodeId node, const Response&) {
  if (!request.query_value("lease").empty()) co_return Status();  // a cluster volume
  docker_json::VolumeCreate like = docker_json::parse_volume_create(request.query_value("like"))
                                       .value_or(docker_json::VolumeCreate());
  like.name = request.parameter("name");
  // The plan of `skep backup restore` says which lost data the files replace, once all are in place.
  const bool is_planned = request.query_value("planned") == "1";
  co_return co_await tell_leader(
      context, news_of(is_planned ? NewsKind::restored : NewsKind::filled, like, node));
}

asio::awaitable<Status> record_removed_volume(Context& context, const Request& request,
                                              model::NodeId node, const Response&) {
  if (model::names_a_bind(request.parameter("name"))) co_return Status();
  co_return co_await record_removal(context, request.parameter("name"), node);
}

asio::awaitable<Status> record_pruned_volumes(Context& context, const Request&, model::NodeId node,
                                              const Response& response) {
  const nlohmann::json answer = parse_json(response.body);
  if (!answer.is_object()) co_return Status();
  const nlohmann::json names = answer.value("VolumesDeleted", nlohmann::json());
  for (const nlohmann::json& name : names) {
    if (name.is_string()) SKEP_CO_TRY(co_await record_removal(context, name, node));
  }
  co_return Status();
}

const Routes kVolumeRecordRoutes = {
    {"GET", "/skep/v1/volume-records", &list_route<select_records>, kStackRead, Fresh::preferred},
    {"POST", "/skep/v1/volume-records", &record_path, Role::admin, Fresh::required},
    {"DELETE", "/skep/v1/volume-records", &forget_record, Role::admin, Fresh::required},
};

}  // namespace skep::api
