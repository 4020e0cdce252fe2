// Registry credentials for pull and --with-registry-auth. We use docker's, since users enter them
// with `docker login`.
//
// They are read from config.json in $DOCKER_CONFIG or ~/.docker, or from the credential helper that
// it names, and sent to the daemon in the X-Registry-Auth header. If there are none, empty
// credentials are sent.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/json.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

// Returns the X-Registry-Auth value for `image`. `config` is docker's config.json. Blocks while a
// credential helper runs. Errors: precondition if the helper is missing or fails.
Result<std::string> registry_login(const Json& config, const std::string& image);

// Calls registry_login() with the user's config.json, which may be missing or empty.
Result<std::string> stored_login(const std::string& image);

}  // namespace skep::cli
