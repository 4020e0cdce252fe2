// skep's own endpoints for the images that the managers store.
//
//   GET    /skep/v1/images               [{"Name", "Digest", "Size", "Architecture", "PushedAt",
//                                          "Replaced", "Copies", "Managers"}..]
//   POST   /skep/v1/images/NAME?load=    {"Name", "Digest"}
//   DELETE /skep/v1/images/NAME?force=
//
// POST pushes this node's image NAME to the managers. With `load`, the image comes from an archive
// in the request's body instead. POST and DELETE need the role admin, because they can change which
// image a privileged container runs.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/rules/image_reference.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"

namespace skep::api {
namespace {

Answer list_stored_images(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const store::Row<model::Cluster> cluster = store->cluster();
  manager::ImageCopies copies = co_await context.control.image_copies();
  nlohmann::json list = nlohmann::json::array();
  for (const model::StoredImage& image : cluster->images) {
    nlohmann::json& row = list.emplace_back();
    row["Name"] = model::familiar_image_name(image.name);
    row["Digest"] = image.digest;
    row["Size"] = image.size;
    row["Architecture"] = image.architecture;
    row["PushedAt"] = model::time_text(image.pushed_at);
    row["Replaced"] = image.replaced;
    row["Copies"] = copies.by_digest[image.digest];
    row["Managers"] = copies.managers;
  }
  co_return Response::json(json_text(list));
}

// Loads the archive in the request's body. Returns the id of its image called `name`, or else of
// its only image. The names in the archive aren't applied, because the user asked only for `name`.
asio::awaitable<Result<std::string>> load_pushed_image(Context& context, Exchange& exchange,
                                                       std::string name) {
  const drivers::Source body = [&exchange] { return exchange.read_body(); };
  SKEP_CO_TRY_ASSIGN(const std::vector<drivers::LoadedImage> loaded,
                     co_await context.images.content().load(body, drivers::Keep::no));
  const auto named = std::ranges::find(loaded, name, &drivers::LoadedImage::name);
  if (named != loaded.end()) co_return named->id;
  const auto differs = [&](const drivers::LoadedImage& one) { return one.id != loaded[0].id; };
  if (!loaded.empty() && std::ranges::none_of(loaded, differs)) co_return loaded[0].id;
  co_return fail(ErrorKind::invalid,
                 "the archive has no image named " + model::familiar_image_name(name));
}

Answer push_stored_image(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(need_store(context));
  SKEP_CO_TRY_ASSIGN(const model::ImageReference reference,
                     model::parse_image_reference(request.parameter("name")));
  if (!reference.digest.empty() || model::is_image_id(request.parameter("name"))) {
    co_return fail(ErrorKind::invalid, "an image is pushed under a name and a tag");
  }
  const std::string name = reference.full();
  std::string image = request.parameter("name");
  if (request.query_flag("load")) {
    SKEP_CO_TRY_ASSIGN(image, co_await load_pushed_image(context, exchange, name));
    // Name the loaded image NAME@DIGEST, so that the node may evict it when its disk fills.
    drivers::ContentDriver& content = context.images.content();
    SKEP_CO_TRY_ASSIGN(const drivers::ImageManifest parts, co_await content.manifest(image));
    const std::string& digest = parts.manifest.digest;
    SKEP_CO_TRY(co_await content.tag(digest, name + "@" + digest, drivers::Keep::no));
  }
  SKEP_CO_TRY_ASSIGN(const model::StoredImage pushed,
                     co_await while_connected(exchange, context.control.push_image(name, image)));
  nlohmann::json json;
  json["Name"] = model::familiar_image_name(name);
  json["Digest"] = pushed.digest;
  co_return Response::json(json.dump(), 201);
}

Answer remove_stored_image(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  const manager::RemoveImage remove{request.parameter("name"), request.query_flag("force")};
  SKEP_CO_TRY(co_await context.control.write(remove));
  co_return Response::empty(204);
}

}  // namespace

const Routes kStoredImageRoutes = {
    {"GET", "/skep/v1/images", &list_stored_images, Role::read, Fresh::required},
    {"POST", "/skep/v1/images/{name...}", &push_stored_image, Role::admin, Fresh::required,
     kStreamedBody},
    {"DELETE", "/skep/v1/images/{name...}", &remove_stored_image, Role::admin},
};

}  // namespace skep::api
