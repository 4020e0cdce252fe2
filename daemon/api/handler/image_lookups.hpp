// Keeps a service's image pinned to its old digest if the registry lookup fails during a redeploy.
//
// Docker's clients resolve a tag to a digest with GET /distribution, and put the digest into the
// spec. If that lookup fails they send the bare tag, just as for --no-resolve-image, where the user
// wants no digest. To tell the two cases apart, the daemon remembers each failed lookup briefly,
// until the next service create or update that names the tag. See
// docs/internals/containers.md#images.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "core/model/objects.hpp"
#include "core/store/view.hpp"
#include "daemon/agent/images/images.hpp"
#include "daemon/base/clock.hpp"

namespace skep::api {

// Parses an X-Registry-Auth header. Returns nullopt if it is empty or anonymous.
Result<std::optional<agent::RegistryAuth>> parse_registry_auth(const std::string& header);

// If the image `reference` was pushed to the managers instead of a registry, returns its digest and
// platforms, as a registry would. `store` is the cluster state, or null on a worker. The images that
// `stack` owns count too.
std::optional<agent::RemoteImage> resolve_stored_image(const store::View* store,
                                                       const std::string& reference,
                                                       std::string_view stack = "",
                                                       std::string_view builder = "");
// The stack whose own images count for `spec`. None do if an administrator gives the service access to
// the host, because their uploader would become root. Points into `spec`.
std::string_view stack_for_images(const model::Principal& principal,
                                  const model::ServiceSpec& spec);

// If `task` uses an image that the managers store, pins the task to that image's digest and
// platforms. Does nothing if the old task template `before` (null for a new service) names the same
// image. This needs no registry, so it is done even if the client skipped its own digest lookup.
void pin_stored_image(const store::View& store, const model::TaskSpec* before,
                      model::TaskSpec& task, std::string_view stack);

// Pins the task's image to the digest and platforms of `found`. If the task's image reference
// already has a digest, only the platforms are set.
void pin_image(model::TaskSpec& task, const agent::RemoteImage& found);
// Copies the image's digest and platforms from the old template `before` (may be null) to `task`,
// if `before` has a digest for the same image. Returns whether it did.
bool keep_digest(const model::TaskSpec* before, model::TaskSpec& task);
// Call when resolving an image tag at its registry has failed with `why`. If possible, gives `task`
// the image digest of the previous task spec, `before`. Returns a warning for the user.
std::string without_lookup(const Error& why, const model::TaskSpec* before, model::TaskSpec& task);

// Remembers how clients' recent lookups of image digests ended. Runs on the event loop.
class ImageLookups {
 public:
  // Notes that a client's lookup of `image` has failed.
  void note_failure(const std::string& image, Error error);
  // Notes that a lookup of `image` has succeeded, and forgets its earlier failures.
  void note_success(const std::string& image, const agent::RemoteImage& found);

  // Fills in the image digest and platforms of the task template `task`, which replaces `before`
  // (null for a new service). The client normally looks these up in the registry before it sends
  // the template. If the registry refused that lookup, this repeats it with the credentials in
  // `task`. Returns warnings for the client. `before` and `task` must outlive the call.
  boost::asio::awaitable<std::vector<std::string>> complete(agent::Images& images,
                                                            const model::TaskSpec* before,
                                                            model::TaskSpec* task);

 private:
  struct Failure {
    std::string image;  // the full name
    Error error;
    base::MonoTime at;
  };
  std::optional<Error> take_failure(const std::string& image);

  std::deque<Failure> failures_;  // oldest first
  // The digests of the images for which a registry lookup found no platform, oldest first.
  std::deque<std::string> without_platforms_;
};

}  // namespace skep::api
