// Stored images come first. The other tags are looked up at their registries, several at a time.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/stack_images.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/platforms.hpp"
#include "daemon/api/handler/service_specs.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::api {
namespace {

constexpr size_t kLookupsAtOnce = 8;
// A registry that is silent or busy is asked again for this long, after pauses that double.
constexpr std::chrono::seconds kLookupPatience{15};

bool is_outage(const Error& error) {
  return error.kind == ErrorKind::unavailable || error.kind == ErrorKind::busy ||
         error.kind == ErrorKind::deadline || error.kind == ErrorKind::plugin_lost;
}

// The image tags of one stack deploy that must be resolved to digests at a registry.
struct TagLookups {
  struct Tag {
    // For each service that uses this image tag: its new task template and its current spec.
    std::vector<std::pair<model::TaskSpec*, store::Row<model::ServiceSpec>>> users;
    Result<agent::RemoteImage> found;
  };
  std::map<std::pair<std::string, std::string>, Tag> tags;  // by image and login
  decltype(tags)::iterator next;
  base::MonoTime give_up_at = base::mono_time() + kLookupPatience;
};

// Resolves image tags from `lookups` until none is left. It shares ownership of `lookups`, because
// it may outlive a cancelled request.
asio::awaitable<void> look_up_tags(agent::Images& images, std::shared_ptr<TagLookups> lookups) {
  while (lookups->next != lookups->tags.end()) {
    const auto tag = lookups->next++;
    const auto login = parse_registry_auth(tag->first.second).value_or(std::nullopt);
    Result<agent::RemoteImage>& found = tag->second.found;
    const bool is_fixed = tag->first.first.find('@') != std::string::npos;
    for (std::chrono::seconds pause(1);; pause *= 2) {
      found = co_await images.resolve(tag->first.first, login);
      if (found || is_fixed || !is_outage(found.error()) ||
          base::mono_time() + pause > lookups->give_up_at)
        break;
      co_await async::sleep_for(pause);
    }
  }
}

// Whether a rollback of the stack has taken the stored image `digest` from the service, and nobody has
// built or pushed it again since.
bool was_rolled_back(const store::View& store, const model::ServiceSpec& present,
                     const std::string& digest) {
  const auto has_it = [&](const model::ServiceSpec& spec) {
    return spec.name == present.name && spec.task.container.image.ends_with("@" + digest);
  };
  if (has_it(present)) return false;
  model::WallTime pushed_at;
  for (const model::StoredImage& image : store.cluster()->images) {
    if (image.digest == digest) pushed_at = std::max(pushed_at, image.pushed_at);
  }
  bool had_it = false;
  for (const auto& revision : requests::read_stack(store, present.owner).revisions) {
    const bool has = std::ranges::any_of(revision->services, has_it);
    if (had_it && !has && revision->rollback_to != 0 && revision->meta.created_at > pushed_at)
      return true;
    had_it = has;
  }
  return false;
}

// Pins the task's image to the digest in `found`, the result of a registry lookup. Also takes the
// platforms from `found`, unless the user chose some. As an exception, keeps the platform list of
// the previous spec, `before`, if that spec has the same digest and allows every platform in
// `found`. Docker's client may have written the same platforms differently, which must not look
// like a change.
void pin_for_stack(model::TaskSpec& task, const agent::RemoteImage& found,
                   const model::ServiceSpec* before) {
  const auto was_allowed = [&](const agent::RemoteImage::Platform& one) {
    return one.architecture == "arm" || !before->task.placement ||
           model::allows_platform(before->task.placement->platforms, {one.architecture, one.os});
  };
  if (before && before->task.container.image.ends_with("@" + found.digest) &&
      std::ranges::all_of(found.platforms, was_allowed) && keep_digest(&before->task, task))
    return;
  const std::optional<model::Placement> chosen = task.placement;
  task.container.image =
      model::familiar_image_name(model::full_image_name(task.container.image));  // with :latest
  pin_image(task, found);
  if (chosen && !chosen->platforms.empty()) task.placement = chosen;
}

// The stack whose build of `image` the service is to run. One that has none of its own takes another's, and stays
// with that one's builds.
Result<std::string> builder_of(const model::Cluster& cluster, const std::string& image,
                               const std::string& stack, const model::ServiceSpec* before) {
  std::set<std::string> builders;
  std::string followed;
  for (const model::StoredImage& one : cluster.images) {
    if (one.name != model::full_image_name(image) || (!one.owner.empty() && one.owner != stack))
      continue;
    if (!one.replaced && (one.built_for.empty() || one.built_for == stack)) return stack;
    if (!one.replaced) builders.insert(one.built_for);
    if (before && before->task.container.image.ends_with("@" + one.digest))
      followed = one.built_for;
  }
  if (builders.size() <= 1) return builders.empty() ? stack : *builders.begin();
  if (builders.contains(followed)) return followed;
  return fail(ErrorKind::conflict,
              "the stacks " + model::join({builders.begin(), builders.end()}, " and ") +
                  " each have their own build of " + image +
                  "; give this service `build` too, or a digest of `skep image ls --cluster`");
}

// Fails unless the deploy can do without the registry's word.
Status check_lookup_is_needless(const Error& why, const model::TaskSpec& task,
                                const model::ServiceSpec* before) {
  const std::string& image = task.container.image;
  model::TaskSpec trial = task;
  // Without a digest, each node asks for itself, and may have a login or an image that the manager lacks.
  const bool is_refused = why.kind == ErrorKind::denied || why.kind == ErrorKind::not_found;
  const bool would_be_stale = is_refused && before && keep_digest(&before->task, trial);
  if (image.find('@') != image.npos || !(is_outage(why) || would_be_stale)) return {};
  return fail(ErrorKind::conflict,
              "image " + image + " could not be looked up (" + why.message +
                  "), so nothing was changed; try again" +
                  (is_refused ? " with --with-registry-auth" : "") +
                  ", or keep the images that the stack has with --resolve-image never");
}

}  // namespace

asio::awaitable<Result<std::vector<std::string>>> pin_images(Context& context,
                                                             const model::Principal& principal,
                                                             docker_json::StackDeploy& deploy,
                                                             requests::RegistryAnswers& answers) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const auto lookups = std::make_shared<TagLookups>();
  std::set<std::string> warnings;
  for (model::ServiceSpec& spec : deploy.change.services) {
    model::TaskSpec& task = spec.task;
    const std::string image = task.container.image;
    spec.labels[model::kStackLabel] = spec.owner = deploy.change.stack;
    const store::Row<model::Service> service = store->service_by_name(spec.name);
    const store::Row<model::ServiceSpec> before = service ? store->spec_of(*service) : nullptr;
    SKEP_CO_TRY(login_is_usable(task.registry_auth));
    if (before && task.registry_auth.empty())
      task.registry_auth = inherited_login(principal, before->task, image);
    const bool fixed = image.find('@') != std::string::npos || model::is_image_id(image);
    const bool follows_tag =
        deploy.resolve_image == "always" && std::ranges::count(deploy.keeps_digest, spec.name) == 0;
    if (before && (fixed || !follows_tag) &&
        (keep_digest(&before->task, task) || before->task.container.image == image))
      continue;
    if (model::is_image_id(image)) continue;
    const bool is_built = std::ranges::count(deploy.built, image) > 0;
    const Result<std::string> builder =
        is_built || fixed ? spec.owner
                          : builder_of(*store->cluster(), image, spec.owner, before.get());
    if (!builder) co_return fail(builder.error().within("service " + spec.name));
    if (const auto held =
            resolve_stored_image(store, image, stack_for_images(principal, spec), *builder)) {
      if (before && was_rolled_back(*store, *before, held->digest) &&
          keep_digest(&before->task, task)) {
        warnings.insert("the newest build of " + image + " was rolled back, so " + spec.name +
                        " keeps its image; to try again, build or push it anew");
      } else {
        pin_for_stack(task, *held, before.get());
      }
    } else if (deploy.resolve_image != "never" && !(is_built && deploy.awaits_builds)) {
      lookups->tags[{image, task.registry_auth}].users.emplace_back(&task, before);
    }
  }
  lookups->next = lookups->tags.begin();
  async::CoroutineGroup group(context.loop.get_executor());
  for (size_t i = 0; i < kLookupsAtOnce; ++i) group.start(look_up_tags(context.images, lookups));
  co_await group.done();
  for (const auto& [key, tag] : lookups->tags) {
    for (const auto& [task, before] : tag.users) {
      if (tag.found) {
        pin_for_stack(*task, *tag.found, before.get());
      } else {
        SKEP_CO_TRY(check_lookup_is_needless(tag.found.error(), *task, before.get()));
        warnings.insert(without_lookup(tag.found.error(), before ? &before->task : nullptr, *task));
      }
      answers[task->container.image] = tag.found.map([](const auto&) {});
    }
  }
  co_return std::vector(warnings.begin(), warnings.end());
}

}  // namespace skep::api
