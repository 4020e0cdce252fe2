// skep's own endpoints for stacks: deploy, rollback and history (docs/api.md#stacks).
//
// A request is parsed and previewed off the loop. Only a change that passes the preview, and changes
// something, goes to the leader.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/model/image_reference.hpp"
#include "core/model/time_text.hpp"
#include "core/planner/stack_requests.hpp"
#include "daemon/api/context.hpp"
#include "daemon/api/json_text.hpp"
#include "daemon/api/service_specs.hpp"
#include "daemon/api/skep/stack_preview.hpp"
#include "daemon/api/subnet_rights.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::api {
namespace {

// A body has the stack's unchanged files too, in base64.
constexpr uint64_t kDeployBytesMax = 16 << 20;
constexpr size_t kLookupsAtOnce = 8;

// The images of one deploy that a registry must be asked for.
struct TagLookups {
  struct Tag {
    std::vector<std::pair<model::TaskSpec*, store::Row<model::ServiceSpec>>> users;  // new, present
    Result<agent::RemoteImage> found;
  };
  std::map<std::pair<std::string, std::string>, Tag> tags;  // by image and login
  decltype(tags)::iterator next;
};

// Shares `lookups`, because the request may be cancelled first.
asio::awaitable<void> look_up_tags(agent::Images& images, std::shared_ptr<TagLookups> lookups) {
  while (lookups->next != lookups->tags.end()) {
    const auto tag = lookups->next++;
    const auto login = parse_registry_auth(tag->first.second).value_or(std::nullopt);
    tag->second.found = co_await images.resolve(tag->first.first, login);
  }
}

// A platform that the user chose wins over the image's. The same digest keeps its platforms, which
// Docker may have listed otherwise.
void pin_for_stack(model::TaskSpec& task, const agent::RemoteImage& found,
                   const model::ServiceSpec* before) {
  if (before && before->task.container.image.ends_with("@" + found.digest) &&
      keep_digest(&before->task, task))
    return;
  const std::optional<model::Placement> chosen = task.placement;
  task.container.image =
      model::familiar_image_name(model::full_image_name(task.container.image));  // with :latest
  pin_image(task, found);
  if (chosen && !chosen->platforms.empty()) task.placement = chosen;
}

// Gives each service its login and its image's digest, as Docker's client would. Returns warnings.
asio::awaitable<Result<std::vector<std::string>>> pin_images(Context& context,
                                                             docker_json::StackDeploy& deploy) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const auto lookups = std::make_shared<TagLookups>();
  for (model::ServiceSpec& spec : deploy.change.services) {
    model::TaskSpec& task = spec.task;
    const std::string image = task.container.image;
    const store::Row<model::Service> service = store->service_by_name(spec.name);
    const store::Row<model::ServiceSpec> before = service ? store->spec_of(*service) : nullptr;
    SKEP_CO_TRY(login_is_usable(task.registry_auth));
    if (before && task.registry_auth.empty())
      task.registry_auth = inherited_login(before->task, image);
    const bool fixed = image.find('@') != std::string::npos || model::is_image_id(image);
    if (before && (fixed || deploy.resolve_image != "always") &&
        (keep_digest(&before->task, task) || before->task.container.image == image))
      continue;
    if (fixed) continue;
    if (const auto held = resolve_held_image(store, image)) {
      pin_for_stack(task, *held, before.get());
    } else if (deploy.resolve_image != "never") {
      lookups->tags[{image, task.registry_auth}].users.emplace_back(&task, before);
    }
  }
  lookups->next = lookups->tags.begin();
  async::CoroutineGroup group(context.loop.get_executor());
  for (size_t i = 0; i < kLookupsAtOnce; ++i) group.start(look_up_tags(context.images, lookups));
  co_await group.done();
  std::set<std::string> warnings;
  for (const auto& [key, tag] : lookups->tags) {
    for (const auto& [task, before] : tag.users) {
      if (tag.found) {
        pin_for_stack(*task, *tag.found, before.get());
      } else {
        warnings.insert(without_lookup(tag.found.error(), before ? &before->task : nullptr, *task));
      }
    }
  }
  co_return std::vector(warnings.begin(), warnings.end());
}

using PlanStack = std::function<Result<StackPreview>(const store::View&)>;

asio::awaitable<Result<Response>> switch_stack(Context& context, const Request& request,
                                               const PlanStack& plan) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  StackPreview preview;
  const auto work = [&]() -> Status {
    SKEP_TRY_ASSIGN(preview, plan(*store));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(work));
  const std::string name = preview.change.stack;
  if (const std::string_view base = request.query_value("base");
      !base.empty() && base != std::to_string(preview.change.base))
    co_return fail(ErrorKind::conflict, "stack " + name + " was changed since the preview");
  Response answer = Response::json(std::move(preview.answer));
  if (request.query_flag("dry-run")) co_return std::move(answer).about("dry-run", "true");
  if (preview.changes_something)
    SKEP_CO_TRY(co_await context.control.write(std::move(preview.change)));
  co_return answer;
}

asio::awaitable<Result<Response>> deploy_stack(Context& context, const Request& request,
                                               Exchange&) {
  docker_json::StackDeploy deploy;
  LargeRead read = co_await LargeRead::begin(context);
  const auto parse = [&]() -> Status {
    SKEP_TRY_ASSIGN(deploy, docker_json::parse_stack_deploy(request.body));
    deploy.change.stack = request.parameter("name");
    return planner::check_stack_bounds(deploy.change);
  };
  SKEP_CO_TRY(co_await read.run(parse));
  SKEP_CO_TRY_ASSIGN(std::vector<std::string> warnings, co_await pin_images(context, deploy));
  const PlanStack plan = [&](const store::View& store) -> Result<StackPreview> {
    const SubnetBounds bounds = overlay_bounds(store, context.options.bridge_pools);
    for (const model::NetworkSpec& network : deploy.change.networks) {
      if (store.network_by_name(network.name)) continue;
      const Result<std::string> warning = check_chosen_subnets(request.principal, network, bounds);
      if (!warning) return fail(warning.error().within("network " + network.name));
      if (!warning->empty()) warnings.push_back(*warning);
    }
    return preview_deploy(store, request.principal, std::move(deploy), warnings);
  };
  co_return co_await switch_stack(context, request, plan);
}

// 0 if the query lacks it.
Result<uint64_t> queried_revision(const Request& request, const std::string& key) {
  SKEP_TRY_ASSIGN(const std::optional<int64_t> number, request.query_number(key));
  if (number.value_or(1) < 1) return fail(ErrorKind::invalid, "revisions are counted from 1");
  return static_cast<uint64_t>(number.value_or(0));
}

asio::awaitable<Result<Response>> roll_back_stack(Context& context, const Request& request,
                                                  Exchange&) {
  const PlanStack plan = [&](const store::View& store) -> Result<StackPreview> {
    const std::string name(request.parameter("name"));
    SKEP_TRY_ASSIGN(const uint64_t from, queried_revision(request, "from"));
    SKEP_TRY_ASSIGN(const uint64_t to, queried_revision(request, "to"));
    SKEP_TRY_ASSIGN(model::StackChange change, planner::plan_rollback(store, name, to));
    if (from != 0 && from != planner::read_stack(store, name).newest())
      return fail(ErrorKind::conflict, "stack " + name + " was deployed again in the meantime");
    return preview_change(store, request.principal, std::move(change), {});
  };
  co_return co_await switch_stack(context, request, plan);
}

std::string revision_json(const store::Row<model::StackRevision>& revision) {
  nlohmann::json json;
  json["Revision"] = revision->number;
  json["CreatedAt"] = model::time_text(revision->meta.created_at);
  json["User"] = revision->user;
  json["Reason"] = revision->reason;
  json["Changed"] = revision->changed;
  return json_text(json);
}

asio::awaitable<Result<Response>> stack_history(Context& context, const Request& request,
                                                Exchange& exchange) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const auto select = [&]() -> Result<List> {
    const std::string name(request.parameter("name"));
    planner::Stack stack = planner::read_stack(*store, name);
    if (stack.services.empty()) return fail(ErrorKind::not_found, "stack " + name + " not found");
    return list_of(std::move(stack.revisions), &revision_json);
  };
  co_return co_await read.send(exchange, select);
}

}  // namespace

const Routes kStackRoutes = {
    {"POST", "/skep/v1/stacks/{name}/deploy", &deploy_stack, Role::deploy, Fresh::required,
     kDeployBytesMax},
    {"POST", "/skep/v1/stacks/{name}/rollback", &roll_back_stack, Role::deploy, Fresh::required},
    {"GET", "/skep/v1/stacks/{name}/history", &stack_history, Role::read, Fresh::required},
};

}  // namespace skep::api
