// Keeps a service on its digest when a redeploy can't look its tag up.
//
// Clients pin an image themselves: they ask /distribution, and put the digest into the spec. If
// that fails they send the bare tag, exactly as for --no-resolve-image. Only the failed lookup just
// before tells the two apart. So each failure is remembered briefly, and the next create or update
// that names the tag uses it up. See docs/decisions/0026.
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

// Resolves `reference` as a registry would, if the managers store that image. `store` is null on a
// worker.
std::optional<agent::RemoteImage> resolve_stored_image(const store::View* store,
                                                       const std::string& reference);

// Records the digest of a stored image in `task`, unless `before` (null for a new service) names
// the same image. This needs no registry, so it is done even if the client skipped the lookup.
void pin_stored_image(const store::View& store, const model::TaskSpec* before,
                      model::TaskSpec& task);

// Records the digest and the platforms of `found`. Requires: the task's image has no digest.
void pin_image(model::TaskSpec& task, const agent::RemoteImage& found);
// Copies the digest and the platforms from `before` (may be null), if `before` has a digest for the
// same image. Returns whether it did.
bool keep_digest(const model::TaskSpec* before, model::TaskSpec& task);
// Calls keep_digest() after a lookup has failed with `why`. Returns the warning for the user.
std::string without_lookup(const Error& why, const model::TaskSpec* before, model::TaskSpec& task);

// The outcomes of clients' recent image lookups. Runs on the loop.
class ImageLookups {
 public:
  // Notes that a client's lookup of `image` has failed.
  void note_failure(const std::string& image, Error error);
  // Notes that a lookup of `image` has succeeded, and forgets its earlier failures.
  void note_success(const std::string& image, const agent::RemoteImage& found);

  // Completes the image and platforms of `task`, which a client sent to replace `before` (null for
  // a new service). If the client was denied, looks the tag up with the task's own credentials.
  // Returns warnings for the client. `before` and `task` must live until the call returns.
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
  // Digests for which no platform was found, oldest first.
  std::deque<std::string> without_platforms_;
};

}  // namespace skep::api
