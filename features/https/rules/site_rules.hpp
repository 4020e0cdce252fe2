// Parses the labels `skep.https.RULE[@SCOPE]`, which say how a site's requests are handled.
//
// A *scope* is `NAME`, `/PATH` or `NAME/PATH`. A rule without one holds for all of its service's
// names. Where a service has a rule twice, the narrower scope wins, and the value `none` lifts it.
//
// Whoever may deploy can write these labels. So each value becomes a member of SiteRules, and only
// those reach the proxy's configuration. Pure; any thread.
//
// The rules: docs/reference/https.md#rules-for-a-site
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "features/https/rules/label.hpp"

namespace skep::https {

// Service label: The addresses and ranges of the clients that may reach the site. Without it,
// the service's `skep.publish.allow` holds for the site too.
// Example: skep.https.allow=192.168.0.0/16,2001:db8::/32
inline constexpr std::string_view kSiteAllowLabel = "skep.https.allow";
// Service label: Asks visitors for a password. The value names one of the service's secrets, which
// lists the users as `htpasswd -B` does.
// Example: skep.https.users=htpasswd
inline constexpr std::string_view kUsersLabel = "skep.https.users";
// Service label: The login service, such as Authelia or oauth2-proxy, that must admit each request
// to the site. The value is `SERVICE:PORT/PATH`.
// Example: skep.https.forward-auth=authelia:9091/api/authz/forward-auth
inline constexpr std::string_view kForwardAuthLabel = "skep.https.forward-auth";
// Service label: For how long browsers must use only HTTPS for the site. `true` is a year.
// Example: skep.https.hsts=true
inline constexpr std::string_view kHstsLabel = "skep.https.hsts";
// Service label: With `true`, the proxy logs every request to the site, and not only those that fail.
// Example: skep.https.log=true
inline constexpr std::string_view kAccessLogLabel = "skep.https.log";
// Service label: Sends the site's visitors to a URL, followed by the rest of their path. If the
// value is only a path, just `/` is redirected. It usually has a scope, as in
// `skep.https.redirect@www.example.com`.
// Example: skep.https.redirect=https://example.org
inline constexpr std::string_view kRedirectLabel = "skep.https.redirect";
// Service label: With `true`, the service gets requests without the path that it has in `skep.https`.
// Example: skep.https.strip-prefix=true
inline constexpr std::string_view kStripPrefixLabel = "skep.https.strip-prefix";
// Service label: What the containers speak on the site's port: `http`, `https` or `h2c`. gRPC needs one of the last two.
// Example: skep.https.scheme=h2c
inline constexpr std::string_view kSchemeLabel = "skep.https.scheme";
// Service label: With `true`, a cookie keeps each of the site's visitors with one task.
// Example: skep.https.sticky=true
inline constexpr std::string_view kStickyLabel = "skep.https.sticky";
// Service label: Sets the header NAME in the site's responses. An empty value removes it.
// Example: skep.https.header.NAME=VALUE
inline constexpr std::string_view kHeaderLabel = "skep.https.header.NAME";
// Service label: Sets the header NAME in the requests to the site. An empty value removes it.
// Example: skep.https.request-header.NAME=VALUE
inline constexpr std::string_view kRequestHeaderLabel = "skep.https.request-header.NAME";

// The value of the label skep.https.forward-auth.
struct LoginService {
  std::string name{};   // empty: there is none
  std::string stack{};  // of the site. Its service `name` comes before any other of that name.
  uint16_t port = 0;
  std::string path{};  // begins with "/", and may have a query
  bool operator==(const LoginService&) const = default;
};

// Who may reach a location. A client must pass all checks that are set.
struct Access {
  std::vector<std::string> allow{};  // CIDRs
  std::vector<std::string>
      ports_allow{};        // those of skep.publish.allow, if the service has no rule instead
  model::SecretId users{};  // see users.hpp
  LoginService login{};
  bool operator==(const Access&) const = default;
};

enum class Scheme : uint8_t { http, https, h2c };

// The rules that hold at one location. No text here has a control character.
struct SiteRules {
  Access access{};
  int64_t hsts_s = 0;  // 0: no header
  bool logs = false;
  std::string redirect{};       // a URL without a "/" at its end, or a path; empty: none
  std::string redirect_from{};  // the path whose rest follows that URL
  // Whether the redirect leads from a folder's name to the same with a "/", which then isn't redirected.
  bool adds_slash() const {
    return !redirect_from.empty() && redirect.substr(0, redirect.find('?')) == redirect_from + "/";
  }
  std::string stripped{};  // the prefix that the service doesn't get
  Scheme scheme = Scheme::http;
  bool is_sticky = false;
  std::map<std::string, std::string> headers{};  // by name in lower case; an empty value removes it
  std::map<std::string, std::string> request_headers{};
};

// One label with a rule.
struct Rule {
  std::string label{};   // its whole name
  size_t kind = 0;       // its row in the table of site_rules.cpp
  std::string header{};  // the NAME in the label's name, in lower case
  std::string host{};    // these two are its scope; empty: any
  std::string path{};
  std::string value{};

  bool covers(const std::string& at_host, const std::string& at_path) const {
    return (host.empty() || host == at_host) && is_below(at_path, path);
  }
  // Whether it also holds for the paths below its scope that other services have.
  bool is_inherited() const;
  // Whether it holds for any request that `route` gets.
  bool meets(const HttpsRoute& route) const;
  // Its label without a scope, such as kUsersLabel.
  std::string_view kind_label() const;
  // Whether it is of a kind that limits who may reach a site, and whether it does so instead of being `none`.
  bool is_about_access() const;
  bool protects() const;
};

// The secret of the service that `name` stands for in skep.https.users, or null. Points into `spec`.
const model::FileReference* find_secret(const model::ServiceSpec& spec, const std::string& name);

// The rules among a service's labels, the widest scope first. Their values aren't parsed yet. Errors: invalid.
Result<std::vector<Rule>> parse_rules(const model::Labels& labels);
// The same, but none in case of an error. So it must not decide who may reach a site.
std::vector<Rule> rules_in(const model::Labels& labels);

// Changes `rules`, which are for a location that `route` serves, as `rule` of the service `spec` says.
// Errors: invalid.
Status apply_rule(const Rule& rule, const model::ServiceSpec& spec, const HttpsRoute& route,
                  SiteRules& rules);

// The host and the path of SiteRules::redirect, if that is a URL.
std::pair<std::string, std::string> place_of_url(const std::string& url);

// The error "label LABEL WHY".
tl::unexpected<Error> refuse_rule(const std::string& label, const std::string& why);

}  // namespace skep::https
