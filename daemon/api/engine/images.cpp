// The endpoints that list, pull, inspect and remove this node's images. Also the endpoints that
// query a registry for the client, to look up a tag's digest or to check a login.
//
// A pull of a malformed image name gets an HTTP error. Any other pull returns 200 immediately and
// reports failures in its progress stream, as clients expect.
// SPDX-License-Identifier: Apache-2.0
#include <fnmatch.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/base/base64.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/host_facts.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/progress_lines.hpp"
#include "daemon/api/views/image_view.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

// Removes from `image` the names that don't match the filter `reference`, and returns false if none
// matches. Listing the other names would be dangerous, because scripts pass every listed name to
// `docker rmi`. The filter "httpd" matches all tags of httpd; shell patterns such as "http*" and
// "httpd:2.[45]" work too.
bool keep_wanted_names(const Filters& filters, agent::Image& image) {
  const auto is_unwanted = [&filters](const std::string& name) {
    const std::string repository = name.substr(0, std::min(name.find('@'), name.rfind(':')));
    return !filters.allows("reference", [&](const std::string& wanted) {
      return fnmatch(wanted.c_str(), name.c_str(), FNM_PATHNAME) == 0 ||
             fnmatch(wanted.c_str(), repository.c_str(), FNM_PATHNAME) == 0;
    });
  };
  std::erase_if(image.tags, is_unwanted);
  std::erase_if(image.digests, is_unwanted);
  return !filters.has("reference") || !image.tags.empty() || !image.digests.empty();
}

// The creation time of the image named by before= or since=, or nullopt if the filter isn't used.
asio::awaitable<Result<std::optional<model::WallTime>>> made_at(Context& context,
                                                                const Filters& filters,
                                                                std::string_view filter) {
  std::optional<model::WallTime> time;
  for (const std::string& reference : filters.values(filter)) {
    SKEP_CO_TRY_ASSIGN(const agent::Image image, co_await context.images.find(reference));
    time = image.created_at;
  }
  co_return time;
}

Answer list_images(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(
      const Filters filters,
      Filters::parse(request, {"dangling", "label", "reference", "before", "since"}));
  SKEP_CO_TRY_ASSIGN(const std::optional<model::WallTime> before,
                     co_await made_at(context, filters, "before"));
  SKEP_CO_TRY_ASSIGN(const std::optional<model::WallTime> since,
                     co_await made_at(context, filters, "since"));
  SKEP_CO_TRY_ASSIGN(const std::optional<bool> dangling, filters.truth("dangling"));
  SKEP_CO_TRY_ASSIGN(std::vector<agent::Image> images, co_await context.images.list());
  const auto fits = [&](const agent::Image& image) {
    return (!before || image.created_at < *before) && (!since || image.created_at > *since) &&
           filters.allows_label("label", image_labels(image)) &&
           (!dangling || *dangling == (image.tags.empty() && image.digests.empty()));
  };
  const auto select = [&] {
    std::vector<agent::Image> chosen;
    for (agent::Image& image : images) {
      if (fits(image) && keep_wanted_names(filters, image)) chosen.push_back(std::move(image));
    }
    return list_of(std::move(chosen),
                   [](const agent::Image& image) { return json_text(image_summary(image)); });
  };
  LargeRead read = co_await LargeRead::begin(context);
  co_return co_await read.send(exchange, select);
}

Answer inspect_image(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const agent::Image image,
                     co_await context.images.find(request.parameter("name")));
  // Use the parser that sorts keys: the order-preserving parser takes quadratic time, and an image
  // may have 100 000 labels or ports.
  Json config = parse_json(image.config_json);
  if (!config.is_object()) config = Json::object();
  if (request.principal.role == Role::read) config.erase("Env");
  Json json = {{"Id", image.id},
               {"RepoTags", Json(image.tags)},
               {"RepoDigests", Json(image.digests)},
               {"Parent", ""},
               {"Comment", ""},
               {"Created", model::time_text(image.created_at)},
               {"Author", ""},
               {"Config", config},
               {"ContainerConfig", config},  // Compose 1.29 can't recreate a container without it
               {"Architecture", image.architecture},
               {"Os", image.os},
               {"Size", image.size},
               {"GraphDriver", Json{{"Name", "containerd"}, {"Data", nullptr}}},
               {"RootFS", Json{{"Type", "layers"}, {"Layers", Json(image.layers)}}},
               {"Metadata", Json{{"LastTagTime", model::time_text({})}}}};
  co_return Response::json(json_text(json));
}

// Rejects unimplemented options instead of silently pulling a different image.
Status can_be_pulled(const Request& request) {
  if (!request.query_value("fromSrc").empty()) {
    return fail(ErrorKind::unimplemented, "not implemented yet: importing an image (fromSrc)");
  }
  const std::string_view platform = request.query_value("platform");
  const std::string own = "linux/" + read_host_facts().go_architecture;
  if (!platform.empty() && platform != own && !platform.starts_with(own + "/")) {
    return fail(ErrorKind::unimplemented, "not implemented yet: pulling for " +
                                              std::string(platform) + " on a node of " + own);
  }
  return {};
}

Result<std::string> reference_of(const Request& request) {
  std::string reference(request.query_value("fromImage"));
  const std::string_view tag = request.query_value("tag");
  const size_t after_slash = reference.rfind('/') == std::string::npos ? 0 : reference.rfind('/');
  const bool complete = reference.find(':', after_slash) != std::string::npos ||
                        reference.find('@') != std::string::npos;
  if (!tag.empty()) {
    reference += (tag.starts_with("sha256:") ? "@" : ":") + std::string(tag);
  } else if (!complete) {
    return fail(ErrorKind::unimplemented, "not implemented yet: pulling all tags of " + reference +
                                              "; name one, such as " + reference + ":latest");
  }
  return reference;
}

asio::awaitable<void> pull_image(Context& context, const model::ImageReference& name,
                                 const std::optional<agent::RegistryAuth>& auth,
                                 ProgressLines& lines) {
  lines.add(json_line(Json{{"status", "Pulling from " + name.repository},
                           {"id", name.digest.empty() ? name.tag : name.digest}}));
  const auto note = [&lines](const agent::PullProgress& progress) { lines.note(progress); };
  const Result<agent::Image> before = co_await context.images.find(name.familiar());
  const Result<agent::Image> image = co_await context.images.pull(name.familiar(), auth, note);
  if (!image) co_return lines.end(fail(image.error()));
  if (!image->digests.empty()) {
    const std::string& digest = image->digests.front();
    lines.add(json_line(Json{{"status", "Digest: " + digest.substr(digest.find('@') + 1)}}));
  }
  const std::string outcome = before && before->id == image->id ? "Image is up to date for "
                                                                : "Downloaded newer image for ";
  lines.add(json_line(Json{{"status", "Status: " + outcome + name.familiar()}}));
  lines.end(Status());
}

Answer create_image(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(can_be_pulled(request));
  SKEP_CO_TRY_ASSIGN(const std::string reference, reference_of(request));
  SKEP_CO_TRY_ASSIGN(const model::ImageReference name, model::parse_image_reference(reference));
  SKEP_CO_TRY(model::may_manage(request.principal, name.familiar()));
  SKEP_CO_TRY_ASSIGN(const std::optional<agent::RegistryAuth> auth,
                     parse_registry_auth(request.registry_auth.value_or("")));
  if (!co_await exchange.begin_stream(200, "application/json")) co_return Response::sent();
  ProgressLines lines(context.loop.get_executor());
  co_await exchange.until_gone(lines.send_during(pull_image(context, name, auth, lines), exchange));
  co_return Response::sent();
}

Answer remove_image(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const agent::Image image,
                     co_await context.images.find(request.parameter("name")));
  for (const std::string& name : image.tags)
    SKEP_CO_TRY(model::may_manage(request.principal, name));
  for (const std::string& name : image.digests)
    SKEP_CO_TRY(model::may_manage(request.principal, name));
  SKEP_CO_TRY_ASSIGN(
      const agent::ImageRemoval removal,
      co_await context.images.remove(request.parameter("name"), request.query_flag("force")));
  Json json = Json::array();
  add_removal(removal, json);
  co_return Response::json(json_text(json));
}

Answer resolve_image(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  // An X-Registry-Auth header that can't be parsed counts as no login, as it does for a service.
  const std::optional<agent::RegistryAuth> auth =
      parse_registry_auth(request.registry_auth.value_or("")).value_or(std::nullopt);
  Result<agent::RemoteImage> found;
  if (const auto held =
          resolve_stored_image(need_store(context).value_or(nullptr), name,
                               request.query_value("stack"), request.query_value("stack"))) {
    found = *held;
  } else {
    found = co_await context.images.resolve(name, auth);
  }
  if (!found) {
    context.shared.image_lookups.note_failure(name, found.error());
    co_return fail(found.error());
  }
  context.shared.image_lookups.note_success(name, *found);
  Json platforms = Json::array();
  for (const agent::RemoteImage::Platform& one : found->platforms) {
    platforms.push_back(Json{{"architecture", one.architecture}, {"os", one.os}});
    if (!one.variant.empty()) platforms.back()["variant"] = one.variant;
  }
  const Json descriptor = {
      {"mediaType", found->media_type}, {"digest", found->digest}, {"size", found->size}};
  const Json json = {{"Descriptor", descriptor}, {"Platforms", std::move(platforms)}};
  co_return Response::json(json_text(json));
}

// Handles `docker login`. The body is the JSON that the header X-Registry-Auth carries in base64.
Answer check_login(Context& context, const Request& request, Exchange&) {
  const auto auth = parse_registry_auth(model::to_base64(request.body));
  if (!auth && auth.error().kind != ErrorKind::invalid) co_return fail(auth.error());
  if (!auth || !*auth) {
    co_return fail(ErrorKind::invalid,
                   "expected a JSON object with a username or an identitytoken");
  }
  const Status right = co_await context.images.login(**auth);
  if (right) co_return Response::json(R"({"Status":"Login Succeeded","IdentityToken":""})");
  // Report a denied login as 401, so that Docker's CLI asks for the password again.
  const ErrorKind kind = right.error().kind;
  co_return fail(kind == ErrorKind::denied ? ErrorKind::unauthenticated : kind,
                 "login failed: " + right.error().message);
}

}  // namespace

const Routes kImageRoutes = {
    {"GET", "/images/json", &list_images, Role::read},
    {"POST", "/images/create", &create_image, Role::deploy},
    {"GET", "/images/{name...}/json", &inspect_image, Role::read},
    {"DELETE", "/images/{name...}", &remove_image, Role::deploy},
    {"GET", "/distribution/{name...}/json", &resolve_image, kStackDeploy, Fresh::preferred},
    {"POST", "/auth", &check_login, Role::deploy},
};

}  // namespace skep::api
