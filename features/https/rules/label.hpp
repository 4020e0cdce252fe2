// Parses the label skep.https. Whoever may deploy can write it, and parts of it end up in the
// proxy's configuration and in a command line. So it allows only a few harmless characters.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::https {

// Service label: The host names under which the service is served over HTTPS, separated by commas.
// Each is `NAME[:PORT][/PATH]`. PORT is where the containers speak plain HTTP; a name without one
// has the port of the next name, or 80. With PATH, the service gets only that part of the site.
// Example: skep.https=example.com,www.example.com:8000
inline constexpr std::string_view kHttpsLabel = "skep.https";

// One entry of the label skep.https. Its texts are safe to write into the proxy's configuration.
struct HttpsRoute {
  std::string host;   // lower-case letters, digits, "-" and "."
  std::string path;   // empty, or as "/api/v1": letters, digits and "/-._~", with no "/" at the end
  uint16_t port = 0;  // at which the service's tasks speak plain HTTP
  bool operator==(const HttpsRoute&) const = default;
};

// Whether `text` is a DNS name in lower case. An IP address or a wildcard isn't.
bool is_domain_name(std::string_view text);

// The routes in the label's order. None without the label, or if it is malformed.
std::vector<HttpsRoute> routes_in(const model::Labels& labels);

// Refuses a malformed label, and a service that the proxy could never reach. Errors: invalid.
Status validate_label(const model::ServiceSpec& spec);

}  // namespace skep::https
