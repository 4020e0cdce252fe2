// Parses the label skep.https. Whoever may deploy can write it, and parts of it end up in the
// proxy's configuration and in a command line. So it allows only a few harmless characters.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// Service label: The host names under which the service is served over HTTPS, separated by commas.
// Each is `NAME[:PORT][/PATH]`. PORT is where the containers speak plain HTTP; a name without one
// has the port of the next name, or 80. With PATH, the service gets only that part of the site.
// Example: skep.https=example.com,www.example.com:8000
inline constexpr std::string_view kHttpsLabel = "skep.https";

// Whether `text` is a DNS name in lower case. An IP address or a wildcard isn't.
bool is_domain_name(std::string_view text);

// The routes in the label's order; none without the label. Errors: invalid.
Result<std::vector<HttpsRoute>> parse_https_routes(const Labels& labels);
// As parse_https_routes(), but also refuses a service that the proxy could never reach.
Result<std::vector<HttpsRoute>> parse_https_label(const ServiceSpec& spec);

}  // namespace skep::model
