// DELETE /skep/v1/stacks/NAME/volumes removes the volumes that a removed stack owns, on all nodes.
//
// The answer is [{"Name", "Hostname", "Kept", "Shared", "Leftovers"}..]. "Kept" says why a volume is still there,
// and is empty if it was removed. "Leftovers" are the machines that still have a copy of a removed one.
// Only the managers' record says what the stack owns, so an external volume, a bind and another stack's
// volume of a similar name are never touched. The request goes on if its client leaves.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/data/adopt.hpp"
#include "core/data/owners.hpp"
#include "core/data/where.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/skep/volume_heirs.hpp"
#include "daemon/api/skep/volume_operations.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using Record = store::Row<model::Data>;

constexpr size_t kVolumeAnswerBytesMax = 64 * 1024;

// Fails if a service mounts the volume, as one of another stack may, or a deploy that has just come. The
// leader checks that again, but its error doesn't reach a scoped user whole.
Status check_removable(const store::View& whole, const store::View& visible,
                       const model::Data& record) {
  if (const auto users = data::services_using(whole, record); !users.empty()) {
    return fail(ErrorKind::conflict, visible.service(users.front()->id)
                                         ? "service " + users.front()->name + " mounts it"
                                         : "another service mounts it");
  }
  if (record.shared)
    return fail(ErrorKind::conflict, "its data is on shared storage; delete it there");
  if (record.state == model::Data::State::expected)
    return fail(ErrorKind::conflict, "no task of the stack has been seen to start with it");
  return {};
}

// A stack may declare a volume that was there before it. Its labels on the node say which stack it was created for.
asio::awaitable<Status> check_made_for_stack(Context& context, const Request& request,
                                             const model::Data& record) {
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

// The host names of the machines that keep files of `record`, which was removed: a node that has left the
// cluster, and one that couldn't be asked to delete its spare copy. A standby's feature removes its own.
std::set<std::string> leftovers_of(const store::View& whole, const model::Data& record) {
  std::set<std::string> hostnames;
  if (!record.is_removed() && !data::is_in_cluster(whole.node(record.node)))
    hostnames.insert(record.hostname);
  for (const model::DataCopy& copy : record.copies) {
    if (!data::holder_of(whole, copy)) hostnames.insert(copy.hostname);
  }
  if (const Record now = whole.get(record.id)) {
    for (const model::DataCopy& copy : now->copies) {
      if (copy.state != model::DataCopy::State::standby) hostnames.insert(copy.hostname);
    }
  }
  return hostnames;
}

const model::DataCopy* spare_of(const model::Data& record) {
  const auto found =
      std::ranges::find(record.copies, model::DataCopy::State::spare, &model::DataCopy::state);
  return found == record.copies.end() ? nullptr : &*found;
}

// Returns the leftovers.
asio::awaitable<Result<std::set<std::string>>> remove_data(Context& context, const Request& request,
                                                           Record record) {
  if (data::may_be_on_heir(*record)) SKEP_CO_TRY(co_await ask_heir(context, record));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* visible, read.store());
  if (const Record now = read.whole_store().get(record->id); now && now->node == record->heir)
    record = now;
  const bool is_lost = data::is_lost(read.whole_store(), *record);
  const auto check = [&] { return check_removable(read.whole_store(), *visible, *record); };
  if (!record->is_removed()) SKEP_CO_TRY(co_await read.run(check));
  if (!is_lost && !record->is_removed())
    SKEP_CO_TRY(co_await check_made_for_stack(context, request, *record));
  const model::Operation wish{.volumes = {record->name},
                              .node = record->node,
                              .kind = model::Operation::Kind::remove,
                              .data = {record->id}};
  const Result<model::OperationId> id = co_await begin_operation(context, wish);
  if (!id) co_return fail(context.scope ? requests::without_names(id.error()) : id.error());
  SKEP_CO_TRY_ASSIGN(const model::Operation ended, co_await await_operation(context, *id));
  if (!ended.failure.empty()) co_return fail(ErrorKind::conflict, ended.failure);
  if (record->is_removed() && !ended.warning.empty())
    co_return fail(ErrorKind::conflict, "it couldn't be deleted there");
  SKEP_CO_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  co_return leftovers_of(*whole, *record);
}

Answer remove_stack_volumes(Context& context, const Request& request, Exchange&) {
  const std::string& stack = request.parameter("name");
  SKEP_CO_TRY(model::may_use_stack(request.principal, stack));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::vector<Record> records;
  const auto find = [&]() -> Status {
    if (stack.empty() || !requests::read_stack(*store, stack).services.empty())
      return fail(ErrorKind::conflict, "stack " + stack + " has services; remove those first");
    read.whole_store().each<model::Data>([&](const Record& record) {
      if (record->owner == stack && (!record->is_removed() || spare_of(*record) != nullptr))
        records.push_back(record);
    });
    return {};
  };
  SKEP_CO_TRY(co_await read.run(find));
  nlohmann::json list = nlohmann::json::array();
  for (const Record& record : records) {
    const Result<std::set<std::string>> removed = co_await remove_data(context, request, record);
    nlohmann::json& row = list.emplace_back();
    row["Name"] = record->name;
    row["Hostname"] = record->is_removed() ? spare_of(*record)->hostname : record->hostname;
    row["Kept"] = removed ? "" : removed.error().message;
    row["Shared"] = record->shared;
    row["Leftovers"] = removed.value_or(std::set<std::string>());
  }
  co_return Response::json(json_text(list));
}

}  // namespace

const Routes kStackVolumeRoutes = {
    {"DELETE", "/skep/v1/stacks/{name}/volumes", &remove_stack_volumes, kStackDeploy,
     Fresh::required},
};

}  // namespace skep::api
