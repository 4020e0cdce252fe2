// Forwards API requests from a manager to another node. The container's name or id prefix in the
// path is first replaced with its full id, so that the node can't resolve it differently.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/remote/forwarding.hpp"

#include <functional>
#include <nlohmann/json.hpp>
#include <tuple>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/model/stack.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/api/docker_json/same_word.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/views/hidden_values.hpp"
#include "daemon/api/views/task_views.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr size_t kIdPrefixMin = 6;
// The most JSON values that a manager parses in an untrusted node's `inspect` response. An honest
// response fits, because the message that assigns a task to a node may have only half as many
// values.
constexpr JsonBounds kInspectBounds{.values = 400'000};

bool may_be_container_id(std::string_view reference) {
  return reference.size() >= kIdPrefixMin &&
         reference.find_first_not_of("0123456789abcdef") == reference.npos;
}

enum class AnswerAbout : uint8_t { container, exec };

tl::unexpected<Error> faulty_answer(model::NodeId node) {
  return fail(
      ErrorKind::unavailable,
      "node " + node.str() +
          " is faulty: its answer isn't about this container; see its log, or remove the node");
}

// Non-ASCII JSON keys from a node aren't trusted. Go clients match keys with Unicode case folding,
// so such a key could pose as a field that the manager checks, such as "Id".
bool is_ascii_key(std::string_view key) {
  return std::ranges::all_of(key, [](unsigned char byte) { return byte < 0x80; });
}

// Verifies Id, Name and Image in a node's response about `task`. Clients copy these fields into
// their next request, so a lying worker could make them act on something else. The manager can't
// verify the value of Image, so it only checks that it is an image id. Unlike a name, an id can't
// make a client pull anything.
Status check_answered_names(const model::Task& task, AnswerAbout about, std::string_view body) {
  const nlohmann::json answer = parse_json(body, kInspectBounds);
  bool honest = answer.is_object();
  for (auto field = answer.begin(); honest && field != answer.end(); ++field) {
    const std::string text = field->is_string() ? field->get<std::string>() : "";
    if (docker_json::same_word(field.key(), "Id")) {
      honest = about == AnswerAbout::exec ? agent::node_of_exec(text) == task.node
                                          : text == agent::container_id_of(task.id);
    } else if (docker_json::same_word(field.key(), "Name")) {
      honest = text == "/" + model::task_name(task);
    } else if (docker_json::same_word(field.key(), "Image")) {
      honest = field->is_string() && (text.empty() || model::is_image_id(text));
    } else {
      honest = is_ascii_key(field.key());
    }
  }
  if (honest) return {};
  return faulty_answer(task.node);
}

// Rewrites a node's response to GET /exec/ID/json. A worker may lie, so ID and ContainerID are
// replaced by values that this manager has verified. If the container belongs to no task of that
// node, ContainerID is left empty. That isn't treated as an error, because the task may just have
// been removed, and the client still needs the exit code.
Result<std::string> with_confirmed_ids(const store::View& store, const std::string& exec,
                                       std::string_view body) {
  const model::NodeId node = agent::node_of_exec(exec);
  nlohmann::json answer = parse_json(body, kInspectBounds);
  if (!answer.is_object()) return faulty_answer(node);
  const std::string claimed =
      answer["ContainerID"].is_string() ? answer["ContainerID"].get<std::string>() : "";
  std::erase_if(answer.get_ref<nlohmann::json::object_t&>(), [](const auto& field) {
    return !is_ascii_key(field.first) || docker_json::same_word(field.first, "ID") ||
           docker_json::same_word(field.first, "ContainerID");
  });
  model::TaskId owner;
  store.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    if (task->status.container && task->status.container->container_id == claimed) owner = task->id;
  });
  answer["ID"] = exec;
  answer["ContainerID"] = owner ? agent::container_id_of(owner) : "";
  return answer.dump();
}

// Of a slot's tasks that have had a container, the one that runs or starts, or else the newest.
store::Row<model::Task> best_in_slot(const store::View& store, model::ServiceId service,
                                     model::Slot slot) {
  store::Row<model::Task> best;
  const auto rank = [](const model::Task& task) {
    const bool runs = task.status.state == model::TaskState::running;
    const bool starts = task.status.state == model::TaskState::starting && task.wanted();
    return std::tuple(runs && task.wanted(), runs || starts, task.ended(), task.meta.created_at);
  };
  store.each_task_of_slot(service, slot, [&](const store::Row<model::Task>& task) {
    if (task->status.container && (!best || rank(*task) > rank(*best))) best = task;
  });
  return best;
}

// Finds the task of a service with one replica, by the service's name or else its `container_name`, which
// any stack may choose. Null if no service has that name. May scan all services.
Result<store::Row<model::Task>> task_of_service(const store::View& store, const std::string& name) {
  std::vector<store::Row<model::Service>> found;
  if (const auto named = store.service_by_name(name); named && named->name == name) {
    found.push_back(named);
  } else {
    store.each_service([&](const store::Row<model::Service>& one) {
      const model::Labels& labels = store.spec_of(*one)->task.container.labels;
      if (model::label_value(labels, model::kContainerNameLabel) == name) found.push_back(one);
    });
  }
  if (found.empty() || name.empty()) return nullptr;
  if (found.size() > 1)
    return fail(ErrorKind::invalid, name + " is a name of both " + found[0]->name + " and " +
                                        found[1]->name + "; name a replica, as in " +
                                        found[0]->name + ".1");
  store::Row<model::Task> only;
  for (std::optional<model::Slot> slot; (slot = store.next_slot(found[0]->id, slot));) {
    const store::Row<model::Task> task = best_in_slot(store, found[0]->id, *slot);
    if (!task || task->desired == model::TaskState::remove) continue;
    if (only && only->wanted() && task->wanted())
      return fail(ErrorKind::invalid, "service " + found[0]->name +
                                          " has several tasks; name one, as in " + found[0]->name +
                                          "." + only->slot.str());
    if (!only || !only->wanted()) only = task;
  }
  if (only) return only;
  return fail(ErrorKind::not_found,
              "No such container: " + name +
                  "; that service has none now, see `skep service ps` and `skep service logs`");
}

// Finds the task for "web.2", or for a global service "agent.NODE" with a node's id or name.
Result<store::Row<model::Task>> task_in_slot(const store::View& store, std::string_view reference) {
  const auto [service, word] = split_slot_name(store, reference);
  if (!service) return nullptr;
  model::Slot slot;
  if (const auto number = model::parse_number<decltype(slot.number)>(word)) {
    slot.number = *number;
  } else {
    const Result<store::Row<model::Node>> node = find_node(store, word);
    if (!node && node.error().kind == ErrorKind::not_found) return nullptr;
    if (!node) return fail(node.error());
    slot = model::Slot((*node)->id);
  }
  return best_in_slot(store, service->id, slot);
}

// Replaces NAME with `id` in `path`, which is "/containers/NAME" or "/containers/NAME/...".
std::string with_container_id(std::string_view path, const std::string& id) {
  size_t end = 0;
  for (int segment = 0; segment < 2; ++segment) {
    end = std::min(path.find('/', path.find_first_not_of('/', end)), path.size());
  }
  return "/containers/" + id + std::string(path.substr(end));
}

// Inspects a task's container, and adds the task's own fields: `docker inspect TASK` tries the
// container endpoint first, but scripts expect a task. The task's ID is left out, because Go
// clients ignore case and would take it for the container's Id.
Answer inspect_with_task(Context& context, const Request& request, store::Row<model::Task> task,
                         std::string path) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const store::Row<model::Task> present = store->task(task->id);
  if (!present) co_return fail(ErrorKind::not_found, "No such container: " + task->id.str());
  nlohmann::ordered_json fields = parse_json<nlohmann::ordered_json>(
      docker_json::task_to_json(TaskViews(*store, request).of(*present)));
  fields.erase("ID");
  fields["Status"].emplace("Err", "");  // a client's --format template fails on a missing field
  const Result<std::string> body =
      co_await fetch_from_node(context, request, task->node, "GET", path, kInspectBytesMax);
  // Report any failure as 404, because only a 404 makes `docker inspect` try the task endpoint
  // next. That way a task can be inspected even while its node is down.
  if (!body) co_return fail(ErrorKind::not_found, body.error().message);
  SKEP_CO_TRY(check_answered_names(*task, AnswerAbout::container, *body));
  SKEP_CO_TRY_ASSIGN(store, need_store(context));
  const std::string shown = HiddenValues(store, request).in_container_json(*body);
  co_return Response::json(shown.substr(0, shown.rfind('}')) + "," + fields.dump().substr(1));
}

enum class ByService : uint8_t { no, yes };

// Whether a service's name stands for its task in this request. `docker inspect web` tries the
// containers first, and must go on to find the service. Nor should `docker rm web` mean a task.
ByService by_service(const store::View& store, const Route& route, const Request& request) {
  const store::Row<model::Service> service = store.service_by_name(request.parameter("id"));
  if (!service || request.query_flag("service") ||
      model::label_value(store.spec_of(*service)->task.container.labels,
                         model::kContainerNameLabel) == service->name)
    return ByService::yes;
  return route.pattern.ends_with("/json") || request.method == "DELETE" ? ByService::no
                                                                        : ByService::yes;
}

asio::awaitable<Result<store::Row<model::Task>>> locate_container(Context& context,
                                                                  const std::string& reference,
                                                                  ByService names) {
  // Try to catch up with the leader. If that fails, search this manager's possibly stale store.
  if (context.control.leader()) std::ignore = co_await context.control.fresh();
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  store::Row<model::Task> task;
  const auto search = [&]() -> Status {
    SKEP_TRY_ASSIGN(task, find_container_task(*store, reference));
    if (task || names == ByService::no) return {};
    SKEP_TRY_ASSIGN(task,
                    task_of_service(*store, reference.substr(reference.starts_with('/') ? 1 : 0)));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(search));
  co_return task;
}

// Fails if a standalone container's name also refers to a task. Otherwise a user with the `deploy`
// role could name a container "web.1", and another user's `docker exec web.1` would run in that
// container instead of in replica 1 of the service web.
asio::awaitable<Status> check_no_task_has_name(Context& context, const store::View& rows,
                                               const agent::Container& standalone,
                                               ByService names) {
  store::Row<model::Task> task;
  if (names == ByService::yes || may_be_container_id(standalone.name)) {  // these searches are long
    const auto found = co_await locate_container(context, standalone.name, names);
    if (!found && found.error().kind != ErrorKind::not_found) co_return fail(found.error());
    task = found.value_or(nullptr);
  } else {
    SKEP_CO_TRY_ASSIGN(task, find_container_task(rows, standalone.name));
  }
  if (!task) co_return Status();
  co_return fail(ErrorKind::invalid,
                 standalone.name + " is ambiguous: use " + standalone.id.substr(0, 12) +
                     " for the standalone container, or rename it to reach the task");
}

// Where a request goes, and how the answer is checked.
struct NodeRoute {
  model::NodeId node;
  std::string path;
  BodyCheck check{};
};

NodeRoute route_to_task(const Route& route, const Request& request, const model::Task& task) {
  NodeRoute to{task.node, with_container_id(request.path, agent::container_id_of(task.id))};
  if (route.pattern.ends_with("/json"))
    to.check = std::bind_front(&check_answered_names, task, AnswerAbout::container);
  if (route.pattern.ends_with("/exec"))
    to.check = std::bind_front(&check_answered_names, task, AnswerAbout::exec);
  return to;
}

// Relays the request. A reader gets the commands of containers without their stacks' passwords.
Answer relay(const Route& route, Context& context, const Request& request, NodeRoute to,
             Exchange& exchange) {
  const bool has_commands =
      request.principal.role == Role::read &&
      model::is_among(route.pattern, "/containers/json /containers/{id}/json /containers/{id}/top");
  if (has_commands && !to.check)
    to.check = [](std::string_view) { return Status(); };  // buffers it
  SKEP_CO_TRY_ASSIGN(Response response, co_await relay_to_node(context, request, to.node, to.path,
                                                               exchange, to.check));
  if (!has_commands) co_return response;
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  response.body = HiddenValues(store, request).in_container_json(std::move(response.body));
  co_return response;
}

// Returns the node's answer to GET /exec/ID/json, as with_confirmed_ids() has it.
asio::awaitable<Result<std::string>> inspect_exec_on_node(Context& context,
                                                          const Request& request) {
  const std::string& id = request.parameter("id");
  if (!model::is_alphanumeric(id)) co_return fail(ErrorKind::not_found, "No such exec instance");
  SKEP_CO_TRY_ASSIGN(const std::string body,
                     co_await fetch_from_node(context, request, agent::node_of_exec(id), "GET",
                                              "/exec/" + id + "/json", kInspectBytesMax));
  SKEP_CO_TRY_ASSIGN(const store::View* rows, need_store(context));
  co_return with_confirmed_ids(*rows, id, body);
}

// GET /volumes for a scoped user. It comes from the records, and so also works while the node is down.
Result<Response> list_own_volumes(const store::View& rows, const Request& request,
                                  model::NodeId node) {
  if (const std::string_view filters = request.query_value("filters");
      !filters.empty() && filters != "{}")
    return fail(ErrorKind::invalid, "a user of some stacks can't filter volumes; list them all");
  nlohmann::json list = nlohmann::json::array();
  for (const store::Row<model::Data>& record : data::on(rows, node)) {
    if (record->state != model::Data::State::live) continue;
    nlohmann::json& row = list.emplace_back();
    row["Name"] = record->name;
    row["Driver"] = model::volume_driver_name(record->driver ? record->driver->name : "");
    row["Scope"] = "local";
    row["Labels"][model::kStackLabel] = record->owner;
  }
  return Response::json(json_text(nlohmann::json{{"Volumes", list}}));
}

// Serves a route with Permission::Scoped::on_node for a scoped user. Only the managers' records say
// whose container or volume it is, so the node gets the request even if it is this one.
Answer forward_in_scope(const Route& route, Context& context, const Request& request,
                        Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const store::View* rows, need_store(context));
  NodeRoute to{context.control.membership().node, request.path};
  if (route.pattern.starts_with("/containers/{id}")) {
    const std::string& reference = request.parameter("id");
    SKEP_CO_TRY_ASSIGN(
        const store::Row<model::Task> task,
        co_await locate_container(context, reference, by_service(*rows, route, request)));
    if (!task) co_return fail(ErrorKind::not_found, "No such container: " + reference);
    to = route_to_task(route, request, *task);
  } else if (route.pattern.starts_with("/exec/{id}")) {
    const Result<std::string> exec = co_await inspect_exec_on_node(context, request);
    if (!exec && exec.error().kind != ErrorKind::not_found) co_return fail(exec.error());
    if (!exec || parse_json(*exec).value("ContainerID", "").empty())
      co_return fail(ErrorKind::not_found, "No such exec instance: " + request.parameter("id"));
    if (route.pattern.ends_with("/json")) co_return Response::json(*exec);
    to.node = agent::node_of_exec(request.parameter("id"));
  } else {
    if (!request.node.empty()) {
      SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> named, find_node(*rows, request.node));
      to.node = named->id;
    }
    if (route.pattern == "/volumes") co_return list_own_volumes(*rows, request, to.node);
    const auto record = data::at(*rows, to.node, request.parameter("name"));
    if (!record || record->state != model::Data::State::live)
      co_return fail(ErrorKind::not_found, "no such volume: " + request.parameter("name"));
  }
  co_return co_await relay(route, context, request, to, exchange);
}

// A node that leaves ends the tunnel through which its answer would come. It tells the leader first.
asio::awaitable<bool> has_left(Context& context, model::NodeId id) {
  const Status fresh = co_await context.control.fresh();
  const store::View* store = context.control.store();
  const store::Row<model::Node> node = fresh && store ? store->node(id) : nullptr;
  co_return node && node->has_left();
}

}  // namespace

Result<store::Row<model::Task>> find_container_task(const store::View& store,
                                                    std::string_view reference) {
  if (reference.starts_with('/')) reference.remove_prefix(1);
  SKEP_TRY_ASSIGN(store::Row<model::Task> found, task_in_slot(store, reference));
  if (found || reference.size() < kIdPrefixMin) return found;
  const Result<store::Row<model::Task>> by_task = find_task(store, reference);
  if (by_task) found = *by_task;
  bool several = !by_task && by_task.error().kind != ErrorKind::not_found;
  const bool is_whole_id = found && found->id.str() == reference;
  if (!is_whole_id && may_be_container_id(reference)) {
    store.each_task([&](const store::Row<model::Task>& task) {
      // First compare with the container id that the node has reported. A node can lie, so if that
      // id matches, also compare with the true id, which is computed from the task id. Computing it
      // for every task would be too slow.
      const auto& container = task->status.container;
      if (!container || !container->container_id.starts_with(reference)) return;
      if (!agent::container_id_of(task->id).starts_with(reference)) return;
      several = several || (found && found->id != task->id);
      found = task;
    });
  }
  if (several) {
    return fail(ErrorKind::invalid,
                "Multiple IDs found with provided prefix: " + std::string(reference) +
                    "; give more characters of the ID");
  }
  if (found && !store.node(found->node)) found = nullptr;
  return found;
}

asio::awaitable<Result<std::optional<Response>>> forward_request(const Route& route,
                                                                 Context& context,
                                                                 const Request& request,
                                                                 Exchange& exchange) {
  std::optional<Response> answer;
  if (context.scope) {
    if (route.needs.scoped != Permission::Scoped::on_node) co_return answer;
    SKEP_CO_TRY_ASSIGN(answer, co_await forward_in_scope(route, context, request, exchange));
    co_return answer;
  }
  NodeRoute to{model::NodeId(), request.path};
  auto& node = to.node;
  const store::View* rows = context.control.store();
  if (!request.node.empty()) {
    SKEP_CO_TRY(need_store(context));
    SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> named, find_node(*rows, request.node));
    node = named->id;
  } else if (rows && route.pattern.starts_with("/exec/{id}")) {
    node = agent::node_of_exec(request.parameter("id"));
    if (!rows->node(node) || node == context.control.membership().node) co_return answer;
    if (route.pattern.ends_with("/json")) {
      SKEP_CO_TRY_ASSIGN(std::string confirmed, co_await inspect_exec_on_node(context, request));
      co_return std::optional(Response::json(std::move(confirmed)));
    }
  } else if (rows && route.pattern.starts_with("/containers/{id}")) {
    const std::string& reference = request.parameter("id");
    const auto local = context.containers.find(reference);
    const bool enters = route.pattern.ends_with("/exec") || route.pattern.ends_with("/archive");
    if (local && (*local)->standalone && !(*local)->id.starts_with(reference)) {
      SKEP_CO_TRY(co_await check_no_task_has_name(context, *rows, **local,
                                                  enters ? ByService::yes : ByService::no));
    }
    // A `container_name` on this node must not hide a task of that name on another.
    const bool is_found =
        local ? (*local)->standalone || (*local)->id.starts_with(reference) ||
                    ("/" + (*local)->name)
                        .ends_with(reference.starts_with('/') ? reference : "/" + reference)
              : local.error().kind != ErrorKind::not_found;
    if (is_found) co_return answer;
    const bool is_taken = local && rows->service_by_name(reference);
    SKEP_CO_TRY_ASSIGN(
        const store::Row<model::Task> task,
        co_await locate_container(context, reference, by_service(*rows, route, request)));
    if (!task && is_taken) co_return fail(ErrorKind::not_found, "No such container: " + reference);
    if (!task) co_return answer;
    to = route_to_task(route, request, *task);
    // The task is on this node but has no container. Forwarding to ourselves would loop forever.
    if (node == context.control.membership().node &&
        !context.containers.find(agent::container_id_of(task->id)))
      co_return answer;
    if (route.pattern.ends_with("/json") && task->id.str().starts_with(reference)) {
      SKEP_CO_TRY_ASSIGN(answer, co_await inspect_with_task(context, request, task, to.path));
      co_return answer;
    }
  } else {
    co_return answer;
  }
  Result<Response> relayed = co_await relay(route, context, request, to, exchange);
  if (!relayed && route.pattern == "/swarm/leave") {
    if (co_await has_left(context, node)) relayed = Response::empty(200);
  }
  SKEP_CO_TRY_ASSIGN(answer, std::move(relayed));
  co_return answer;
}

}  // namespace skep::api
