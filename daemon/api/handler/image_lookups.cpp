// Pins a service's image: turns "nginx:1.27" in its spec into "nginx:1.27@sha256:...", so that all
// nodes run the same image, and records the platforms (OS and architecture) that the image
// supports. If the registry couldn't be asked for the digest, an updated service keeps its old one.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/image_lookups.hpp"

#include <algorithm>

#include "core/requests/image_requests.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/roles.hpp"
#include "daemon/api/docker_json/docker_json.hpp"

namespace skep::api {
namespace {

// Before a client updates a service, it asks us to look up the image's digest in the registry. A
// failed lookup is remembered for this long, so that the update can keep the service's old digest.
// The time allows for a leader election that delays the update.
constexpr std::chrono::seconds kFailureLifetime{30};
constexpr size_t kFailuresMax = 256;

bool is_pinned(const model::TaskSpec& task) {
  return task.container.image.find('@') != std::string::npos;
}

std::vector<model::Platform> platforms_of(const model::TaskSpec& task) {
  return task.placement ? task.placement->platforms : std::vector<model::Platform>();
}

void set_platforms(model::TaskSpec& task, std::vector<model::Platform> platforms) {
  if (!task.placement && !platforms.empty()) task.placement.emplace();
  if (task.placement) task.placement->platforms = std::move(platforms);
}

// Corrects the placement platforms in an updated spec. Clients get them by looking the image up in
// its registry, and may send wrong ones:
// - Without a lookup, `docker stack deploy` sends none, a change that would replace every task. So
//   if the image is unchanged, the old platforms are put back.
// - Without a lookup, or if it finds no platforms, `docker service update` sends those of the old
//   image. So if the image has changed, they are cleared.
void follow_digest(const model::TaskSpec& before, const std::deque<std::string>& without_platforms,
                   model::TaskSpec& task) {
  if (!is_pinned(before)) return;
  const bool same = model::full_image_name(before.container.image) ==
                    model::full_image_name(task.container.image);
  if (same && platforms_of(task).empty()) set_platforms(task, platforms_of(before));
  const std::string digest = task.container.image.substr(task.container.image.find('@') + 1);
  const bool unknown = !is_pinned(task) || std::ranges::count(without_platforms, digest) > 0;
  if (!same && unknown && platforms_of(task) == platforms_of(before)) set_platforms(task, {});
}

}  // namespace

Result<std::optional<agent::RegistryAuth>> parse_registry_auth(const std::string& header) {
  SKEP_TRY_ASSIGN(docker_json::RegistryLogin login, docker_json::parse_registry_login(header));
  if (login.anonymous()) return std::optional<agent::RegistryAuth>{};
  return std::optional(agent::RegistryAuth{std::move(login.username), std::move(login.password),
                                           std::move(login.server_address),
                                           std::move(login.identity_token)});
}

std::optional<agent::RemoteImage> resolve_stored_image(const store::View* store,
                                                       const std::string& reference,
                                                       std::string_view stack,
                                                       std::string_view builder) {
  const store::Row<model::Cluster> cluster = store ? store->cluster() : nullptr;
  const auto* stored =
      cluster ? requests::find_stored_image(cluster->images, reference, stack, builder) : nullptr;
  if (!stored) return std::nullopt;
  agent::RemoteImage found{stored->digest, stored->media_type, stored->manifest_size, {}};
  for (const model::PlatformManifest& one : stored->platforms)
    found.platforms.push_back({"linux", one.architecture, ""});
  return found;
}

std::string_view stack_for_images(const model::Principal& principal,
                                  const model::ServiceSpec& spec) {
  const bool is_root = principal.role == model::Role::admin && !model::host_access(spec).empty();
  return is_root ? std::string_view() : spec.owner;
}

void pin_stored_image(const store::View& store, const model::TaskSpec* before,
                      model::TaskSpec& task, std::string_view stack) {
  if (before && before->container.image == task.container.image) return;
  // Check whether the client sent the new image's platforms. A client that didn't look the image up
  // in a registry sends either no platforms or those of the old image.
  const bool has_platforms =
      !platforms_of(task).empty() && (!before || platforms_of(task) != platforms_of(*before));
  if (is_pinned(task) && has_platforms) return;
  auto stored = resolve_stored_image(&store, task.container.image, stack, stack);
  if (!stored) stored = resolve_stored_image(&store, task.container.image, stack);
  if (stored) pin_image(task, *stored);
}

// Writes the digest and the platforms exactly as Docker's clients would, so that a later deploy by
// such a client produces an identical spec.
void pin_image(model::TaskSpec& task, const agent::RemoteImage& found) {
  if (!is_pinned(task)) task.container.image += "@" + found.digest;
  std::vector<model::Platform> platforms;
  for (const agent::RemoteImage::Platform& one : found.platforms) {
    platforms.push_back(
        {.architecture = one.architecture == "arm" ? "" : one.architecture, .os = one.os});
  }
  set_platforms(task, std::move(platforms));
}

bool keep_digest(const model::TaskSpec* before, model::TaskSpec& task) {
  const std::string wanted = model::full_image_name(task.container.image);
  const std::string recorded = before ? model::full_image_name(before->container.image) : "";
  if (is_pinned(task) ? recorded != wanted : !recorded.starts_with(wanted + "@")) return false;
  task.container.image = before->container.image;
  if (platforms_of(task).empty()) set_platforms(task, platforms_of(*before));
  return true;
}

std::string without_lookup(const Error& why, const model::TaskSpec* before, model::TaskSpec& task) {
  const std::string& image = task.container.image;
  const std::string start = "image " + image + " could not be looked up (" + why.message + "), so ";
  if (is_pinned(task)) return start + "its platforms are unknown";
  if (!keep_digest(before, task)) return start + "no digest is recorded";
  return start + "the service keeps its digest " + image.substr(image.find('@') + 1);
}

void ImageLookups::note_failure(const std::string& image, Error error) {
  if (image.find('@') != std::string::npos || model::is_image_id(image))
    return;  // a digest or an id needs no lookup
  if (failures_.size() == kFailuresMax) failures_.pop_front();
  failures_.push_back({model::full_image_name(image), std::move(error), base::mono_time()});
}

void ImageLookups::note_success(const std::string& image, const agent::RemoteImage& found) {
  const std::string name = model::full_image_name(image);
  std::erase_if(failures_, [&](const Failure& failure) { return failure.image == name; });
  std::erase(without_platforms_, found.digest);
  if (!found.platforms.empty()) return;
  if (without_platforms_.size() == kFailuresMax) without_platforms_.pop_front();
  without_platforms_.push_back(found.digest);
}

std::optional<Error> ImageLookups::take_failure(const std::string& image) {
  const base::MonoTime oldest = base::mono_time() - kFailureLifetime;
  while (!failures_.empty() && failures_.front().at < oldest) failures_.pop_front();
  const auto found = std::ranges::find(failures_, model::full_image_name(image), &Failure::image);
  if (found == failures_.end()) return std::nullopt;
  Error error = std::move(found->error);
  failures_.erase(found);
  return error;
}

boost::asio::awaitable<std::vector<std::string>> ImageLookups::complete(
    agent::Images& images, const model::TaskSpec* before, model::TaskSpec* task) {
  const std::string image = task->container.image;
  std::optional<Error> failure = take_failure(image);
  const Result<std::optional<agent::RegistryAuth>> auth = parse_registry_auth(task->registry_auth);
  // If the registry refused to tell the client the image's digest, ask again with the service's
  // registry credentials. That may succeed, because a client asks anonymously unless it is run with
  // --with-registry-auth. Some registries refuse by answering "not found".
  const bool refused =
      failure && (failure->kind == ErrorKind::denied || failure->kind == ErrorKind::not_found);
  if (refused && before != nullptr && auth && *auth) {
    const Result<agent::RemoteImage> found = co_await images.resolve(image, *auth);
    if (found) pin_image(*task, *found);
    failure = found ? std::nullopt : std::optional(found.error());
  }
  std::vector<std::string> warnings;
  if (failure) warnings.push_back(without_lookup(*failure, before, *task));
  if (before != nullptr) follow_digest(*before, without_platforms_, *task);
  co_return warnings;
}

}  // namespace skep::api
