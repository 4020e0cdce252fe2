// Pins the images of a deploy to their digests.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/requests/stack_rights.hpp"
#include "daemon/api/docker_json/stack.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Sets each service's registry login and image digest, as Docker's CLI would. Returns warnings. Fails if a tag
// may have moved and its registry doesn't say, because an old build would then pass for the new one.
asio::awaitable<Result<std::vector<std::string>>> pin_images(Context& context,
                                                             const model::Principal& principal,
                                                             docker_json::StackDeploy& deploy,
                                                             requests::RegistryAnswers& answers);

}  // namespace skep::api
