// Turns the text of a Compose file into the body of a deploy.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/context.hpp"

namespace skep::api {

std::span<const Route> compose_routes() {
  return {};
}

}  // namespace skep::api
