// The endpoints of `docker load`, `save`, `tag` and `push`, for this node's images.
//
// Archives are streamed between the client and the runtime driver. `load` and `tag` need the role
// admin, because they can replace the image that a privileged service runs at its next restart. A
// push, like a pull, answers 200 at once and reports a failure in its progress stream.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "core/rules/image_reference.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/progress_lines.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr size_t kSavedNamesMax = 1000;

Status refuse_platform(const Request& request) {
  if (request.query_value("platform").empty()) return {};
  return fail(ErrorKind::unimplemented, "not implemented yet: choosing a platform");
}

// Returns this node's image tags that match `name`, as REGISTRY/REPOSITORY:TAG. A `name` without a
// tag matches the whole repository.
asio::awaitable<Result<std::vector<std::string>>> tags_of(Context& context,
                                                          const model::ImageReference& name) {
  SKEP_CO_TRY_ASSIGN(const std::vector<agent::Image> all, co_await context.images.list());
  std::vector<std::string> tags;
  for (const agent::Image& image : all) {
    for (const std::string& tag : image.tags) {
      std::string full = model::full_image_name(tag);
      const bool is_wanted = full.starts_with(name.registry + "/" + name.repository + ":") &&
                             (name.tag.empty() || full == name.full());
      if (is_wanted) tags.push_back(std::move(full));
    }
  }
  co_return tags;
}

Answer load_images(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(refuse_platform(request));
  bool sending = true;
  const drivers::Source body = [&]() -> asio::awaitable<Result<std::optional<std::string>>> {
    Result<std::optional<std::string>> piece = co_await exchange.read_body();
    if (piece && !*piece) sending = false;
    co_return piece;
  };
  const Result<std::vector<drivers::LoadedImage>> loaded =
      co_await context.images.content().load(body, drivers::Keep::yes);
  if (!loaded) {
    // Read the rest of the body first: clients don't read the response until they have sent it all.
    while (sending) {
      const Result<std::optional<std::string>> rest = co_await body();
      if (!rest) break;
    }
    co_return fail(loaded.error());
  }
  std::string lines;
  for (const drivers::LoadedImage& image : *loaded) {
    const std::string text = image.name.empty()
                                 ? "Loaded image ID: " + image.id
                                 : "Loaded image: " + model::familiar_image_name(image.name);
    lines += json_line(Json{{"stream", text + "\n"}});
    context.images.publish("load", image.id);
  }
  co_return Response::json(std::move(lines));
}

// Handles `docker save`. As in Docker, a repository without a tag stands for all its tags.
Answer save_images(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(refuse_platform(request));
  std::vector<std::string> given = request.query_values("names");
  if (request.parameters.contains("name")) given.insert(given.begin(), request.parameter("name"));
  if (given.empty() || given.size() > kSavedNamesMax)
    co_return fail(ErrorKind::invalid, fmt::format("name 1 to {} images", kSavedNamesMax));
  std::vector<std::string> wanted;
  for (const std::string& text : given) {
    std::vector<std::string> names;
    const Result<model::ImageReference> name = model::parse_image_reference(text);
    if (name && name->digest.empty()) {
      SKEP_CO_TRY_ASSIGN(names, co_await tags_of(context, *name));
    }
    if (names.empty()) {
      SKEP_CO_TRY_ASSIGN(const agent::Image image, co_await context.images.find(text));
      names.push_back(image.id);
    }
    wanted.insert(wanted.end(), names.begin(), names.end());
  }
  const drivers::Sink sink = [&exchange](std::string piece) {
    return write_archive(exchange, std::move(piece));
  };
  SKEP_CO_TRY(co_await context.images.content().save(wanted, sink));
  for (const std::string& name : wanted) {
    context.images.publish("save", model::familiar_image_name(name));
  }
  co_return Response::sent();
}

// Parses `repository` as an image name, and adds the query's `tag` if there is one.
Result<model::ImageReference> tagged(std::string_view repository, const Request& request) {
  const std::string tag(request.query_value("tag"));
  SKEP_TRY_ASSIGN(model::ImageReference name, model::parse_image_reference(repository));
  if (!name.digest.empty() || repository.starts_with("sha256:") || repository == "sha256") {
    return fail(ErrorKind::invalid, "a tag is expected, not a digest: " + std::string(repository));
  }
  if (tag.empty()) return name;
  if (tag.find_first_of("@/:") != std::string::npos) {
    return fail(ErrorKind::invalid, "invalid tag format");
  }
  name.tag = tag;
  return model::parse_image_reference(name.full());
}

Answer tag_image(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::ImageReference name,
                     tagged(request.query_value("repo"), request));
  SKEP_CO_TRY_ASSIGN(const agent::Image image,
                     co_await context.images.find(request.parameter("name")));
  SKEP_CO_TRY(co_await context.images.content().tag(image.id, name.full(), drivers::Keep::yes));
  context.images.publish("tag", model::familiar_image_name(name.full()));
  co_return Response::empty(201);
}

asio::awaitable<Status> push_tag(Context& context, const std::string& full,
                                 const std::optional<agent::RegistryAuth>& auth,
                                 ProgressLines& lines) {
  SKEP_CO_TRY_ASSIGN(model::ImageReference name, model::parse_image_reference(full));
  const std::function<void(drivers::PullProgress)> note = [&lines](drivers::PullProgress item) {
    // Give only "Pushing" lines a total, and thus a progress bar. Without a terminal, Docker's CLI
    // hides lines that have a bar, and the other statuses should still be printed.
    const int64_t total = item.status == "Pushing" ? item.total : 0;
    lines.note({item.layer.substr(item.layer.find(':') + 1, 12), item.status, item.current, total});
  };
  drivers::ContentDriver& content = context.images.content();
  SKEP_CO_TRY_ASSIGN(
      const drivers::Blob manifest,
      co_await content.push(full, agent::credentials_for(name.registry, auth), note));
  const std::string tag = std::exchange(name.tag, "");
  name.digest = manifest.digest;
  SKEP_CO_TRY(co_await content.tag(manifest.digest, name.full(), drivers::Keep::no));
  context.images.publish("push", model::familiar_image_name(full));
  const std::string status =
      fmt::format("{}: digest: {} size: {}", tag, manifest.digest, manifest.size);
  lines.add(json_line(Json{{"status", status}}));
  const Json summary = {{"Tag", tag}, {"Digest", manifest.digest}, {"Size", manifest.size}};
  lines.add(json_line(Json{{"progressDetail", Json::object()}, {"aux", summary}}));
  co_return Status();
}

asio::awaitable<void> push_tags(Context& context, const std::vector<std::string>& tags,
                                const std::optional<agent::RegistryAuth>& auth,
                                ProgressLines& lines) {
  Status pushed;
  for (size_t at = 0; pushed && at < tags.size(); ++at) {
    pushed = co_await push_tag(context, tags[at], auth, lines);
  }
  lines.end(pushed);
}

// If the request names no tag, all tags of the repository are pushed.
Answer push_image(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(refuse_platform(request));
  SKEP_CO_TRY_ASSIGN(const model::ImageReference name, tagged(request.parameter("name"), request));
  SKEP_CO_TRY_ASSIGN(const std::optional<agent::RegistryAuth> auth,
                     parse_registry_auth(request.registry_auth.value_or("")));
  SKEP_CO_TRY_ASSIGN(const std::vector<std::string> tags, co_await tags_of(context, name));
  if (tags.empty()) co_return fail(ErrorKind::not_found, "No such image: " + name.familiar());
  if (!co_await exchange.begin_stream(200, "application/json")) co_return Response::sent();
  ProgressLines lines(context.loop.get_executor());
  const std::string repository = name.registry + "/" + name.repository;
  lines.add(json_line(Json{{"status", "The push refers to repository [" + repository + "]"}}));
  co_await exchange.until_gone(lines.send_during(push_tags(context, tags, auth, lines), exchange));
  co_return Response::sent();
}

}  // namespace

const Routes kImageTransferRoutes = {
    {"POST", "/images/load", &load_images, Role::admin, Fresh::no, kStreamedBody},
    {"GET", "/images/get", &save_images, Role::deploy},
    {"GET", "/images/{name...}/get", &save_images, Role::deploy},
    {"POST", "/images/{name...}/tag", &tag_image, Role::admin},
    {"POST", "/images/{name...}/push", &push_image, Role::deploy},
};

}  // namespace skep::api
