// The checks try requests against the service's own labels, as the proxy would handle them.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/site_checks.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "features/https/rules/site_rules.hpp"

namespace skep::https {
namespace {

// For a service's rules about access, and again for its others. A rollback may mix those of two specs.
constexpr size_t kRuleBytesMax = 4096;
constexpr int kTrialsMax = 2000;   // requests that one validation may try
constexpr int kRedirectsMax = 20;  // as in browsers

class SiteCheck {
 public:
  SiteCheck(const model::ServiceSpec& spec, std::vector<Rule> rules)
      : spec_(spec), rules_(std::move(rules)), routes_(routes_in(spec.labels)) {}

  Status run() {
    for (const Rule& rule : rules_) {
      const auto route = std::ranges::find_if(routes_, std::bind_front(&Rule::meets, rule));
      if (route == routes_.end())
        return refuse_rule(rule.label,
                           "is for a name or path that isn't in skep.https; add it there");
      SiteRules scratch;
      SKEP_TRY(apply_rule(rule, spec_, *route, scratch));
    }
    const std::vector<Place> stripping = starts_of(kStripPrefixLabel);
    for (const Rule& rule : rules_) {
      for (const Place& start : starts_of(rule)) {
        if (rule.kind_label() == kRedirectLabel) SKEP_TRY(check_redirects(rule, start));
        if (!stripping.empty() && rule.protects() && !rule.path.empty())
          SKEP_TRY(check_side_doors(rule, start, stripping));
      }
    }
    return {};
  }

 private:
  struct Place {
    std::string host, path;
  };
  // What the proxy does with a request.
  struct Trial {
    const HttpsRoute* route = nullptr;  // null: it isn't this service's
    SiteRules rules{};
  };

  Result<Trial> try_request(const Place& place) {
    if (--trials_left_ < 0)
      return refuse_rule("skep.https", "has too many names for its rules; split the service");
    const bool is_listed = std::ranges::count(routes_, place.host, &HttpsRoute::host) > 0;
    const std::string host = is_listed ? place.host : wildcard_over(place.host);
    Trial trial;
    for (const HttpsRoute& one : routes_) {
      if (one.host == host && is_below(place.path, one.path) &&
          (!trial.route || is_below(one.path, trial.route->path)))
        trial.route = &one;
    }
    for (const Rule& rule : rules_) {
      if (trial.route && rule.covers(host, place.path))
        SKEP_TRY(apply_rule(rule, spec_, *trial.route, trial.rules));
    }
    return trial;
  }

  // For each route that the rule meets, the place at which it begins to hold.
  std::vector<Place> starts_of(const Rule& rule) const {
    std::vector<Place> places;
    for (const HttpsRoute& route : routes_) {
      if (rule.meets(route))
        places.push_back({route.host, is_below(rule.path, route.path) ? rule.path : route.path});
    }
    return places;
  }
  std::vector<Place> starts_of(std::string_view kind_label) const {
    std::vector<Place> places;
    for (const Rule& rule : rules_) {
      if (rule.kind_label() == kind_label)
        std::ranges::copy(starts_of(rule), std::back_inserter(places));
    }
    return places;
  }

  Status check_redirects(const Rule& rule, Place at) {
    for (int count = 0; count < kRedirectsMax; ++count) {
      SKEP_TRY_ASSIGN(const Trial trial, try_request(at));
      const std::string &to = trial.rules.redirect, &from = trial.rules.redirect_from;
      if (to.empty() || trial.rules.adds_slash() || (to.starts_with('/') && at.path != from))
        return {};
      if (to.starts_with('/')) {
        at.path = model::split(to, '?')[0];
        if (at.path.ends_with('/')) at.path.pop_back();
      } else {
        const auto [host, path] = place_of_url(to);
        at = {host.ends_with(":443") ? model::split(host, ':')[0] : host,
              path + at.path.substr(from.size())};
      }
    }
    return refuse_rule(rule.label,
                       "leads back to itself; limit it to the name or path that you want to "
                       "redirect, as in skep.https.redirect@www.example.com");
  }

  // A stripped prefix gives the program's paths a second address. Both must be protected.
  Status check_side_doors(const Rule& rule, const Place& front, std::vector<Place> entrances) {
    SKEP_TRY_ASSIGN(const Trial direct, try_request(front));
    const std::string inner =
        front.path.substr(direct.rules.stripped.size());  // as the program gets it
    for (const HttpsRoute& route : routes_) {
      if (!direct.rules.stripped.empty()) entrances.push_back({route.host, ""});
    }
    for (const auto& [host, prefix] : entrances) {
      SKEP_TRY_ASSIGN(const Trial other, try_request({host, prefix + inner}));
      if (other.route && other.route->port == direct.route->port &&
          other.rules.stripped == prefix && other.rules.access != direct.rules.access &&
          (host == front.host || other.rules.access == Access()))
        return refuse_rule(rule.label,
                           "has a side door at " + host + prefix + inner +
                               ", because a prefix is stripped; add the same rule for that path");
    }
    return {};
  }

  const model::ServiceSpec& spec_;
  const std::vector<Rule> rules_;
  const std::vector<HttpsRoute> routes_;
  int trials_left_ = kTrialsMax;
};

}  // namespace

Status validate_site(const model::ServiceSpec& spec) {
  SKEP_TRY_ASSIGN(std::vector<Rule> rules, parse_rules(spec.labels));
  size_t bytes[2] = {};
  for (const Rule& rule : rules)
    bytes[rule.is_about_access()] += rule.label.size() + rule.value.size();
  if (std::ranges::max(bytes) > kRuleBytesMax)
    return refuse_rule("skep.https.*",
                       "may have 4096 bytes of rules about access, and as many of others");
  SKEP_TRY(validate_routes(spec));
  return SiteCheck(spec, std::move(rules)).run();
}

}  // namespace skep::https
