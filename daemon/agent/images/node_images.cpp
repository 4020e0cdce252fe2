// Lists, pulls and removes this node's images through the runtime driver, converting between short
// image names ("httpd:2") and full ones ("docker.io/library/httpd:2").
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/images/node_images.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>

#include "core/base/time_text.hpp"
#include "core/rules/image_reference.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

constexpr std::string_view kIdAlgorithm = "sha256:";

Image shown(drivers::ImageInfo info) {
  Image image;
  image.id = std::move(info.id);
  for (const std::string& tag : info.tags) image.tags.push_back(model::familiar_image_name(tag));
  for (const std::string& digest : info.digests) {
    image.digests.push_back(model::familiar_image_name(digest));
  }
  image.created_at = model::time_or_unset(info.created_at);
  image.size = info.size;
  image.architecture = std::move(info.architecture);
  image.os = std::move(info.os);
  image.config_json = std::move(info.config);
  image.layers = std::move(info.layers);
  image.kept = info.kept;
  return image;
}

tl::unexpected<Error> no_such_image(const std::string& reference) {
  return fail(ErrorKind::not_found, "No such image: " + reference, ErrorReason::no_such_image);
}

}  // namespace

std::optional<drivers::RegistryAuth> credentials_for(const std::string& registry,
                                                     const std::optional<RegistryAuth>& auth) {
  if (!auth || auth->server_address.empty()) return auth;
  return model::registry_of_server(auth->server_address) == registry ? auth : std::nullopt;
}

// Removes all tags but one, and then the image. Removing an image that still has several tags needs
// `force`, and `force` would remove it even if containers use it.
asio::awaitable<Result<ImageRemoval>> remove_whole(Images& store, const Image& image) {
  std::vector<std::string> untagged;
  for (size_t at = 1; at < image.tags.size(); ++at) {
    SKEP_CO_TRY(co_await store.remove(image.tags[at], /*force=*/false));
    untagged.push_back(image.tags[at]);
  }
  SKEP_CO_TRY_ASSIGN(ImageRemoval rest, co_await store.remove(image.id, /*force=*/false));
  rest.untagged.insert(rest.untagged.begin(), untagged.begin(), untagged.end());
  co_return rest;
}

NodeImages::NodeImages(drivers::RuntimeDriver& runtime, NodeEvents& events,
                       async::CoroutineGroup& background, async::BlockingWork& disk,
                       const AgentOptions& options)
    : runtime_(runtime),
      content_(runtime.plugin(), options.fifo_folder()),
      events_(events),
      disk_(disk),
      shipped_images_(options.shipped_images),
      from_managers_(options.pull_from_managers) {
  subscription_ = events_.subscribe([this, &background](const NodeEvent& event) {
    if (event.type == "image") background.start(recount());
  });
}

NodeImages::~NodeImages() {
  events_.unsubscribe(subscription_);
}

void NodeImages::publish(std::string_view action, const std::string& name) {
  events_.publish({"image", std::string(action), name, {{"name", name}}});
}

asio::awaitable<Result<std::vector<Image>>> NodeImages::list() {
  SKEP_CO_TRY_ASSIGN(std::vector<drivers::ImageInfo> all, co_await runtime_.image_list());
  std::vector<Image> images;
  images.reserve(all.size());
  for (drivers::ImageInfo& info : all) images.push_back(shown(std::move(info)));
  count_ = images.size();
  co_return images;
}

asio::awaitable<void> NodeImages::recount() {
  count_again_ = true;
  if (counting_) co_return;  // the count in progress will repeat
  counting_ = true;
  while (std::exchange(count_again_, false)) {
    const Result<std::vector<Image>> all = co_await list();
    if (!all) break;
  }
  counting_ = false;
}

asio::awaitable<Result<Image>> NodeImages::by_id(std::string reference) {
  std::string_view digits = reference;
  if (digits.starts_with(kIdAlgorithm)) digits.remove_prefix(kIdAlgorithm.size());
  SKEP_CO_TRY_ASSIGN(const std::vector<Image> all, co_await list());
  const Image* match = nullptr;
  for (const Image& image : all) {
    std::string_view id = image.id;
    if (id.starts_with(kIdAlgorithm)) id.remove_prefix(kIdAlgorithm.size());
    if (!id.starts_with(digits)) continue;
    if (match != nullptr && match->id != image.id) {
      co_return fail(ErrorKind::invalid,
                     "several images begin with " + reference + "; give more characters of the ID");
    }
    match = &image;
  }
  if (match == nullptr) co_return no_such_image(reference);
  co_return *match;
}

std::optional<model::Nanoseconds> NodeImages::idle(const std::string& id) const {
  const auto used = used_at_.find(id);
  if (used == used_at_.end()) return std::nullopt;
  return base::mono_time() - used->second;
}

asio::awaitable<Result<Image>> NodeImages::find(std::string reference) {
  Result<Image> image = co_await look_up(std::move(reference));
  if (image) used_at_[image->id] = base::mono_time();
  co_return image;
}

asio::awaitable<Result<Image>> NodeImages::look_up(std::string reference) {
  constexpr size_t kIdPrefixMin = 4;
  const Result<model::ImageReference> name = model::parse_image_reference(reference);
  const bool may_be_id = model::is_image_id(reference) ||
                         (reference.size() >= kIdPrefixMin &&
                          reference.find_first_not_of("0123456789abcdef") == std::string::npos);
  if (!name && !may_be_id) co_return fail(name.error());
  if (name) {
    Result<drivers::ImageInfo> info = co_await runtime_.image_inspect(name->full());
    if (info) co_return shown(std::move(*info));
    if (info.error().kind != ErrorKind::not_found) co_return fail(std::move(info).error());
  }
  if (may_be_id) co_return co_await by_id(reference);
  co_return no_such_image(reference);
}

asio::awaitable<Result<Image>> NodeImages::load_shipped(std::string name, std::string path) {
  const auto archive = std::make_shared<std::optional<std::string>>();
  std::function<Status()> read = [archive, path]() -> Status {
    SKEP_TRY_ASSIGN(*archive, or_error(ErrorKind::precondition, os::read_file(path)));
    return {};
  };
  SKEP_CO_TRY(co_await disk_.run(std::move(read)));
  drivers::Source source = [archive]() -> asio::awaitable<Result<std::optional<std::string>>> {
    co_return std::exchange(*archive, std::nullopt);
  };
  SKEP_CO_TRY(co_await content_.load(std::move(source), drivers::Keep::yes));
  publish("load", name);
  co_return co_await find(name);
}

asio::awaitable<Result<Image>> NodeImages::pull(std::string reference,
                                                std::optional<RegistryAuth> auth,
                                                std::function<void(const PullProgress&)> progress) {
  SKEP_CO_TRY_ASSIGN(const model::ImageReference name, model::parse_image_reference(reference));
  const std::string full = name.full();
  if (shipped_images_.contains(full))
    co_return co_await load_shipped(name.familiar(), shipped_images_.at(full));
  StoredByManagers stored = StoredByManagers::no;
  if (from_managers_) {
    SKEP_CO_TRY_ASSIGN(stored, co_await from_managers_(name, progress));
  }
  if (stored == StoredByManagers::yes) {
    publish("pull", model::familiar_image_name(full));
    co_return co_await find(full);
  }
  Result<drivers::ImageInfo> info =
      co_await runtime_.image_pull(full, credentials_for(name.registry, auth), std::move(progress));
  if (!info && stored == StoredByManagers::unknown) {  // so a task tries again
    co_return fail(
        ErrorKind::unavailable,
        "no manager can be asked whether it stores the image, and " + info.error().message);
  }
  if (!info) co_return fail(std::move(info).error());
  used_at_[info->id] = base::mono_time();
  publish("pull", model::familiar_image_name(full));
  co_return shown(std::move(*info));
}

asio::awaitable<Result<RemoteImage>> NodeImages::resolve(std::string reference,
                                                         std::optional<RegistryAuth> auth) {
  SKEP_CO_TRY_ASSIGN(const model::ImageReference name, model::parse_image_reference(reference));
  std::optional<drivers::RegistryAuth> credentials = credentials_for(name.registry, auth);
  SKEP_CO_TRY_ASSIGN(const drivers::ResolvedImage found,
                     co_await runtime_.image_resolve(name.full(), std::move(credentials)));
  RemoteImage image{found.digest, found.media_type, found.size, {}};
  for (const drivers::ImagePlatform& platform : found.platforms) {
    image.platforms.push_back({platform.os, platform.architecture, platform.variant});
  }
  co_return image;
}

asio::awaitable<Status> NodeImages::login(RegistryAuth auth) {
  const std::string registry =
      auth.server_address.empty() ? "docker.io" : model::registry_of_server(auth.server_address);
  return runtime_.image_login(registry, *credentials_for(registry, auth));
}

asio::awaitable<Result<ImageRemoval>> NodeImages::remove(std::string reference, bool force) {
  SKEP_CO_TRY_ASSIGN(const Image target, co_await find(reference));
  // Removing by name removes only that name. Removing by id removes the whole image.
  const std::string full = model::full_image_name(reference);
  model::ImageReference named =
      model::parse_image_reference(full).value_or(model::ImageReference());
  if (!named.digest.empty()) named.tag.clear();  // it is stored under the digest alone
  const bool by_name = std::ranges::count(target.tags, named.familiar()) > 0 ||
                       std::ranges::count(target.digests, named.familiar()) > 0;
  // For a reference NAME@DIGEST, find() matches on the digest alone. Remove the image only if NAME
  // matches too.
  if (!by_name && !named.digest.empty()) co_return no_such_image(reference);
  const std::string wanted = by_name ? named.full() : target.id;
  SKEP_CO_TRY_ASSIGN(drivers::RemovedImage removed, co_await runtime_.image_remove(wanted, force));
  ImageRemoval result;
  for (const std::string& name : removed.untagged) {
    result.untagged.push_back(model::familiar_image_name(name));
    publish("untag", result.untagged.back());
  }
  for (std::string& id : removed.deleted) {
    used_at_.erase(id);
    publish("delete", id);
    result.deleted.push_back(std::move(id));
  }
  co_return result;
}

// Each round measures the disk, removes unused images if needed, and reports a change of full().
asio::awaitable<void> ImageCollector::run() {
  while (true) {
    Status done = co_await measure();
    if (done && pressure_ != images::Pressure::none) done = co_await remove_some();
    const std::string problem = done ? "" : done.error().message;
    if (std::exchange(last_problem_, problem) != problem && !done) {
      base::log_info("agent", "unused images are not being removed: " + problem);
    }
    if (!done && done.error().kind == ErrorKind::unimplemented &&
        pressure_ == images::Pressure::none) {
      co_return;
    }
    if (full_ != (pressure_ == images::Pressure::full)) {
      full_ = !full_;
      base::log_warning("agent", full_ ? "the disk is full: other nodes get new tasks first"
                                       : "the disk has room again");
      options_.description_changed();
    }
    co_await async::sleep_for(base::until_next(options_.disk_period));
  }
}

asio::awaitable<Status> ImageCollector::measure() {
  SKEP_CO_TRY_ASSIGN(const images::DiskSpace disk, co_await store_.content().space());
  pressure_ = images::pressure_of(options_.disk_limits, disk, pressure_);
  co_return Status();
}

images::LocalImage ImageCollector::facts_of(const Image& image) const {
  return {image.id,
          image.tags,
          image.digests,
          image.kept,
          has_container_(image.id),
          store_.idle(image.id),
          image.created_at};
}

asio::awaitable<Status> ImageCollector::remove_some() {
  SKEP_CO_TRY_ASSIGN(const std::vector<Image> all, co_await store_.list());
  std::vector<images::LocalImage> unused;
  for (const Image& image : all) unused.push_back(facts_of(image));
  unused = images::removable(std::move(unused));
  std::vector<std::string> keys;
  for (const images::LocalImage& image : unused) {
    for (std::string& key : images::keys_of(image)) keys.push_back(std::move(key));
  }
  std::set<std::string> wanted;
  if (in_cluster && !keys.empty()) {
    SKEP_CO_TRY_ASSIGN(wanted, co_await options_.wanted_images(std::move(keys)));
  }
  const auto is_wanted = [&wanted](const std::string& key) { return wanted.contains(key); };
  for (const images::LocalImage& next : unused) {
    const Image& image = *std::ranges::find(all, next.id, &Image::id);
    // Check again: a container may have begun to use the image while this coroutine was suspended.
    const bool is_unused = !images::removable({facts_of(image)}).empty();
    if (!is_unused || std::ranges::any_of(images::keys_of(next), is_wanted)) continue;
    const Result<ImageRemoval> gone = co_await remove_whole(store_, image);
    base::log_info("agent", "the disk is filling up: the unused image " + image.digests.front() +
                                (gone ? " is removed" : " stays: " + gone.error().message));
    SKEP_CO_TRY(co_await measure());
    if (pressure_ == images::Pressure::none) break;
  }
  co_return Status();
}

}  // namespace skep::agent
