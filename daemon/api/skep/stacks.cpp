// skep's own endpoints for stacks: deploy, rollback, stop and start (docs/reference/api.md#stacks).
//
// A deploy or rollback is first parsed and tried as a dry run (a *preview*) on a worker thread. It
// is sent to the leader only if the dry run succeeds and changes something.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "compose/translate.hpp"
#include "core/base/units.hpp"
#include "core/data/replicas.hpp"
#include "core/model/stack.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/files.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/scopes.hpp"
#include "core/rules/serving.hpp"
#include "core/rules/system_objects.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/view.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"
#include "core/update/slot_update.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/stack.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/service_specs.hpp"
#include "daemon/api/handler/subnet_rights.hpp"
#include "daemon/api/handler/volume_checks.hpp"
#include "daemon/api/skep/image_volumes.hpp"
#include "daemon/api/skep/shown_changes.hpp"
#include "daemon/api/skep/stack_images.hpp"
#include "daemon/api/status/facts.hpp"
#include "daemon/base/random_ids.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

// --- previews
//
// A preview is a dry run of a stack's deploy or rollback. It yields the request to send to the
// leader, and a description of the changes for the client.
//
// Each spec is completed as in an update of a single service. The request is then applied to a
// draft, with all the checks that the leader makes, and the draft is compared with the store. This
// scans whole tables, so run it on a snapshot, off the event loop.

struct StackPreview {
  model::StackChange change;
  std::string answer;  // JSON: docs/reference/api.md#stacks
  bool changes_something = false;
  std::vector<model::VolumeNews> news{};  // for the leader, before the change
};

nlohmann::json change_json(const char* kind, const std::string& name, const char* action) {
  return {{"Kind", kind}, {"Name", name}, {"Action", action}};
}

// Replaces network ids with names, and clears config and secret ids, for display. Objects that a
// dry run creates have temporary ids, which would mean nothing to the user.
model::ServiceSpec without_ids(const store::View& view, model::ServiceSpec spec) {
  for (model::NetworkAttachment& attachment : spec.task.networks) {
    const auto id = model::NetworkId::parse(attachment.target);
    if (const auto network = id ? view.network(*id) : nullptr)
      attachment.target = network->spec.name;
  }
  for (const model::FileKind* kind : model::kFileKinds) {
    for (model::FileReference& reference : spec.task.container.*kind->references)
      reference.id.clear();
  }
  return spec;
}

// Whether any task that should be running has an outdated spec. The service's update status can't
// answer this, because an update that is still unfinished may already have replaced all tasks.
bool has_outdated_tasks(const store::View& view, const model::Service& service) {
  update::Match match(view, service);
  bool found = false;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    found = found || (task->wanted() && match.outdated(*task));
  });
  return found;
}

// Describes what the deploy does to one service. `before` is null for a new service.
nlohmann::json service_change(const store::View& draft, const model::Service* before,
                              const model::Service& after, const StackValues& hidden) {
  if (!before) return change_json("service", after.name, "create");
  const bool replaced = before->id != after.id;
  if (!replaced && before->spec_version == after.spec_version)
    return change_json("service", after.name, "keep");
  const store::Row<model::ServiceSpec> old = draft.spec_of(*before), next = draft.spec_of(after);
  if (model::ServiceSpec adopted = *old; !replaced && adopted.owner != next->owner) {
    adopted.owner = next->owner;
    if (adopted == *next) return change_json("service", after.name, "keep");
  }
  nlohmann::json json = change_json("service", after.name,
                                    replaced        ? "replace"
                                    : *old == *next ? "retry"
                                                    : "update");
  if (after.job ? after.job->iteration == after.spec_version && !after.is_dormant()
                : replaced || update::replaces_tasks(old->task, next->task) ||
                      (after.rollout && has_outdated_tasks(draft, after)))
    json["Restarts"] = true;
  const nlohmann::json fields =
      shown_changes(without_ids(draft, *old), without_ids(draft, *next), hidden);
  if (!fields.empty()) json["Fields"] = fields;
  return json;
}

// Warns about writable mounts that a deploy drops. Fails if a bind mount would be replaced by an
// empty volume. That can happen with a Compose path such as ./data: Docker's CLI makes it a bind
// mount, but `skep stack deploy` makes it a volume if the user has no files there.
Status check_left_data(const model::ContainerSpec& before, const model::ContainerSpec& after,
                       std::vector<std::string>& warnings) {
  for (const model::Mount& old : before.mounts) {
    if (old.read_only || old.source.empty() ||
        std::ranges::count(after.mounts, old.source, &model::Mount::source) > 0)
      continue;
    const auto next = std::ranges::find(after.mounts, old.target, &model::Mount::target);
    if (old.type == model::MountType::bind && next != after.mounts.end() && next->volume &&
        next->volume->labels.contains(model::kStackFolderLabel)) {
      return fail(
          ErrorKind::conflict,
          "its data is in " + old.source +
              " on its node, and it would get an empty volume; write that path into the file");
    }
    warnings.push_back(old.source + " is no longer mounted; its data stays where it is");
  }
  return {};
}

// Whether both services write to one volume at the same path, as a service does before and after it
// is renamed.
bool has_same_data(const model::ServiceSpec& one, const model::ServiceSpec& other) {
  for (const model::Mount& a : one.task.container.mounts) {
    for (const model::Mount& b : other.task.container.mounts) {
      if (model::may_be_local(a) && !a.read_only && !b.read_only && a.source == b.source &&
          a.target == b.target)
        return true;
    }
  }
  return false;
}

// A folder's upload is named after its files, but its digest also depends on their times. So a lesser
// user's upload of the same files would restart the service. Keeps an administrator's upload instead.
void keep_trusted_uploads(const model::Cluster& cluster, const model::ServiceSpec& before,
                          model::ServiceSpec& spec) {
  const auto name_in = [](const std::string& image) { return image.substr(0, image.find('@')); };
  for (const model::Mount& old : before.task.container.mounts) {
    const std::string image = model::files_image_of(old);
    const model::StoredImage* stored =
        image.empty() ? nullptr : requests::find_stored_image(cluster.images, image);
    if (!stored || !stored->owner.empty()) continue;
    for (model::Mount& mount : spec.task.container.mounts) {
      if (name_in(model::files_image_of(mount)) == name_in(image))
        mount.volume->labels[model::kStackFilesLabel] = image;
    }
  }
}

// Completes `spec` with what a Compose file can't know about the running service, such as its
// replica count. `before` is the stored spec, or null. If the two are then equivalent, sets `spec`
// to `*before`, so that the deploy leaves the service unchanged.
Status settle_in_stack(const store::View& store, const docker_json::StackDeploy& deploy,
                       const model::ServiceSpec* before, model::ServiceSpec& spec,
                       std::vector<std::string>& warnings) {
  if (before && before->labels.contains(model::kImportName))
    return fail(ErrorKind::conflict,
                "it is being imported, and might start without its data; take over the swarm's "
                "machines first, or remove it");
  std::vector<std::string> own;
  if (before) SKEP_TRY(check_left_data(before->task.container, spec.task.container, own));
  if (before && before->mode.index() != spec.mode.index()) before = nullptr;
  if (before) spec.task.force_update = before->task.force_update;
  // An exported file names the digest, which is no change.
  if (before && before->labels.contains(model::kStackImageLabel) &&
      model::label_value(spec.labels, model::kStackImageLabel) == before->task.container.image)
    spec.labels[model::kStackImageLabel] = before->labels.at(model::kStackImageLabel);
  if (before && deploy.keeps_replicas.contains(spec.name))
    spec.mode = requests::as_started(*before).mode;
  SKEP_TRY(settle_spec(spec, before, store, own));
  if (before && before->task == spec.task && docker_json::spec_differences(*before, spec).empty()) {
    const std::string owner = before->owner.empty() ? spec.owner : before->owner;
    spec = *before;
    spec.owner = owner;
    return {};
  }
  for (const std::string& warning : own) warnings.push_back(spec.name + ": " + warning);
  return {};
}

// Refuses a deploy or a rollback that would create, change or remove a system object.
Status refuse_system_names(const model::StackChange& change) {
  for (const auto& one : change.services) SKEP_TRY(model::refuse_system_name(one.name));
  for (const auto& one : change.networks) SKEP_TRY(model::refuse_system_name(one.name));
  for (const auto& one : change.configs) SKEP_TRY(model::refuse_system_name(one.name));
  for (const auto& one : change.secrets) SKEP_TRY(model::refuse_system_name(one.name));
  for (const std::string& name : change.removed) SKEP_TRY(model::refuse_system_name(name));
  return {};
}

// Who asks for a change, and what a scoped user's is checked against.
struct Asker {
  const model::Principal& principal;
  const store::View& whole;
  model::WallTime now;
  const requests::RegistryAnswers* answers = nullptr;  // see requests::admit_change()
  const data::Sightings* seen = nullptr;               // only for a deploy
};

// The spec of the service that a deploy of `spec` would change, or null.
const model::ServiceSpec* present_spec(const store::View& store, const model::ServiceSpec& spec) {
  const store::Row<model::Service> service = store.service_by_name(spec.name);
  return service ? store.spec_of(*service).get() : nullptr;
}

// Checks what the services of a deploy mount. `after` is the whole store with that deploy.
Result<std::vector<model::VolumeNews>> admit_mounts(store::Draft& after, const Asker& asker,
                                                    const model::StackChange& change,
                                                    std::vector<std::string>& warnings) {
  std::vector<model::VolumeNews> all;
  if (!asker.seen) return all;
  base::RandomIds ids;
  for (const model::ServiceSpec& spec : change.services) {
    const model::ServiceSpec *before = present_spec(asker.whole, spec),
                             *stored = present_spec(after, spec);
    const auto news = data::admit_mounts(after, before, *stored, *asker.seen, ids);
    if (!news) return fail(news.error().within("service " + spec.name));
    all.insert(all.end(), news->begin(), news->end());
    if (const std::string why = data::note_on_replicas(after, before, *stored); !why.empty())
      warnings.push_back(spec.name + ": " + why);
  }
  return all;
}

constexpr const char* kOverlapNote =
    " starts its new task before it stops the old one, so its site stays up; if two mustn't run at "
    "once, as with a scheduler, set deploy.update_config.order to stop-first";

constexpr const char* kGapNote =
    " has files in an anonymous volume, as from its image's VOLUME line, so its old task stops "
    "first, and requests wait; if those files are only a cache, add the label "
    "skep.anonymous-volumes=remove";

bool has_unnamed_data(const store::View& store, const model::Service& service) {
  bool has = false;
  store.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    has |=
        !task->ended() && (!task->status.anonymous_volumes.empty() || task->status.has_image_files);
  });
  return has;
}

// Whether a revision of the stack has replaced the service's tasks before, start-first by default.
bool has_overlapped(const requests::Stack& stack, const std::string& service) {
  const model::ServiceSpec* last = nullptr;
  for (const auto& revision : stack.revisions) {
    const model::ServiceSpec* spec = revision->spec_of(service);
    if (spec && last && revision->deploy.begun_at &&
        update::replaces_tasks(last->task, spec->task) &&
        model::starts_first_by_default(*spec, model::Direction::update))
      return true;
    last = spec;
  }
  return false;
}

// Adds what to know about a service that a deploy gives new tasks.
void note_update(const store::View& after, const requests::Stack& before,
                 const model::Service& service, nlohmann::json& notes) {
  const store::Row<model::ServiceSpec> spec = after.spec_of(service);
  const auto* mode = std::get_if<model::Replicated>(&spec->mode);
  if (spec->settings.is_stopped) return;
  if (mode && mode->replicas == 0) {
    notes += service.name + " has 0 replicas, so this deploy doesn't try its new version";
  } else if (update::starts_first_by_default(after, service) &&
             !has_overlapped(before, service.name)) {
    notes += service.name + (has_unnamed_data(after, service) ? kGapNote : kOverlapNote);
  }
}

// `present` is the service before the rollback, or null.
void warn_of_rollback(const store::View& store, const model::Service* present,
                      const model::Service& service, const model::ServiceSpec& spec,
                      std::vector<std::string>& warnings) {
  if (service.job && !service.is_scheduled())
    warnings.push_back("the job " + spec.name +
                       " is stopped and isn't run again, and what it did isn't undone");
  if (present && update::converting_spec(store, *present, spec))
    warnings.push_back(
        spec.name + " gets its former image, although the present one may have converted its data");
}

// One service's command may have the password of another.
StackValues values_of(const store::View& store, const requests::Stack& before,
                      const model::StackChange& change) {
  StackValues values;
  for (const auto& [name, service] : before.services) {
    for (const auto& spec : store.specs_of(service->id)) values.add(*spec);
  }
  for (const model::ServiceSpec& spec : change.services) values.add(spec);
  return values;
}

// Applies `change` to an uncommitted view of the store (store::Draft) as a dry run, and describes
// the result. Fails like preview_deploy().
Result<StackPreview> preview_change(const store::View& store, const Asker& asker,
                                    model::StackChange change, std::vector<std::string> warnings) {
  const model::Principal& principal = asker.principal;
  SKEP_TRY(refuse_system_names(change));
  // A stop and a start give no service anything new.
  if (principal.scope && change.reason.empty())
    SKEP_TRY(requests::admit_change(asker.whole, principal, change, asker.answers));
  change.user = principal.name;
  store::Draft draft(store);
  base::RandomIds ids;
  SKEP_TRY(requests::change_stack(draft, change, ids, asker.now));
  store::Draft among_all(asker.whole);
  if (principal.scope)
    SKEP_TRY(requests::change_stack(among_all, change, ids, asker.now)
                 .map_error(&requests::without_names));
  requests::Stack before = requests::read_stack(store, change.stack);
  const requests::Stack after = requests::read_stack(draft, change.stack);

  const StackValues hidden = values_of(store, before, change);

  nlohmann::json json;
  json["Notes"] = nlohmann::json::array();
  nlohmann::json& changes = json["Changes"];
  for (const auto& one : change.networks) changes += change_json("network", one.name, "create");
  for (const auto& one : change.configs) changes += change_json("config", one.name, "create");
  for (const auto& one : change.secrets) changes += change_json("secret", one.name, "create");
  for (const std::string& name : change.removed) {
    changes += change_json("service", name, "remove");
    if (const auto service = store.service_by_name(name))
      warn_of_heirs(draft, *store.spec_of(*service), warnings);
  }
  bool switches = !change.removed.empty();
  for (const model::ServiceSpec& spec : change.services) {
    const model::Service& service = *after.services.at(spec.name);
    changes += service_change(draft, before.services[spec.name].get(), service, hidden);
    const std::string action = changes.back()["Action"];
    if (action == "keep") continue;
    switches = switches || action != "retry";
    if (action == "update" && changes.back().contains("Restarts") && change.rollback_to == 0)
      note_update(draft, before, service, json["Notes"]);
    Status may = model::may_use_host(principal, model::host_access(spec));
    if (const auto& present = before.services[spec.name]; may && present)
      may = may_change_service(principal, store, *present);
    if (const auto& present = before.services[spec.name]; may)
      may = may_steer_group(principal, draft, spec,
                            present ? store.spec_of(*present).get() : nullptr);
    if (!may) return fail(may.error().within("service " + spec.name));
    if (change.rollback_to != 0)
      warn_of_rollback(store, before.services[spec.name].get(), service, spec, warnings);
  }
  if (change.rollback_to == 0 && change.reason.empty() &&
      std::ranges::any_of(change.services, &needs_vetting))
    SKEP_TRY(vet_change(store, draft, principal));
  const bool changes_something = !draft.empty();
  SKEP_TRY_ASSIGN(std::vector<model::VolumeNews> news,
                  admit_mounts(principal.scope ? among_all : draft, asker, change, warnings));
  for (const scheduler::PlacementGroup& group : scheduler::groups_in(draft, change.stack)) {
    if (const scheduler::GroupSite site = scheduler::site_of(draft, group); site.other_data)
      warnings.push_back(group.names() + " can't run on one node yet: " + site.why_apart(draft));
  }
  json["Revision"] = after.newest();
  json["Before"] = after.newest() - (switches ? 1 : 0);
  json["RollbackTo"] = change.rollback_to;
  json["Base"] = std::to_string(change.base);
  json["Warnings"] = warnings;
  json["KnownNotes"] =
      before.revisions.empty() ? std::vector<std::string>() : before.revisions.back()->notes;
  return StackPreview{std::move(change), json_text(json), changes_something, std::move(news)};
}

// Refuses a file that asks for what skep can't do, unless its stack has never been deployed without that.
Status check_unmet(const requests::Stack& stack, const std::vector<std::string>& unmet) {
  const bool is_strict =
      stack.services.empty() ||
      (!stack.revisions.empty() &&
       std::ranges::count(stack.revisions.back()->notes, std::string(compose::kNothingUnmet)) > 0);
  if (unmet.empty() || !is_strict) return {};
  return fail(ErrorKind::invalid, unmet.front());
}

// Dry-runs a deploy whose image tags have been resolved; `warnings` come from resolving them.
// Errors: denied (a changed service needs an administrator), and those of
// core/requests/stack_requests.hpp.
Result<StackPreview> preview_deploy(const store::View& store, const Asker& asker,
                                    docker_json::StackDeploy deploy,
                                    std::vector<std::string> warnings) {
  model::StackChange& change = deploy.change;
  SKEP_TRY_ASSIGN(const std::vector<std::string> more, requests::plan_deploy(store, change));
  warnings.insert(warnings.end(), more.begin(), more.end());
  const requests::Stack stack = requests::read_stack(store, change.stack);
  SKEP_TRY(check_unmet(stack, deploy.unmet));
  warnings.insert(warnings.end(), deploy.unmet.begin(), deploy.unmet.end());
  auto others = stack.services;
  for (model::ServiceSpec& spec : change.services) {
    const auto present = others.extract(spec.name);
    const auto before = present ? store.spec_of(*present.mapped()) : nullptr;
    if (before && asker.principal.role != Role::admin)
      keep_trusted_uploads(*asker.whole.cluster(), *before, spec);
    const Status settled = settle_in_stack(store, deploy, before.get(), spec, warnings);
    if (!settled) return fail(settled.error().within("service " + spec.name));
  }
  for (const std::string& name : deploy.keep) others.erase(name);
  for (const auto& [name, service] : others) {
    if (deploy.prune) {
      change.removed.push_back(name);
      continue;
    }
    for (const model::ServiceSpec& spec : change.services) {
      if (store.service_by_name(spec.name) || !has_same_data(spec, *store.spec_of(*service)))
        continue;
      return fail(ErrorKind::conflict,
                  spec.name + " would write to the volume of " + name +
                      ", which isn't in the file; add --prune if it was renamed");
    }
    warnings.push_back(name + " isn't in the file, and stays; --prune removes it");
  }
  return preview_change(store, asker, std::move(change), std::move(warnings));
}

// --- handlers

// The size limit for a deploy's body. It is large because the body has all of the stack's configs
// and secrets in base64, even unchanged ones.
constexpr uint64_t kDeployBytesMax = 16 << 20;

using PlanStack = std::function<Result<StackPreview>(const store::View&, Asker)>;

Answer switch_stack(Context& context, const Request& request, const PlanStack& plan) {
  SKEP_CO_TRY(model::may_use_stack(request.principal, request.parameter("name")));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  StackPreview preview;
  const auto work = [&, now = context.options.now()]() -> Status {
    SKEP_TRY_ASSIGN(preview, plan(*store, {request.principal, read.whole_store(), now}));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(work));
  const std::string name = preview.change.stack;
  if (const std::string_view base = request.query_value("base");
      !base.empty() && base != std::to_string(preview.change.base))
    co_return fail(ErrorKind::conflict,
                   "stack " + name + " was changed since the preview; preview it again");
  if (preview.change.rollback_to == 0 && preview.change.reason.empty())
    SKEP_CO_TRY(co_await refuse_closed_ports(context, preview.change.services));
  if (const std::string_view text = request.query_value("timeout"); !text.empty()) {
    preview.change.timeout = model::parse_duration(text).value_or(model::Nanoseconds());
    if (preview.change.timeout.count() <= 0 || preview.change.timeout > std::chrono::years(1))
      co_return fail(ErrorKind::invalid,
                     "query timeout: expected a duration up to 8760h, such as 10m");
  }
  Response answer = Response::json(std::move(preview.answer));
  if (request.query_flag("dry-run")) co_return std::move(answer).about("dry-run", "true");
  SKEP_CO_TRY(co_await tell_of_volumes(context, std::move(preview.news)));
  if (preview.changes_something)
    SKEP_CO_TRY(co_await api::write(context, std::move(preview.change)));
  co_return answer;
}

Answer deploy_stack(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(model::may_use_stack(request.principal, request.parameter("name")));
  docker_json::StackDeploy deploy;
  LargeRead read = co_await LargeRead::begin(context);
  const auto parse = [&]() -> Status {
    SKEP_TRY_ASSIGN(deploy, docker_json::parse_stack_deploy(request.body));
    deploy.change.stack = request.parameter("name");
    deploy.change.goes_back = !request.query_flag("no-rollback");
    deploy.awaits_builds = request.query_flag("dry-run");
    return requests::check_stack_bounds(deploy.change);
  };
  SKEP_CO_TRY(co_await read.run(parse));
  requests::RegistryAnswers answers;
  SKEP_CO_TRY_ASSIGN(std::vector<std::string> warnings,
                     co_await pin_images(context, request.principal, deploy, answers));
  SKEP_CO_TRY(co_await add_image_volumes(context, request, deploy));
  SKEP_CO_TRY_ASSIGN(const store::View* whole, need_whole_store(context));
  std::set<std::string> sought;
  for (const model::ServiceSpec& spec : deploy.change.services)
    sought.merge(data::names_to_seek(*whole, present_spec(*whole, spec), spec));
  SKEP_CO_TRY_ASSIGN(const data::Sightings seen, co_await search_nodes(context, std::move(sought)));
  const Status keeps_data = co_await refuse_loss_of_data(context, deploy.change.services, seen);
  const std::vector<std::string> external = deploy.external_volumes;
  const PlanStack plan = [&](const store::View& store, Asker asker) -> Result<StackPreview> {
    const SubnetBounds bounds = overlay_bounds(store, context.options.bridge_pools);
    for (const model::NetworkSpec& network : deploy.change.networks) {
      if (store.network_by_name(network.name)) continue;
      const Result<std::string> warning = check_chosen_subnets(request.principal, network, bounds);
      if (!warning) return fail(warning.error().within("network " + network.name));
      if (!warning->empty()) warnings.push_back(*warning);
    }
    if (!request.query_flag("dry-run")) asker.answers = &answers;  // a build may be yet to come
    asker.seen = &seen;
    Result<StackPreview> preview = preview_deploy(store, asker, std::move(deploy), warnings);
    // These come after the check of rights, or a scoped user could probe for others' volumes.
    if (preview) SKEP_TRY(keeps_data);
    if (preview) SKEP_TRY(check_external_volumes(asker.whole, external, seen));
    return preview;
  };
  co_return co_await switch_stack(context, request, plan);
}

// The revision number in the query parameter `key`, or 0 if there is none.
Result<uint64_t> queried_revision(const Request& request, const std::string& key) {
  SKEP_TRY_ASSIGN(const std::optional<int64_t> number, request.query_number(key));
  if (number.value_or(1) < 1) return fail(ErrorKind::invalid, "revisions are counted from 1");
  return static_cast<uint64_t>(number.value_or(0));
}

Answer roll_back_stack(Context& context, const Request& request, Exchange&) {
  const PlanStack plan = [&](const store::View& store, Asker asker) -> Result<StackPreview> {
    const std::string name(request.parameter("name"));
    SKEP_TRY_ASSIGN(const uint64_t from, queried_revision(request, "from"));
    SKEP_TRY_ASSIGN(const uint64_t to, queried_revision(request, "to"));
    SKEP_TRY_ASSIGN(model::StackChange change, requests::plan_rollback(store, name, to));
    if (from != 0 && from != requests::read_stack(store, name).newest())
      return fail(
          ErrorKind::conflict,
          "stack " + name + " was deployed again in the meantime; see `skep stack history`");
    const requests::RegistryAnswers none;
    asker.answers = &none;
    std::vector<std::string> warnings;
    if (to == 0 && change.rollback_to == requests::read_stack(store, name).newest())
      warnings.push_back(
          fmt::format("this undoes only what was changed by hand since revision {}; a second "
                      "rollback undoes that deploy",
                      change.rollback_to));
    for (const auto& revision : requests::read_stack(store, name).revisions) {
      for (size_t i = 0; revision->number == change.rollback_to && i < change.services.size(); ++i)
        warn_of_kept_labels(revision->services[i], change.services[i], warnings);
      if (revision->number > change.rollback_to && !revision->deploy.backup.empty())
        warnings.push_back(fmt::format(
            "the data stays as it is; for that from before revision {}, run `skep backup restore "
            "--stack {} --backup {} --replace`",
            revision->number, name, revision->deploy.backup));
    }
    return preview_change(store, asker, std::move(change), warnings);
  };
  co_return co_await switch_stack(context, request, plan);
}

template <requests::StackState Wanted>
Answer set_stack_state(Context& context, const Request& request, Exchange&) {
  const PlanStack plan = [&](const store::View& store, Asker asker) -> Result<StackPreview> {
    SKEP_TRY_ASSIGN(model::StackChange change,
                    requests::plan_state(store, request.parameter("name"), Wanted));
    return preview_change(store, asker, std::move(change), {});
  };
  co_return co_await switch_stack(context, request, plan);
}

}  // namespace

const Routes kStackRoutes = {
    {"POST", "/skep/v1/stacks/{name}/deploy", &deploy_stack, kStackDeploy, Fresh::required,
     kDeployBytesMax},
    {"POST", "/skep/v1/stacks/{name}/rollback", &roll_back_stack, kStackDeploy, Fresh::required},
    {"POST", "/skep/v1/stacks/{name}/stop", &set_stack_state<requests::StackState::stopped>,
     kStackDeploy, Fresh::required},
    {"POST", "/skep/v1/stacks/{name}/start", &set_stack_state<requests::StackState::started>,
     kStackDeploy, Fresh::required},
};

}  // namespace skep::api
