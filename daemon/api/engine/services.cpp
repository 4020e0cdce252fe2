// Services: create, list, inspect, update, roll back, remove.
//
// The planner decides how a spec change affects the tasks (core/update/rolling.hpp). This file only
// converts the client's spec to its stored form.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>
#include <utility>

#include "core/data/replicas.hpp"
#include "core/requests/requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/validate.hpp"
#include "core/status/services.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/handler/service_specs.hpp"
#include "daemon/api/handler/volume_checks.hpp"
#include "daemon/api/status/facts.hpp"
#include "daemon/api/views/hidden_values.hpp"
#include "daemon/base/random_ids.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

Result<model::ServiceSpec> requested_spec(const Request& request) {
  SKEP_TRY_ASSIGN(model::ServiceSpec spec, docker_json::parse_service_spec(request.body));
  drop_labels_that_are_off(spec.labels);
  SKEP_TRY(model::validate_service_spec(spec));
  SKEP_TRY(model::apply_host_labels(spec.labels, spec.task.container));
  SKEP_TRY(model::may_use_host(request.principal, model::host_access(spec)));
  return spec;
}

// Adds the field "Warnings", which clients show to the user, to the JSON object `answer`.
std::string with_warnings(std::string answer, const std::vector<std::string>& warnings) {
  if (warnings.empty()) return answer;
  nlohmann::json json = parse_json(answer);
  json["Warnings"] = warnings;
  return json_text(json);
}

// The new volumes that a file of `docker stack deploy` calls external. That client labels the service with its
// image, and each other volume with the stack.
std::vector<std::string> external_volumes(const model::ServiceSpec* before,
                                          const model::ServiceSpec& spec) {
  std::vector<std::string> names;
  if (!spec.labels.contains("com.docker.stack.image")) return names;
  const std::set<std::string> added = data::added_names(before, spec);
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (mount.volume && mount.volume->labels.empty() && !mount.volume->driver &&
        added.contains(mount.source))
      names.push_back(mount.source);
  }
  return names;
}

// Applies `spec` in a dry run, lets its data and each feature refuse the result, and tells the leader of the
// volumes that it has found. `before` is null for a new service.
asio::awaitable<Status> vet_spec(Context& context, const Request& request,
                                 const model::ServiceSpec* before, const model::ServiceSpec& spec,
                                 std::vector<std::string>& warnings) {
  const bool concerns_data = data::concerns_data(before, spec);
  if (needs_vetting(spec) || concerns_data) SKEP_CO_TRY(co_await context.control.fresh());
  SKEP_CO_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  SKEP_CO_TRY_ASSIGN(const data::Sightings seen,
                     co_await search_nodes(context, data::names_to_seek(*whole, before, spec)));
  const std::vector<model::ServiceSpec> alone(1, spec);
  SKEP_CO_TRY(co_await refuse_loss_of_data(context, alone, seen));
  base::RandomIds ids;
  const auto apply = [&](store::Draft& draft) -> Result<model::ServiceId> {
    if (!before) return requests::create_service(draft, spec, ids);
    const store::Row<model::Service> service = draft.service_by_name(spec.name);
    if (!service) return fail(ErrorKind::not_found, "service " + spec.name + " not found");
    SKEP_TRY(requests::update_service(draft, service->id, service->meta.version, spec));
    return service->id;
  };
  if (needs_vetting(spec)) {
    SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
    store::Draft draft(*store);
    SKEP_CO_TRY(apply(draft));
    SKEP_CO_TRY(vet_change(*store, draft, request.principal));
  }
  SKEP_CO_TRY_ASSIGN(whole, need_whole_store(context));
  SKEP_CO_TRY(check_external_volumes(*whole, external_volumes(before, spec), seen));
  std::vector<model::VolumeNews> news;
  store::Draft draft(*whole);
  // If the change itself fails, so does its write, with a message that suits the user's rights.
  if (const auto id = concerns_data ? apply(draft) : model::ServiceId(); id && *id) {
    const store::Row<model::ServiceSpec> stored = draft.spec_of(*draft.service(*id));
    SKEP_CO_TRY_ASSIGN(news, data::admit_mounts(draft, before, *stored, seen, ids));
  }
  if (std::string why = data::note_on_replicas(draft, before, spec); !why.empty())
    warnings.push_back(spec.name + ": " + why);
  co_return co_await tell_of_volumes(context, std::move(news));
}

Answer create_service(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(model::ServiceSpec spec, requested_spec(request));
  SKEP_CO_TRY(model::refuse_system_name(spec.name));
  SKEP_CO_TRY(login_is_usable(request.registry_auth.value_or("")));
  spec.task.registry_auth = request.registry_auth.value_or("");
  SKEP_CO_TRY(may_steer_group(request.principal, *store, spec, nullptr));
  pin_stored_image(*store, nullptr, spec.task, spec.owner);
  std::vector<std::string> warnings =
      co_await context.shared.image_lookups.complete(context.images, nullptr, &spec.task);
  SKEP_CO_TRY_ASSIGN(store, need_store(context));
  SKEP_CO_TRY(settle_spec(spec, nullptr, *store, warnings));
  SKEP_CO_TRY(co_await refuse_closed_ports(context, std::vector(1, spec)));
  SKEP_CO_TRY(co_await vet_spec(context, request, nullptr, spec, warnings));
  manager::CreateService create{spec};
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await api::write(context, std::move(create)));
  co_return Response::json(with_warnings(docker_json::created_to_json(id), warnings), 201)
      .about("service", spec.name)
      .about("image", spec.task.container.image);
}

Result<List> select_services(const store::View& store, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters,
                  Filters::parse(request, {"id", "name", "label", "mode", "runtime"}));
  if (request.query_flag("whole") && request.principal.role == Role::read)
    return fail(ErrorKind::denied,
                "the role read sees no environments and no options of volumes, so it can't export "
                "services; use the role deploy");
  std::vector<const model::Service*> services;
  const auto spec_matches = [&](const model::Service& service) {
    if (!filters.has("label") && !filters.has("mode")) return true;
    const auto spec = store.spec_of(service);
    return filters.allows_label("label", spec->labels) &&
           filters.allows_equal("mode", model::mode_name(spec->mode));
  };
  store.each_service([&](const store::Row<model::Service>& service) {
    if ((!filters.has("id") || filters.allows_prefix("id", service->id.str())) &&
        filters.allows_prefix("name", service->name) && spec_matches(*service) &&
        filters.allows_equal("runtime", "container")) {
      services.push_back(service.get());
    }
  });
  std::map<model::ServiceId, model::TaskCounts> counts;
  if (request.query_flag("status")) counts = status::count_tasks(store, services);
  return list_of(std::move(services),
                 [&store, counts = std::move(counts),
                  hidden = HiddenValues(&store, request)](const model::Service* service) mutable {
                   docker_json::ServiceView view = service_view(store, *service, hidden);
                   if (!counts.empty()) view.counts = counts.at(service->id);
                   return docker_json::service_to_json(view);
                 });
}

Answer inspect_service(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Service> service,
                     find_service(*store, request.parameter("id")));
  HiddenValues hidden(store, request);
  docker_json::ServiceView view = service_view(*store, *service, hidden);
  if (request.query_flag("insertDefaults")) {
    view.spec = std::make_shared<model::ServiceSpec>(docker_json::with_defaults(*view.spec));
  }
  co_return Response::json(docker_json::service_to_json(view));
}

// Returns the registry login for an updated service: the request's X-Registry-Auth (empty clears
// the login), or else the login of the current or previous spec, as `registryAuthFrom` selects.
Result<std::string> credentials(const store::View& store, const model::Service& service,
                                const Request& request, const std::string& image) {
  if (request.registry_auth) return *request.registry_auth;
  const std::string_view from = request.query_value("registryAuthFrom");
  if (!from.empty() && from != "spec" && from != "previous-spec") {
    return fail(ErrorKind::invalid, "query registryAuthFrom: '" + std::string(from) +
                                        "' is neither 'spec' nor 'previous-spec'");
  }
  const uint64_t version =
      from == "previous-spec" ? service.previous_spec_version : service.spec_version;
  const auto spec = store.spec({service.id, version});
  return spec ? inherited_login(request.principal, spec->task, image) : std::string();
}

// Checks that a scoped user may give a service `spec`, as in a deploy of only that service.
Status admit_spec(const Context& context, const Request& request, model::ServiceSpec& spec,
                  const requests::RegistryAnswers& answers) {
  if (!context.scope) return {};
  SKEP_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  model::StackChange change{.stack = spec.owner, .services = {spec}};
  SKEP_TRY(requests::admit_change(*whole, request.principal, change, &answers));
  spec = std::move(change.services.front());
  return {};
}

// Asks the registry for a scoped user's new image, and pins it. The client's own lookup proves nothing.
asio::awaitable<requests::RegistryAnswers> confirm_image(Context& context,
                                                         const model::TaskSpec& before,
                                                         model::TaskSpec& task) {
  requests::RegistryAnswers answers;
  const std::string& image = task.container.image;
  if (!context.scope || image == before.container.image ||
      resolve_stored_image(need_store(context).value_or(nullptr), image))
    co_return answers;
  const auto login = parse_registry_auth(task.registry_auth).value_or(std::nullopt);
  const Result<agent::RemoteImage> found = co_await context.images.resolve(image, login);
  if (found) pin_image(task, *found);
  answers[image] = found.map([](const auto&) {});
  co_return answers;
}

Status may_roll_back(const store::View& store, const model::Service& service, uint64_t version,
                     const model::Principal& principal) {
  // The permission check below looks at the service as it is stored now, so refuse a request for a
  // later version. Otherwise a client could guess the version number that the next update will
  // produce, and the leader would roll back to a spec that was never checked.
  if (version > service.meta.version) return fail(ErrorKind::conflict, "update out of sequence");
  const auto previous = store.spec({service.id, service.previous_spec_version});
  return previous ? model::may_use_host(principal, model::host_access(*previous)) : Status();
}

Answer update_service(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const uint64_t version, need_version(request));
  SKEP_CO_TRY(login_is_usable(request.registry_auth.value_or("")));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Service> service,
                     find_service(*store, request.parameter("id")));
  const auto before = store->spec_of(*service);
  if (!before) co_return fail(ErrorKind::internal, "the service's spec is missing");
  SKEP_CO_TRY(may_change_service(request.principal, *store, *service));
  const std::string_view rollback = request.query_value("rollback");
  if (rollback == "previous") {  // the body only echoes what the client saw
    SKEP_CO_TRY(may_roll_back(*store, *service, version, request.principal));
    std::vector<std::string> warnings;
    if (const auto previous = store->spec({service->id, service->previous_spec_version})) {
      model::ServiceSpec restored = *previous;
      restored.owner = before->owner;
      const requests::RegistryAnswers ran_before = {{restored.task.container.image, Status()}};
      SKEP_CO_TRY(admit_spec(context, request, restored, ran_before));
      warnings = rollback_warnings(*before, *previous);
    }
    const manager::RollbackService roll_back{service->id, version};
    SKEP_CO_TRY(co_await api::write(context, roll_back));
    co_return Response::json(with_warnings("{\"Warnings\":null}", warnings));
  }
  if (!rollback.empty() && rollback != "none") {
    co_return fail(ErrorKind::invalid,
                   "query rollback: '" + std::string(rollback) + "' is not 'previous'");
  }
  SKEP_CO_TRY_ASSIGN(model::ServiceSpec after, requested_spec(request));
  if (after.name != before->name) {
    co_return fail(ErrorKind::unimplemented,
                   "renaming services is not supported; create a service with the new name, and "
                   "remove this one");
  }
  after.owner = before->owner;
  SKEP_CO_TRY_ASSIGN(after.task.registry_auth,
                     credentials(*store, *service, request, after.task.container.image));
  // Replace network names with ids, as in stored specs, so that a name doesn't look like a change.
  for (model::NetworkAttachment& attachment : after.task.networks) {
    if (model::is_node_network(attachment.target)) continue;
    SKEP_CO_TRY(model::refuse_local_network(attachment.target));
    SKEP_CO_TRY_ASSIGN(const auto network, find_network(*store, attachment.target));
    attachment.target = network->id.str();
  }
  SKEP_CO_TRY(may_steer_group(request.principal, *store, after, before.get()));
  pin_stored_image(*store, &before->task, after.task, stack_for_images(request.principal, after));
  std::vector<std::string> warnings =
      co_await context.shared.image_lookups.complete(context.images, &before->task, &after.task);
  const requests::RegistryAnswers answers =
      co_await confirm_image(context, before->task, after.task);
  SKEP_CO_TRY(check_folder_volumes(before->task.container, after.task.container));
  SKEP_CO_TRY_ASSIGN(store, need_store(context));  // the pointer doesn't outlive a suspension
  SKEP_CO_TRY(settle_spec(after, before.get(), *store, warnings));
  SKEP_CO_TRY(admit_spec(context, request, after, answers));
  SKEP_CO_TRY(co_await refuse_closed_ports(context, std::vector(1, after)));
  SKEP_CO_TRY(co_await vet_spec(context, request, before.get(), after, warnings));
  SKEP_CO_TRY_ASSIGN(const std::optional<int64_t> canary, request.query_number("canary"));
  if (canary.value_or(1) < 1)
    co_return fail(ErrorKind::invalid, "query canary: must be at least 1");
  manager::UpdateService update{service->id, version, after,
                                static_cast<uint64_t>(canary.value_or(0)),
                                request.query_flag("rollback-on-failure")};
  SKEP_CO_TRY(co_await api::write(context, std::move(update)));
  co_return Response::json(with_warnings("{\"Warnings\":null}", warnings))
      .about("service", after.name)
      .about("image", after.task.container.image);
}

Answer remove_service(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Service> service,
                     find_service(*store, request.parameter("id")));
  SKEP_CO_TRY(model::may_manage(request.principal, service->name));
  const manager::RemoveService remove{service->id};
  std::vector<std::string> warnings;
  warn_of_heirs(*store, *store->spec_of(*service), warnings);
  SKEP_CO_TRY(co_await api::write(context, remove));
  co_return warnings.empty() ? Response::empty(200) : Response::json(with_warnings("{}", warnings));
}

}  // namespace

const Routes kServiceRoutes = {
    {"POST", "/services/create", &create_service, Role::deploy},
    {"GET", "/services", &list_route<select_services>, kStackRead, Fresh::required},
    {"GET", "/services/{id}", &inspect_service, kStackRead, Fresh::required},
    {"POST", "/services/{id}/update", &update_service, kStackDeploy, Fresh::required},
    {"DELETE", "/services/{id}", &remove_service, kStackDeploy, Fresh::required},
};

}  // namespace skep::api
