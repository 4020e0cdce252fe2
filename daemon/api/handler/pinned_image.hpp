// Pins the image of a program that gets a provider's keys, so that a tag that moves can't bring another program.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/rules/image_reference.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Returns `image` with a digest. An error names `flag` as the way to give one.
inline asio::awaitable<Result<std::string>> pinned_image(Context& context, std::string image,
                                                         std::string flag) {
  SKEP_CO_TRY_ASSIGN(const model::ImageReference parsed, model::parse_image_reference(image));
  if (!parsed.digest.empty()) co_return image;
  if (const auto stored = resolve_stored_image(context.control.store(), image))
    co_return image + "@" + stored->digest;
  const Result<agent::RemoteImage> found = co_await context.images.resolve(image, std::nullopt);
  if (found) co_return image + "@" + found->digest;
  co_return fail(found.error().kind, "can't find the digest of " + image + ": " +
                                         found.error().message + "; try again, or give " + flag +
                                         " with a digest");
}

}  // namespace skep::api
