// The endpoints for configs and secrets: create, list, inspect, update and remove. The handlers are
// templates whose parameter `File` is model::Config or model::Secret.
//
// Responses never include a secret's data. A config's data is hidden from the role `read`, and
// a system config's from `deploy` too.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/system_objects.hpp"
#include "core/rules/validate.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/lookup.hpp"

namespace skep::api {
namespace {

template <class File>
std::string file_json(const File& file, Role role) {
  docker_json::FileView view{file.id.str(), file.meta, file.spec};
  const Role needed = model::is_system_name(file.spec.name) ? Role::admin : Role::deploy;
  if (model::kKindOf<File>.confidential || role < needed) view.spec.data.clear();
  return docker_json::file_to_json(view);
}

template <class File>
Result<store::Row<File>> file_in_path(const Context& context, const Request& request) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  return find_named<File>(*store, model::kKindOf<File>.noun, request.parameter("id"));
}

template <class File>
Result<List> select_files(const store::View& store, const Request& request) {
  SKEP_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"id", "label", "name", "names"}));
  std::vector<const File*> files;
  store.each<File>([&](const store::Row<File>& file) {
    const model::FileSpec& spec = file->spec;
    if (filters.allows_prefix("id", file->id.str()) && filters.allows_label("label", spec.labels) &&
        filters.allows_prefix("name", spec.name) && filters.allows_equal("names", spec.name)) {
      files.push_back(file.get());
    }
  });
  return list_of(std::move(files), [role = request.principal.role](const File* file) {
    return file_json(*file, role);
  });
}

template <class File>
Answer inspect_file(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::Row<File> file, file_in_path<File>(context, request));
  co_return Response::json(file_json(*file, request.principal.role));
}

template <class File>
Answer create_file(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  manager::CreateFile<File> create;
  SKEP_CO_TRY_ASSIGN(create.spec, docker_json::parse_file_spec(request.body));
  SKEP_CO_TRY(model::validate_file_spec(model::kKindOf<File>, create.spec));
  SKEP_CO_TRY(model::refuse_system_name(create.spec.name));
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await api::write(context, std::move(create)));
  co_return Response::json(docker_json::created_to_json(id), 201);
}

template <class File>
Answer update_file(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::Row<File> file, file_in_path<File>(context, request));
  SKEP_CO_TRY(model::may_manage(request.principal, file->spec.name));
  manager::UpdateFile<File> update;
  update.id = file->id;
  SKEP_CO_TRY_ASSIGN(update.version, need_version(request));
  SKEP_CO_TRY_ASSIGN(update.spec, docker_json::parse_file_spec(request.body));
  SKEP_CO_TRY(co_await api::write(context, std::move(update)));
  co_return Response::empty(200);
}

template <class File>
Answer remove_file(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::Row<File> file, file_in_path<File>(context, request));
  SKEP_CO_TRY(model::may_manage(request.principal, file->spec.name));
  const manager::RemoveFile<File> remove{file->id};
  SKEP_CO_TRY(co_await api::write(context, remove));
  co_return Response::empty(204);
}

}  // namespace

// clang-format off
#define SKEP_FILE_ROUTES(Type, noun)                                                             \
  {"GET", "/" noun "s", &list_route<select_files<model::Type>>, kStackRead, Fresh::required},    \
  {"POST", "/" noun "s/create", &create_file<model::Type>, Role::deploy},                        \
  {"GET", "/" noun "s/{id}", &inspect_file<model::Type>, kStackRead, Fresh::required},           \
  {"POST", "/" noun "s/{id}/update", &update_file<model::Type>, Role::deploy, Fresh::required},  \
  {"DELETE", "/" noun "s/{id}", &remove_file<model::Type>, kStackDeploy, Fresh::required},
// clang-format on

const Routes kFileRoutes = {SKEP_FILE_KINDS(SKEP_FILE_ROUTES)};

}  // namespace skep::api
