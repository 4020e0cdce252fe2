// DELETE /skep/v1/stacks/NAME/volumes removes the volumes that a removed stack owns, on all nodes.
//
// The answer is [{"Name", "Hostname", "Kept", "Leftovers"}..]. "Kept" says why a volume is still there,
// and is empty if it was removed. "Leftovers" are the machines that may have older files of it. Only the managers' record says what the stack owns, so an external volume, a bind
// and another stack's volume of a similar name are never touched.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/requests/stack_requests.hpp"
#include "core/rules/scopes.hpp"
#include "core/store/volume_records.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using Record = store::Row<model::VolumeRecord>;

constexpr size_t kVolumeAnswerBytesMax = 64 * 1024;

// Fails if a service mounts the volume, as one of another stack may, or a deploy that has just come.
Status check_unmounted(const store::View& whole, const model::VolumeRecord& record) {
  for (const model::ServiceMount& mount : record.mounts) {
    const store::Row<model::Service> service = whole.service_by_name(mount.service);
    if (service && store::mount_in(*whole.spec_of(*service), mount))
      return fail(ErrorKind::conflict, "another service mounts it");
  }
  if (record.shared) return fail(ErrorKind::conflict, "its data is on shared storage");
  if (record.state == model::VolumeRecord::State::expected)
    return fail(ErrorKind::conflict, "no task of the stack has been seen to start with it");
  return {};
}

// A stack may declare a volume that was there before it. Its labels on the node say which stack it was created for.
asio::awaitable<Status> check_made_for_stack(Context& context, const Request& request,
                                             const model::VolumeRecord& record) {
  if (std::ranges::count(record.mounts, "", &model::ServiceMount::source) > 0)
    co_return Status();  // anonymous
  const Result<std::string> volume =
      co_await fetch_from_node(context, request, record.node, "GET", "/volumes/" + record.name,
                               kVolumeAnswerBytesMax, NodeInErrors::omitted);
  if (!volume)
    co_return volume.error().kind == ErrorKind::not_found ? Status() : fail(volume.error());
  nlohmann::json json = parse_json(*volume);
  if (json.is_object() && json["Labels"].is_object() &&
      json["Labels"][model::kStackLabel] == record.owner)
    co_return Status();
  co_return fail(ErrorKind::conflict,
                 "it wasn't made for this stack; an administrator can use `skep volume rm`");
}

// The host names of the machines that may keep files of the volume after its removal: a node that has
// left the cluster, and one that has a spare copy from a move or a promotion.
std::set<std::string> leftovers_of(const store::View& view, const model::VolumeRecord& record) {
  std::set<std::string> hostnames;
  const store::Row<model::Node> node = view.node(record.node);
  if (!node || node->has_left()) hostnames.insert(record.hostname);
  for (const auto& claim : view.tagged<model::VolumeClaim>(store::claim_tag(record.name))) {
    if (claim->node == record.node && claim->volume == record.name &&
        !claim->former_hostname.empty())
      hostnames.insert(claim->former_hostname);
  }
  return hostnames;
}

asio::awaitable<Status> remove_from_node(Context& context, const Request& request, Record record) {
  SKEP_CO_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  SKEP_CO_TRY(check_unmounted(*whole, *record));
  if (!store::is_lost(*whole, *record)) {
    SKEP_CO_TRY(co_await check_made_for_stack(context, request, *record));
    const Result<std::string> removed = co_await fetch_from_node(
        context, request, record->node, "DELETE", "/volumes/" + record->name, kVolumeAnswerBytesMax,
        NodeInErrors::omitted);
    if (!removed && removed.error().kind == ErrorKind::conflict)  // its message names the container
      co_return fail(ErrorKind::conflict, "a container uses it");
    if (!removed && removed.error().kind != ErrorKind::not_found) co_return fail(removed.error());
  }
  const model::VolumeNews news{model::VolumeNews::Kind::removed,
                               {.name = record->name, .node = record->node}};
  const Result<std::string> noted = co_await context.control.write(news);
  if (!noted) co_return fail(noted.error().kind, "the managers still list it; repeat the command");
  co_return Status();
}

Answer remove_stack_volumes(Context& context, const Request& request, Exchange&) {
  const std::string& stack = request.parameter("name");
  SKEP_CO_TRY(model::may_use_stack(request.principal, stack));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::vector<std::pair<Record, std::set<std::string>>> records;
  const auto find = [&]() -> Status {
    if (stack.empty() || !requests::read_stack(*store, stack).services.empty())
      return fail(ErrorKind::conflict, "stack " + stack + " has services; remove those first");
    store->each<model::VolumeRecord>([&](const Record& record) {
      if (record->owner == stack) records.emplace_back(record, leftovers_of(*store, *record));
    });
    return {};
  };
  SKEP_CO_TRY(co_await read.run(find));
  nlohmann::json list = nlohmann::json::array();
  for (const auto& [record, leftovers] : records) {
    const Status removed = co_await remove_from_node(context, request, record);
    nlohmann::json& row = list.emplace_back();
    row["Name"] = record->name;
    row["Hostname"] = record->hostname;
    row["Kept"] = removed ? "" : removed.error().message;
    row["Leftovers"] = leftovers;
  }
  co_return Response::json(json_text(list));
}

}  // namespace

const Routes kStackVolumeRoutes = {
    {"DELETE", "/skep/v1/stacks/{name}/volumes", &remove_stack_volumes, kStackDeploy,
     Fresh::required},
};

}  // namespace skep::api
