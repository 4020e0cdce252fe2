// The endpoints with which `skep backup restore` adds a snapshot's objects to the running cluster.
//
//   POST /skep/v1/snapshot/merge   takes the line below, then a plain snapshot
//        {"Stack", "Volume", "Substitutes": {OLD: NEW}, "AllowEmpty", "Volumes": [..], "Filled"}
//
// "Volumes" is from the backup's backup.json. The answer is the plan (core/planner/restore_plan.hpp):
//        {"Targets": [{"Index", "Node", "Driver"}], "Images": [{"Name", "Digest", "Missing"}],
//         "Services", "Notes", "LeftOut"}
// Without "Filled", nothing is changed. The client fills the volumes, posts the images' blobs, and
// repeats the request with the "Targets" as "Filled". That creates the objects.
//
//   POST /skep/v1/backups/restores   marks the restore {"Options", "Volumes": [NAME]} as unfinished
//   GET  /skep/v1/backups/restores   lists those, each with the "ID" of its lasting volume lease
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/planner/restore_plan.hpp"
#include "core/rules/image_reference.hpp"
#include "core/store/state_codec.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/storage/archive.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr uint64_t kMergeBytesMax = uint64_t{4} << 30;  // as for /snapshot/restore
constexpr uint64_t kRestoreMarkBytesMax = 512 << 10;    // it becomes one row

Result<planner::RestoreWish> parse_restore_wish(const nlohmann::json& head) try {
  planner::RestoreWish wish{head.value("Stack", ""), head.value("Volume", ""),
                            head.value("Substitutes", model::Labels()),
                            head.value("AllowEmpty", false)};
  for (const nlohmann::json& one : head.at("Volumes")) {
    wish.volumes.push_back({one.value("Name", ""),
                            model::NodeId::parse(one.value("Node", "")).value_or(model::NodeId()),
                            one.value("Hostname", ""),
                            one.value("Services", std::vector<std::string>())});
    wish.volumes.back().is_leftover =
        one.value("Kind", "") == "local" && one.contains("Replicas") && one.at("Replicas").empty();
  }
  return wish;
} catch (const nlohmann::json::exception& wrong) {
  return fail(ErrorKind::invalid, std::string("can't read the request: ") + wrong.what());
}

std::vector<manager::Write> restore_writes(const planner::RestorePlan& plan,
                                           const model::Cluster& cluster) {
  std::vector<manager::Write> writes;
  if (plan.settings)
    writes.emplace_back(manager::UpdateCluster{cluster.id, cluster.meta.version, *plan.settings});
  for (const auto& [id, node] : plan.nodes)
    writes.emplace_back(manager::UpdateNode{id, node.meta.version, node.spec});
  for (const auto& one : plan.users) writes.emplace_back(manager::AddUser{one});
  for (const auto& one : plan.features) writes.emplace_back(one);
  for (const auto& one : plan.networks) writes.emplace_back(manager::CreateNetwork{one});
  for (const auto& one : plan.configs) writes.emplace_back(manager::CreateFile<model::Config>{one});
  for (const auto& one : plan.secrets) writes.emplace_back(manager::CreateFile<model::Secret>{one});
  for (const auto& one : plan.claims) writes.emplace_back(manager::ClaimVolume{one});
  for (const auto& one : plan.stacks) writes.emplace_back(one);
  for (const auto& one : plan.evictions) writes.emplace_back(manager::LeaseVolumes{one});
  return writes;
}

nlohmann::json restore_plan_json(const planner::RestorePlan& plan) {
  nlohmann::json json = {{"Notes", plan.notes}, {"LeftOut", plan.left_out}};
  json["Targets"] = json["Images"] = json["Services"] = nlohmann::json::array();
  for (const auto& [index, target] : plan.volumes) {
    nlohmann::json& row = json["Targets"].emplace_back();
    row = {{"Index", index}, {"Node", target.node ? target.node.str() : ""}};
    if (target.driver)
      row["Driver"] = {{"Driver", target.driver->name}, {"DriverOpts", target.driver->options}};
  }
  for (const model::StoredImage& one : plan.images)
    json["Images"].push_back(
        {{"Name", model::familiar_image_name(one.name)}, {"Digest", one.digest}});
  for (const model::StackChange& stack : plan.stacks) {
    for (const model::ServiceSpec& spec : stack.services) json["Services"].push_back(spec.name);
  }
  return json;
}

// What is left to do for a request, once it is planned.
struct Merge {
  nlohmann::json answer;
  std::vector<model::StoredImage> images{};
  std::vector<manager::Write> writes{};
};

Result<Merge> plan_merge(std::string_view body, const store::View& view, model::WallTime now) {
  const std::string_view line = body.substr(0, body.find('\n'));
  const nlohmann::json head = parse_json(line);
  SKEP_TRY_ASSIGN(const planner::RestoreWish wish, parse_restore_wish(head));
  body.remove_prefix(std::min(line.size() + 1, body.size()));
  SKEP_TRY_ASSIGN(const storage::Archive archive, storage::read_archive(body, std::nullopt));
  SKEP_TRY_ASSIGN(store::State state, store::decode_state(archive.state));
  store::Store saved;
  saved.load(archive.manifest.index.value, std::move(state));
  if (!saved.cluster()) return fail(ErrorKind::invalid, "the snapshot holds no cluster");
  if (saved.cluster()->feature_level > view.cluster()->feature_level)
    return fail(ErrorKind::conflict, "the backup is from a newer skep; upgrade the managers first");
  SKEP_TRY_ASSIGN(const planner::RestorePlan plan, planner::plan_restore(saved, view, wish, now));
  base::RandomIds ids;
  if (const Status fits = planner::try_restore(view, plan, ids); !fits)
    return fail(ErrorKind::conflict,
                "the backup doesn't fit this cluster: " + fits.error().message);
  const nlohmann::json answer = restore_plan_json(plan);
  if (!head.contains("Filled")) return Merge{.answer = answer};
  if (head.at("Filled") != answer.at("Targets"))
    return fail(ErrorKind::conflict, "the nodes have changed meanwhile; repeat the command");
  return Merge{answer, plan.images, restore_writes(plan, *view.cluster())};
}

Answer merge_snapshot(Context& context, const Request& request, Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const model::WallTime now = context.options.now();
  Merge merge;
  const auto plan = [&]() -> Status {
    SKEP_TRY_ASSIGN(merge, plan_merge(request.body, *store, now));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(plan));
  for (size_t at = 0; at < merge.images.size(); ++at) {
    const Result<model::StoredImage> pushed =
        co_await while_connected(exchange, context.control.push_image(merge.images[at]));
    if (pushed) continue;
    // A partial backup may lack an image, which must not hold up the other services.
    if (pushed.error().kind != ErrorKind::not_found) co_return fail(pushed.error());
    merge.answer["Images"][at]["Missing"] = true;
    merge.answer["LeftOut"].push_back("image " + merge.images[at].name +
                                      ": the backup lacks its data; push it again");
  }
  for (const manager::Write& write : merge.writes) {
    SKEP_CO_TRY_ASSIGN(const std::string made, co_await context.control.write(write));
    if (!std::holds_alternative<manager::LeaseVolumes>(write)) continue;
    const manager::EndVolumeLease end{
        model::VolumeLeaseId::parse(made).value_or(model::VolumeLeaseId())};
    SKEP_CO_TRY(co_await context.control.write(end));
  }
  co_return Response::json(json_text(merge.answer));
}

Result<model::VolumeLease> parse_restore_mark(const nlohmann::json& body) try {
  return model::VolumeLease{.volumes = body.at("Volumes").get<std::vector<std::string>>(),
                            .purpose = body.at("Options").get<std::string>(),
                            .lasting = true};
} catch (const nlohmann::json::exception& wrong) {
  return fail(ErrorKind::invalid, std::string("can't read the request: ") + wrong.what());
}

Answer mark_restore(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  manager::LeaseVolumes write;
  SKEP_CO_TRY_ASSIGN(write.lease, parse_restore_mark(parse_json(request.body)));
  SKEP_CO_TRY(co_await context.control.write(write));
  co_return Response::empty(204);
}

Result<List> select_restores(const store::View& store, const Request&) {
  std::vector<model::VolumeLease> marks;
  store.each<model::VolumeLease>([&](const store::Row<model::VolumeLease>& lease) {
    if (lease->lasting) marks.push_back(*lease);
  });
  return list_of(std::move(marks), [](const model::VolumeLease& mark) {
    return json_text(nlohmann::json{
        {"ID", mark.id.str()}, {"Options", mark.purpose}, {"Volumes", mark.volumes}});
  });
}

}  // namespace

const Routes kRestoreRoutes = {
    {"POST", "/skep/v1/snapshot/merge", &merge_snapshot, Role::admin, Fresh::required,
     kMergeBytesMax},
    {"POST", "/skep/v1/backups/restores", &mark_restore, Role::admin, Fresh::no,
     kRestoreMarkBytesMax},
    {"GET", "/skep/v1/backups/restores", &list_route<select_restores>, Role::admin,
     Fresh::required},
};

}  // namespace skep::api
