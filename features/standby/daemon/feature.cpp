// What standbys add to skepd: the leader's jobs, the requests of wire.hpp, metrics, and these routes below
// /skep/v1.
//
//   GET  /standbys                      [{"ID", "Name", "Volumes", "Services", "Node", "Hostname", "Period",
//                                       "State", "Auto", "Promotion", "Problem", "Failure", "CanPromote", "MoveTo", "IsStuck",
//                                       "HasLeft", "Unchecked", "IDs", "Copy", "Others", "Losers"}]
//   POST /standbys/ID/move?to=          begins a switch, and answers {"To"}; the set's own node calls it off
//   POST /standbys/ID/promote?to=       returns when the copy on that node is the live volume
//   DELETE /standbys/ID/promotion       clears "Promotion"
//
// "Copy" is null or {"Node", "Hostname", "TakenAt", "Age"}. "Others" are the nodes that have or may have a
// copy besides, and "Losers" those whose data has yet to become a spare. "IDs" has one for each volume.
// "Unchecked" are the volumes that may need a conversion. "IsStuck" says that "MoveTo" can't
// take the set now. Nodes are ids, and durations nanoseconds.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/feature.hpp"

#include "core/base/time_text.hpp"
#include "core/rules/project_folders.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/metrics/exposition.hpp"
#include "daemon/features.hpp"
#include "features/standby/daemon/leader.hpp"
#include "features/standby/daemon/wire.hpp"
#include "features/standby/rules/requests.hpp"
#include "features/standby/rules/standing.hpp"

namespace skep::standby {
namespace {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response, api::Role;

constexpr int kPromotionTriesMax = 5;

// The result has no lists of volumes and services. The caller adds those that its user may see.
nlohmann::json describe(const store::View& view, const Set& set, model::WallTime now) {
  const model::Standby& row = set.latest();
  const Standing standing = standing_of(view, set, now);
  nlohmann::json json = {
      {"ID", set.rows.front()->id.str()},
      {"Name", row.set},
      {"Node", row.node.str()},
      {"Hostname", row.hostname},
      {"Period", row.period.count()},
      {"State", kStateNames[static_cast<size_t>(standing.state)]},
      {"Auto", standing.automatic},
      {"Promotion", standing.promotion},
      {"Problem",
       standing.problem ? standing.problem->what + ": " + standing.problem->why : standing.excuse},
      {"MoveTo", row.move_to ? row.move_to.str() : ""},
      {"Failure", failure_text(view, row)},
      {"HasLeft", !view.node(row.node) || view.node(row.node)->has_left()},
      {"CanPromote", promotion(view, set, now).has_value()},
      {"IsStuck", row.move_to && !check_move(view, set, row.move_to)},
      {"Unchecked", nlohmann::json::array()},
      {"Edited", nlohmann::json::array()},
      {"Losers", nlohmann::json::array()},
      {"Copy", nullptr},
      {"Others", nlohmann::json::array()}};
  for (const model::StandbyCopy& copy : set.copies()) {
    if (copy != standing.copy) {
      json[copy.keep_before != 0 ? "Losers" : "Others"].push_back(copy.node.str());
      continue;
    }
    json["Copy"] = {{"Node", copy.node.str()},
                    {"Hostname", copy.hostname},
                    {"TakenAt", model::time_text(copy.taken_at)},
                    {"Age", standing.age.count()}};
  }
  return json;
}

// Whether the service has project folders, and has changed since the set's copy was taken.
bool may_lack_edits(const store::View& view, const Set& set, const std::string& name) {
  const store::Row<model::Service> service = view.service_by_name(name);
  const std::optional<model::StandbyCopy> copy = set.standby();
  return service && copy && service->meta.updated_at > copy->taken_at &&
         std::ranges::any_of(view.spec_of(*service)->task.container.mounts, [](const auto& mount) {
           return !mount.source.empty() && !model::files_image_of(mount).empty();
         });
}

Answer list_sets(Context& context, const Request&, Exchange&) {
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* visible, read.store());
  std::string text;
  const auto list = [&, is_scoped = context.scope != nullptr, now = context.options.now()] {
    nlohmann::json all = nlohmann::json::array();
    for (const Set& set : sets_in(read.whole_store())) {
      const auto sees_row = [&](const auto& row) { return !row->retired && visible->get(row->id); };
      const auto hides = [&](const std::string& name) {
        return read.whole_store().service_by_name(name) && !visible->service_by_name(name);
      };
      // The set is named after its first service.
      if (std::ranges::none_of(set.rows, sees_row) || hides(set.latest().services.front()))
        continue;
      nlohmann::json& json = all.emplace_back(describe(read.whole_store(), set, now));
      for (const std::string& name : set.latest().services) {
        if (hides(name)) continue;
        json["Services"].push_back(name);
        if (may_lack_edits(read.whole_store(), set, name)) json["Edited"].push_back(name);
      }
      for (const auto& row : set.rows) {
        if (!sees_row(row)) continue;
        json["Volumes"].push_back(row->name);
        json["IDs"].push_back(row->id.str());
        if (!row->driver) json["Unchecked"].push_back(row->name);
      }
      if (is_scoped) json["Problem"] = json["Failure"] = "";  // they may name other stacks' objects
    }
    text = api::json_text(all);
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(list));
  co_return Response::json(std::move(text));
}

Result<Set> named_set(const store::View& view, const Request& request) {
  const auto id = model::StandbyId::parse(request.parameter("id"));
  const store::Row<model::Standby> row = id ? view.get(*id) : nullptr;
  if (row && !row->retired) return set_of(view, row);
  return fail(ErrorKind::not_found, "no such standby; see `skep standby ls`");
}

Answer move(Context& context, const Request& request, Exchange&) {
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
  model::StandbyChange wish;
  const auto plan = [&]() -> Status {
    SKEP_TRY_ASSIGN(const Set set, named_set(*view, request));
    const std::string_view to = request.query_value("to");
    SKEP_TRY_ASSIGN(const model::NodeId node,
                    to.empty()
                        ? choose_refuge(*view, set)
                        : api::find_node(*view, to).map([](const auto& one) { return one->id; }));
    wish = wish_for(set, node);
    return {};
  };
  SKEP_CO_TRY(co_await read.run(plan));
  const model::FeatureRequest write = request_for(wish);
  SKEP_CO_TRY(co_await context.control.write(write));
  const nlohmann::json json = {{"To", wish.node.str()}};
  co_return Response::json(api::json_text(json)).about("to", wish.node.str());
}

Answer promote(Context& context, const Request& request, Exchange&) {
  for (int tries = 1;; ++tries) {
    SKEP_CO_TRY(co_await context.control.fresh());
    SKEP_CO_TRY_ASSIGN(const store::View* view, api::need_store(context));
    SKEP_CO_TRY_ASSIGN(const Set set, named_set(*view, request));
    const std::string_view to = request.query_value("to");
    if (set.latest().node.str() == to)
      co_return Response::empty(204);  // as when a request is repeated
    SKEP_CO_TRY_ASSIGN(const Job job, promotion(*view, set, context.options.now()));
    if (job.begin.node.str() != to)
      co_return fail(ErrorKind::conflict,
                     "the newest copy is now on " + set.standby()->hostname + "; try again");
    const Status done = co_await run_job(context, job);
    if (done) co_return Response::empty(204).about("standby", set.latest().set);
    if (done.error().kind == ErrorKind::precondition)
      co_return fail(ErrorKind::conflict, "nothing was promoted: " + done.error().message);
    if (done.error().kind != ErrorKind::conflict || tries == kPromotionTriesMax)
      co_return fail(done.error());
  }
}

Answer dismiss(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* view, api::need_store(context));
  SKEP_CO_TRY_ASSIGN(const Set set, named_set(*view, request));
  model::StandbyChange change = wish_for(set, {});
  change.kind = model::StandbyChange::Kind::dismiss;
  const model::FeatureRequest write = request_for(change);
  SKEP_CO_TRY(co_await context.control.write(write));
  co_return Response::empty(204).about("standby", set.latest().set);
}

void add_standby_metrics(api::Exposition& out, const store::View& view) {
  for (const Set& set : sets_in(view)) {
    if (set.latest().retired) continue;
    const Standing standing = standing_of(view, set, base::wall_now());
    const api::MetricLabels labels =
        api::MetricLabels().with("replica", set.latest().set).with("node", set.latest().hostname);
    // Labels: replica, node
    out.add(labels, {{"skep_standby_problem", standing.problem.has_value(),
                      "1 if `skep standby ls` shows a problem for the replica."},
                     {"skep_standby_period_seconds", set.latest().period.count() / 1e9,
                      "How far its standby copy may be behind."}});
    if (!standing.copy) continue;
    // Labels: replica, node, standby_node
    out.add(labels.with("standby_node", standing.copy->hostname),
            {{"skep_standby_age_seconds", standing.age.count() / 1e9,
              "How far its standby copy is behind."}});
  }
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/standbys", &list_sets, api::kStackRead, Fresh::preferred},
    {"POST", "/skep/v1/standbys/{id}/move", &move, Role::admin, Fresh::required},
    {"POST", "/skep/v1/standbys/{id}/promote", &promote, Role::admin},
    {"DELETE", "/skep/v1/standbys/{id}/promotion", &dismiss, Role::admin, Fresh::required},
    {"POST", "/skep/v1/standby-node/{action}", &serve_node, Role::admin},
};

}  // namespace

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kRoutes,
    .add_metrics = &add_standby_metrics,
    .start_with_api = &start_leader_work,
};

}  // namespace skep::standby
