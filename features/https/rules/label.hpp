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
// A NAME such as `*.example.com` stands for all names one level below that domain.
// Example: skep.https=example.com,www.example.com:8000
inline constexpr std::string_view kHttpsLabel = "skep.https";

// Service label: Makes the service the *fallback*, which gets the connections for all names that no
// site has. The value is `TLS_PORT[,HTTP_PORT]`. TLS is passed through, after a header of the PROXY protocol.
// Example: skep.https.fallback=443,80
inline constexpr std::string_view kFallbackLabel = "skep.https.fallback";

// One entry of the label skep.https. Its texts are safe to write into the proxy's configuration.
struct HttpsRoute {
  std::string host;   // lower-case letters, digits, "-" and "."; a wildcard begins with "*."
  std::string path;   // empty, or as "/api/v1": letters, digits and "/-._~", with no "/" at the end
  uint16_t port = 0;  // in the service's containers
  bool operator==(const HttpsRoute&) const = default;
};

// Whether `text` is a DNS name in lower case. An IP address or a wildcard isn't.
bool is_domain_name(std::string_view text);

// The same, but it may also be a wildcard such as "*.example.com".
bool is_site_name(std::string_view text);
// The wildcard that covers `host`, such as "*.example.com" for "www.example.com".
std::string wildcard_over(const std::string& host);

// Whether `path` is empty, or could be the path of an HttpsRoute.
bool is_plain_path(const std::string& path);
// Whether `path` is `prefix` or lies below it. Neither has a "/" at its end.
bool is_below(const std::string& path, const std::string& prefix);

// The ports of the label skep.https.fallback, that for TLS first. None without it, or if it is malformed.
std::vector<uint16_t> fallback_ports(const model::Labels& labels);

// The routes in the label's order. None without the label, or if it is malformed.
std::vector<HttpsRoute> routes_in(const model::Labels& labels);

// These refuse a malformed label, and a service that the proxy could never reach. Errors: invalid.
Status validate_routes(const model::ServiceSpec& spec);
Status validate_fallback(const model::ServiceSpec& spec);

}  // namespace skep::https
