// Reads the entries of skep.https from the last to the first, since a port also holds for the names
// before it.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/label.hpp"

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/network_attachments.hpp"

namespace skep::https {
namespace {

constexpr size_t kHttpsLabelBytesMax = 4096;
constexpr size_t kDomainBytesMax = 253, kDomainPartBytesMax = 63;  // RFC 1035
constexpr size_t kPathPrefixBytesMax = 200;

tl::unexpected<Error> refuse_https(const std::string& why) {
  return fail(ErrorKind::invalid, "label skep.https: " + model::printable(why));
}

// Parses one entry. `port` is the default.
Result<HttpsRoute> parse_https_route(const std::string& entry, uint16_t port) {
  if (entry.starts_with("https://") || entry.starts_with("http://"))
    return refuse_https("write '" + entry + "' without " + entry.substr(0, entry.find('/') + 2));
  if (entry.starts_with('.'))
    return refuse_https("write '" + entry + "' as '*" + entry +
                        "' for the names below that domain");
  const size_t slash = std::min(entry.find('/'), entry.size());
  const size_t colon = std::min(entry.find(':'), slash);
  HttpsRoute route{model::lower_case(entry.substr(0, colon)), entry.substr(slash), port};
  if (colon < slash)
    route.port =
        model::parse_number<uint16_t>(entry.substr(colon + 1, slash - colon - 1)).value_or(0);
  if (route.path.ends_with('/')) route.path.pop_back();
  if (!is_site_name(route.host))
    return refuse_https("'" + entry + "' doesn't begin with a host name, as example.com:8000 does");
  if (route.port == 0) return refuse_https("the port in '" + entry + "' must be from 1 to 65535");
  if (!is_plain_path(route.path)) {
    return refuse_https("'" + entry +
                        "' must end in a plain path of up to 200 letters, digits and -._~, as "
                        "example.com:8000/api does");
  }
  return route;
}

Result<std::vector<HttpsRoute>> parse_https_routes(const model::Labels& labels) {
  std::vector<HttpsRoute> routes;
  const auto label = labels.find(std::string(kHttpsLabel));
  if (label == labels.end()) return routes;
  if (label->second.size() > kHttpsLabelBytesMax) return refuse_https("it is over 4096 bytes");
  for (auto entries = model::split(label->second, ','); !entries.empty(); entries.pop_back()) {
    SKEP_TRY_ASSIGN(HttpsRoute route, parse_https_route(std::string(model::trimmed(entries.back())),
                                                        routes.empty() ? 80 : routes.back().port));
    for (const HttpsRoute& other : routes) {
      if (other.host == route.host && other.path == route.path)
        return refuse_https("it names " + route.host + route.path + " twice");
    }
    routes.push_back(std::move(route));
  }
  std::reverse(routes.begin(), routes.end());
  return routes;
}

Status check_reachable(const model::ServiceSpec& spec) {
  if (model::is_job(spec.mode)) return refuse_https("a job can't serve a site");
  if (!spec.task.network_of.empty())
    return refuse_https("put it on " + spec.task.network_of + ", whose network this service uses");
  if (model::user_networks_of(spec.task).empty())
    return refuse_https(
        "the proxy reaches a site over an overlay network; create one with `skep network create -d "
        "overlay`, and attach the service with --network");
  if (spec.endpoint && spec.endpoint->mode != model::EndpointMode::vip)
    return refuse_https("the proxy reaches a site at its virtual IP; use the endpoint mode vip");
  return {};
}

}  // namespace

bool is_domain_name(std::string_view text) {
  if (text.size() > kDomainBytesMax || text != model::lower_case(text)) return false;
  const auto is_part = [](const std::string& part) {
    return !part.empty() && part.size() <= kDomainPartBytesMax &&
           model::is_alphanumeric(part, "-") && part.front() != '-' && part.back() != '-';
  };
  const std::vector<std::string> parts = model::split(text, '.');
  return std::ranges::all_of(parts, is_part) && parts.back().front() >= 'a';
}

bool is_site_name(std::string_view text) {
  if (text.starts_with("*.")) text.remove_prefix(2);
  return is_domain_name(text) && text.find('.') != text.npos;
}

std::string wildcard_over(const std::string& host) {
  return "*." + host.substr(host.find('.') + 1);
}

bool is_plain_path(const std::string& path) {
  const auto has = [&](const char* part) { return (path + "/").find(part) != path.npos; };
  return (path + "/").starts_with('/') && model::is_alphanumeric(path, "/-._~") &&
         path.size() <= kPathPrefixBytesMax && !has("//") && !has("./");
}

bool is_below(const std::string& path, const std::string& prefix) {
  return (path + "/").starts_with(prefix + "/");
}

std::vector<uint16_t> fallback_ports(const model::Labels& labels) {
  std::vector<uint16_t> ports;
  for (const std::string& one : model::split(model::label_value(labels, kFallbackLabel), ','))
    ports.push_back(model::parse_number<uint16_t>(model::trimmed(one)).value_or(0));
  if (ports.size() > 2 || std::ranges::count(ports, 0) > 0) ports.clear();
  return ports;
}

std::vector<HttpsRoute> routes_in(const model::Labels& labels) {
  return parse_https_routes(labels).value_or(std::vector<HttpsRoute>());
}

Status validate_routes(const model::ServiceSpec& spec) {
  SKEP_TRY_ASSIGN(const std::vector<HttpsRoute> routes, parse_https_routes(spec.labels));
  if (routes.empty())
    return refuse_https("it is missing, and the rules in the labels skep.https.* need its names");
  return check_reachable(spec);
}

Status validate_fallback(const model::ServiceSpec& spec) {
  if (!fallback_ports(spec.labels).empty()) return check_reachable(spec);
  return fail(ErrorKind::invalid,
              "label skep.https.fallback: write the container's ports for TLS and for plain HTTP, "
              "as in 443,80");
}

}  // namespace skep::https
