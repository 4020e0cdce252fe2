// Tasks: list with all filters, inspect.
//
// Waiting clients use `_up-to-date` to select tasks created from the service's current spec. A task
// with an older spec version but an equivalent template also matches, so that scaling doesn't drop
// running tasks from the count. Those clients wait for every node that has a global task in the
// list, and for every job's task that hasn't ended. So tasks that were given up don't match.
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>

#include "core/model/modes.hpp"
#include "daemon/api/context.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/filters.hpp"
#include "daemon/api/lookup.hpp"
#include "daemon/api/task_views.hpp"

namespace skep::api {
namespace {

// The service and node filters, resolved once. Unknown names match nothing.
struct Selection {
  std::set<model::ServiceId> services;
  std::set<model::NodeId> nodes;
};

Selection resolve_owners(const store::View& store, const Filters& filters) {
  Selection selection;
  for (const std::string& reference : filters.values("service")) {
    if (const auto found = find_service(store, reference)) selection.services.insert((*found)->id);
  }
  for (const std::string& reference : filters.values("node")) {
    if (const auto found = find_node(store, reference)) selection.nodes.insert((*found)->id);
  }
  return selection;
}

bool up_to_date(const store::View& store, const model::Task& task) {
  const auto service = store.service(task.service);
  if (!service) return false;
  if (service->job) return model::of_current_run(*service, task);
  if (service->spec_version == task.spec_version) return true;
  const auto made_from = store.spec_of(task);
  const auto present = store.spec_of(*service);
  return made_from && present &&
         !docker_json::first_template_difference(made_from->task, present->task);
}

// Whether a client would wait in vain for this task, or for its slot.
bool is_left_behind(const store::View& store, const model::Task& task) {
  const auto service = store.service(task.service);
  if (!service) return true;
  if (service->job && task.status.state == model::TaskState::complete) return false;
  if (service->job && !task.wanted() && !task.ended()) return true;
  if (!task.slot.node) return false;
  const auto node = store.node(task.slot.node);
  if (!node || node->status.state == model::NodeState::down) return true;
  return !task.wanted() && model::node_fit(*store.spec_of(*service), *node) != model::NodeFit::run;
}

bool listed(const store::View& store, const Filters& filters, const Selection& selection,
            const model::Task& task) {
  if (filters.has("service") && !selection.services.contains(task.service)) return false;
  const model::NodeId node = task.slot.node ? task.slot.node : task.node;
  if (filters.has("node") && !selection.nodes.contains(node)) return false;
  if ((filters.has("id") && !filters.allows_prefix("id", task.id.str())) ||
      (filters.has("name") && !filters.allows_prefix("name", model::task_name(task))) ||
      !filters.allows_equal("runtime", "container")) {
    return false;
  }
  if (filters.has("label")) {
    const auto spec = store.spec_of(task);
    if (!spec || !filters.allows_label("label", spec->labels)) return false;
  }
  return filters.allows("desired-state", [&](const std::string& wanted) {
    return wanted == model::task_state_name(shown_desired_state(store, task));
  });
}

Result<List> select_tasks(const store::View& store, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters,
                  Filters::parse(request, {"id", "name", "service", "node", "desired-state",
                                           "label", "runtime", "_up-to-date"}));
  for (const std::string& state : filters.values("desired-state")) {
    if (!model::parse_task_state(state)) {
      return fail(ErrorKind::invalid, "Invalid filter 'desired-state=" + state + "'");
    }
  }
  SKEP_TRY_ASSIGN(const std::optional<bool> only_up_to_date, filters.truth("_up-to-date"));
  const Selection selection = resolve_owners(store, filters);
  std::map<model::SpecKey, bool> current;  // comparing two templates is slow
  std::vector<const model::Task*> tasks;
  const auto visit = [&](const store::Row<model::Task>& task) {
    if (!listed(store, filters, selection, *task)) return;
    if (only_up_to_date.value_or(false)) {
      const auto [known, is_new] = current.try_emplace({task->service, task->spec_version});
      if (is_new) known->second = up_to_date(store, *task);
      if (!known->second || is_left_behind(store, *task)) return;
    }
    tasks.push_back(task.get());
  };
  if (filters.has("service")) {
    for (const model::ServiceId& id : selection.services) store.each_task_of_service(id, visit);
  } else if (filters.has("node")) {
    const auto visit_pending = [&](const store::Row<model::Task>& task) {
      if (!task->node) visit(task);
    };
    for (const model::NodeId& id : selection.nodes) {
      store.each_task_of_node(id, visit);
      store.each_service([&](const store::Row<model::Service>& service) {
        store.each_task_of_slot(service->id, id, visit_pending);
      });
    }
  } else {
    store.each_task(visit);
  }
  return list_of(std::move(tasks), [views = TaskViews(store, request.principal.role)](
                                       const model::Task* task) mutable {
    return docker_json::task_to_json(views.of(*task));
  });
}

asio::awaitable<Result<Response>> list_tasks(Context& context, const Request& request,
                                             Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const auto select = [&] { return select_tasks(*store, request); };
  co_return co_await read.send(exchange, select);
}

asio::awaitable<Result<Response>> inspect_task(Context& context, const Request& request,
                                               Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Task> task,
                     find_task(*store, request.parameter("id")));
  co_return Response::json(
      docker_json::task_to_json(TaskViews(*store, request.principal.role).of(*task)));
}

}  // namespace

std::span<const Route> task_routes() {
  static const Route routes[] = {
      {"GET", "/tasks", &list_tasks, Role::read, Fresh::required},
      {"GET", "/tasks/{id}", &inspect_task, Role::read, Fresh::required},
  };
  return routes;
}

}  // namespace skep::api
