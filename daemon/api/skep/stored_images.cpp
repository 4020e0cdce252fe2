// skep's own endpoints for the images that the managers store.
//
//   GET    /skep/v1/images?stack=        [{"Name", "Digest", "Size", "Platforms", "PushedAt",
//                                          "Replaced", "Stack", "Copies", "Managers", "Manifests"}..]
//   POST   /skep/v1/images/NAME?load=&append=&stack=    {"Name", "Digest", "Warning"}
//   DELETE /skep/v1/images/NAME?force=
//   GET    /skep/v1/blobs                [DIGEST..], of the user's images on this manager
//   POST   /skep/v1/blobs/DIGEST         keeps the body for an hour
//   GET    /skep/v1/blobs/DIGEST?image=&stack=          a manifest or a config of the image with that digest
//
// POST pushes this node's image NAME to the managers. With `load`, the image comes from an archive
// in the request's body instead. With `append`, NAME keeps the platforms that it has.
//
// A stored image comes before a registry's, so it could change what a privileged container runs.
// Therefore only an administrator's image holds for the whole cluster. Anybody else must name a `stack`,
// which then owns it. With `stack`, GET lists only the images that this user's POST would have made.
//
// To send only what has changed, a client posts the blobs that aren't listed, and then posts NAME
// with `manifest=ARCHITECTURE,DIGEST,BYTES` for each platform. A missing blob is the error 404.
// With `image`, `stack` and `base`, a blob is put together from its parameters `part`: each is OFFSET,BYTES of the
// blob `base` of that image, or BYTES of the body.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <deque>
#include <map>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/scopes.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/host_facts.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::api {
namespace {

constexpr size_t kUploadsKeptMax = 1024;  // digests for each user; an image has up to 130
constexpr size_t kDocumentBytesMax = 4 << 20;

// The owner of what this request's user uploads for the stack in the query.
std::string owner_of_upload(const Request& request) {
  return request.principal.role == Role::admin ? "" : std::string(request.query_value("stack"));
}

Answer list_stored_images(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const store::Row<model::Cluster> cluster = store->cluster();
  manager::ImageCopies copies = co_await context.control.image_copies();
  nlohmann::json list = nlohmann::json::array();
  for (const model::StoredImage& image : cluster->images) {
    if (!request.query_value("stack").empty() && image.owner != owner_of_upload(request)) continue;
    nlohmann::json& row = list.emplace_back();
    row["Stack"] = image.owner;
    row["BuiltFor"] = image.built_for;
    row["Name"] = model::familiar_image_name(image.name);
    row["Digest"] = image.digest;
    row["Size"] = image.size;
    row["Platforms"] = model::platform_names(image);
    row["PushedAt"] = model::time_text(image.pushed_at);
    row["Replaced"] = image.replaced;
    row["Copies"] = copies.by_digest[image.digest];
    row["Managers"] = copies.managers;
    for (const model::PlatformManifest& one : image.platforms) row["Manifests"] += one.digest;
  }
  co_return Response::json(json_text(list));
}

using Manifests = std::vector<model::PlatformManifest>;

model::PlatformManifest platform_manifest(const std::string& architecture,
                                          const drivers::Blob& blob) {
  return {model::normal_architecture(architecture), blob.digest, blob.media_type, blob.size};
}

// Returns the manifests of the image called `name` among those loaded from an archive. If none has
// that name and the archive has only one image, returns that image's manifests.
Result<Manifests> choose_image(const std::vector<drivers::LoadedImage>& loaded,
                               const std::string& name) {
  std::map<std::string, Manifests> by_name;
  std::map<std::pair<std::string, std::string>, std::string> ids;  // by name and architecture
  bool is_one_image = !loaded.empty();
  for (const drivers::LoadedImage& one : loaded) {
    const auto [first, is_new] = ids.emplace(std::pair(one.name, one.architecture), one.id);
    if (is_new) by_name[one.name].push_back(platform_manifest(one.architecture, one.manifest));
    is_one_image &= first->second == one.id;
  }
  if (by_name.contains(name)) return by_name[name];
  for (const auto& named : by_name) is_one_image &= named.second == by_name.begin()->second;
  if (is_one_image) return by_name.begin()->second;
  return fail(ErrorKind::invalid,
              "the archive has no image named " + model::familiar_image_name(name));
}

// Loads the image archive in the request's body, and returns the manifests to push as `name`. The
// loaded images aren't tagged with the names in the archive, because the user asked only for
// `name`.
asio::awaitable<Result<Manifests>> load_pushed_image(Context& context, Exchange& exchange,
                                                     std::string name) {
  drivers::ContentDriver& content = context.images.content();
  const drivers::Source body = [&exchange] { return exchange.read_body(); };
  SKEP_CO_TRY_ASSIGN(const auto loaded, co_await content.load(body, drivers::Keep::no));
  SKEP_CO_TRY_ASSIGN(const Manifests manifests, choose_image(loaded, name));
  for (const model::PlatformManifest& one : manifests) {
    if (one.architecture != read_host_facts().go_architecture) continue;
    // Name the loaded image NAME@DIGEST, with Keep::no. That allows the node to remove the image
    // when its disk fills.
    SKEP_CO_TRY(co_await content.tag(one.digest, name + "@" + one.digest, drivers::Keep::no));
  }
  co_return manifests;
}

// The blobs of the stored images that the user sees.
asio::awaitable<Result<manager::Digests>> visible_blobs(Context& context) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  manager::Digests images;
  for (const model::StoredImage& image : store->cluster()->images) images.insert(image.digest);
  co_return co_await context.control.stored_blobs(std::move(images));
}

Answer list_stored_blobs(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const manager::Digests blobs, co_await visible_blobs(context));
  co_return Response::json(json_text(nlohmann::json(blobs)));
}

// The query's `image`, if the user could have pushed that.
Result<std::string> own_image(Context& context, const Request& request) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  const bool is_admin = request.principal.role == Role::admin;
  if (!is_admin) SKEP_TRY(model::may_use_stack(request.principal, owner_of_upload(request)));
  for (const model::StoredImage& image : store->cluster()->images) {
    if (image.digest == request.query_value("image") &&
        (is_admin || (!image.owner.empty() && image.owner == owner_of_upload(request))))
      return image.digest;
  }
  return fail(ErrorKind::not_found, "you have pushed no image with this digest");
}

Answer send_document(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const std::string image, own_image(context, request));
  std::string text;
  for (size_t before = text.npos; std::exchange(before, text.size()) != text.size();) {
    SKEP_CO_TRY_ASSIGN(
        const std::string piece,
        co_await context.control.read_stored_blob(image, request.parameter("digest"), text.size()));
    if ((text += piece).size() > kDocumentBytesMax || !text.starts_with('{'))
      co_return fail(ErrorKind::invalid, "this blob is no manifest and no config");
  }
  co_return Response::json(std::move(text));
}

// Reads a blob from the request's body, and from the stored blob that its query names.
class BlobBody {
 public:
  BlobBody(Context& context, const Request& request, Exchange& exchange)
      : context_(context), request_(request), exchange_(exchange) {}

  Status begin() {
    if (request_.query_value("base").empty()) return {};
    SKEP_TRY_ASSIGN(image_, own_image(context_, request_));
    uint64_t total = 0;
    for (const std::string& text : request_.query_values("part")) {
      const std::vector<std::string> words = model::split(text, ',');
      const auto first = model::parse_number<uint32_t>(words.front()),
                 size = model::parse_number<uint32_t>(words.back());
      if (words.size() > 2 || !first || size.value_or(0) == 0 || (total += *size) > UINT32_MAX)
        return fail(ErrorKind::invalid,
                    "query part: expected OFFSET,BYTES or BYTES, and under 4 GiB in all");
      parts_.push_back({words.size() == 2 ? std::optional<uint64_t>(*first) : std::nullopt, *size});
    }
    return {};
  }

  asio::awaitable<Result<std::optional<std::string>>> next() {
    if (image_.empty() || parts_.empty()) co_return co_await exchange_.read_body();
    Part& part = parts_.front();
    std::string piece;
    if (part.offset) {
      SKEP_CO_TRY_ASSIGN(piece,
                         co_await context_.control.read_stored_blob(
                             image_, std::string(request_.query_value("base")), *part.offset));
      piece.resize(std::min<uint64_t>(piece.size(), part.size));
      *part.offset += piece.size();
    } else {
      if (unused_.empty()) {
        SKEP_CO_TRY_ASSIGN(const std::optional<std::string> more, co_await exchange_.read_body());
        unused_ = more.value_or("");
      }
      piece = unused_.substr(0, part.size);
      unused_.erase(0, piece.size());
    }
    if (piece.empty()) co_return fail(ErrorKind::invalid, "a part of the blob is missing");
    if ((part.size -= piece.size()) == 0) parts_.pop_front();
    co_return piece;
  }

 private:
  struct Part {
    std::optional<uint64_t> offset;  // in the stored blob; none: it comes from the body
    uint64_t size = 0;
  };

  Context& context_;
  const Request& request_;
  Exchange& exchange_;
  std::string image_, unused_;
  std::deque<Part> parts_;
};

asio::awaitable<Result<std::optional<std::string>>> read_and_hash(BlobBody& body,
                                                                  os::Sha256& hash) {
  SKEP_CO_TRY_ASSIGN(std::optional<std::string> piece, co_await body.next());
  if (piece) hash.add(*piece);
  co_return piece;
}

// A digest is no proof of having a blob, so a scoped user's image may have only those that the user sees,
// or has sent. The runtime needn't read a blob that it has, so it is hashed here too.
Answer receive_blob(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(need_store(context));
  const std::string& digest = request.parameter("digest");
  os::Sha256 hash;
  BlobBody blob(context, request, exchange);
  SKEP_CO_TRY(blob.begin());
  const drivers::Source body = [&] {
    return context.scope ? read_and_hash(blob, hash) : blob.next();
  };
  SKEP_CO_TRY(co_await context.images.content().write(digest, body));
  if (!context.scope) co_return Response::empty(204);
  for (std::optional<std::string> rest = ""; rest;) {
    SKEP_CO_TRY_ASSIGN(rest, co_await body());
  }
  if (hash.digest() != digest)
    co_return fail(ErrorKind::invalid, "the blob doesn't have this digest");
  std::deque<std::string>& sent = context.shared.uploads[request.principal.name];
  if (sent.size() == kUploadsKeptMax) sent.pop_front();
  sent.push_back(digest);
  co_return Response::empty(204);
}

Status may_push(const Request& request, const model::ImageReference& name) {
  if (request.principal.role == Role::admin) return {};
  const std::string owner = owner_of_upload(request);
  if (owner.empty() || request.query_value("manifest").empty() || request.query_flag("load") ||
      request.query_flag("append"))
    return model::admin_only(request.principal, "storing an image outside `skep stack deploy`");
  SKEP_TRY(model::refuse_system_name(name.familiar()));
  SKEP_TRY(requests::check_stack_name(owner));
  return model::may_use_stack(request.principal, owner);
}

// Parses the query's `manifest` parameters, which name OCI manifests.
Result<Manifests> queried_manifests(const Request& request) {
  Manifests manifests;
  for (const std::string& text : request.query_values("manifest")) {
    const std::vector<std::string> parts = model::split(text, ',');
    const int64_t bytes = model::parse_number<int64_t>(parts.back()).value_or(0);
    if (parts.size() != 3 || bytes <= 0 || !model::is_image_id(parts[1]))
      return fail(ErrorKind::invalid, "query manifest: expected ARCHITECTURE,DIGEST,BYTES");
    manifests.push_back(platform_manifest(
        parts[0], {parts[1], bytes, "application/vnd.oci.image.manifest.v1+json"}));
  }
  return manifests;
}

Answer push_stored_image(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const store::Row<model::Cluster> cluster = store->cluster();
  SKEP_CO_TRY_ASSIGN(const model::ImageReference reference,
                     model::parse_image_reference(request.parameter("name")));
  if (!reference.digest.empty() || model::is_image_id(request.parameter("name"))) {
    co_return fail(ErrorKind::invalid, "an image is pushed under a name and a tag");
  }
  SKEP_CO_TRY(may_push(request, reference));
  const std::string name = reference.full();
  const model::StoredImage* extended = nullptr;
  if (request.query_flag("append")) {
    extended = requests::find_stored_image(cluster->images, name);
    if (extended == nullptr) {
      co_return fail(ErrorKind::not_found, "the managers store no image " + reference.familiar() +
                                               "; push its first platform without --append");
    }
  }
  SKEP_CO_TRY_ASSIGN(Manifests manifests, queried_manifests(request));
  if (request.query_flag("load")) {
    SKEP_CO_TRY_ASSIGN(manifests, co_await load_pushed_image(context, exchange, name));
  } else if (manifests.empty()) {
    SKEP_CO_TRY_ASSIGN(const agent::Image local,
                       co_await context.images.find(request.parameter("name")));
    SKEP_CO_TRY_ASSIGN(const auto parts, co_await context.images.content().manifest(local.id));
    manifests.push_back(platform_manifest(local.architecture, parts.manifest));
  }
  SKEP_CO_TRY_ASSIGN(auto image, requests::plan_stored_image(name, manifests, extended));
  image.owner = owner_of_upload(request);
  if (request.query_flag("built") && cluster->feature_level >= model::FeatureLevel::releases)
    image.built_for = request.query_value("stack");
  std::optional<manager::Digests> usable;
  if (context.scope) {
    SKEP_CO_TRY_ASSIGN(usable, co_await visible_blobs(context));
    const std::deque<std::string>& sent = context.shared.uploads[request.principal.name];
    usable->insert(sent.begin(), sent.end());
  }
  SKEP_CO_TRY_ASSIGN(const model::StoredImage pushed,
                     co_await while_connected(exchange, context.control.push_image(image, usable)));
  nlohmann::json json;
  json["Name"] = model::familiar_image_name(name);
  json["Digest"] = pushed.digest;
  SKEP_CO_TRY_ASSIGN(store, need_store(context));
  json["Warning"] = requests::platform_warning(*store, pushed);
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
    {"GET", "/skep/v1/images", &list_stored_images, kStackRead, Fresh::required},
    {"POST", "/skep/v1/images/{name...}", &push_stored_image, kStackDeploy, Fresh::required,
     kStreamedBody},
    {"DELETE", "/skep/v1/images/{name...}", &remove_stored_image, Role::admin},
    {"GET", "/skep/v1/blobs", &list_stored_blobs, kStackDeploy},
    {"GET", "/skep/v1/blobs/{digest}", &send_document, kStackDeploy},
    {"POST", "/skep/v1/blobs/{digest}", &receive_blob, kStackDeploy, Fresh::no, kStreamedBody},
};

}  // namespace skep::api
