// One table leads from a label's name to the function that parses its value.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/site_rules.hpp"

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "core/base/url.hpp"
#include "core/rules/allowed_clients.hpp"

namespace skep::https {
namespace {

constexpr size_t kHeaderNameBytesMax = 100;
constexpr std::string_view kNone = "none";
constexpr std::string_view kUrlCharacters = "-._~/?&=%:+,@";

// What a parser gets.
struct Given {
  const Rule& rule;
  const model::ServiceSpec& spec;
  const HttpsRoute& route;

  bool lifts() const { return rule.value == kNone; }
  // The path at which the rule begins to hold.
  const std::string& path() const {
    return rule.path.size() > route.path.size() ? rule.path : route.path;
  }
  tl::unexpected<Error> expected(const std::string& what) const {
    return fail(ErrorKind::invalid, "is '" + rule.value + "'; expected " + what);
  }
  Status read(bool& flag) const {
    flag = rule.value == "true";
    if (flag || lifts() || rule.value == "false") return {};
    return expected("true or false");
  }
};

Status parse_allow(const Given& given, SiteRules& rules) {
  rules.access.allow.clear();
  if (given.lifts()) return {};
  SKEP_TRY_ASSIGN(rules.access.allow, model::parse_client_ranges(given.rule.value));
  return {};
}

Status parse_users(const Given& given, SiteRules& rules) {
  rules.access.users = {};
  if (given.lifts()) return {};
  const model::FileReference* secret = find_secret(given.spec, given.rule.value);
  if (secret == nullptr)
    return fail(ErrorKind::invalid,
                "names no secret of the service; put the output of `htpasswd -nB USER` into a "
                "secret, and list that under the service's `secrets`");
  // A plan of a deploy has no id for a new secret yet. One that leads nowhere closes the site.
  rules.access.users = model::SecretId::parse(secret->id).value_or(model::SecretId{{0, 1}});
  return {};
}

Status parse_login(const Given& given, SiteRules& rules) {
  LoginService& login = rules.access.login = {};
  if (given.lifts()) return {};
  const std::string& text = given.rule.value;
  const size_t slash = std::min(text.find('/'), text.size());
  const std::vector<std::string> parts = model::split(text.substr(0, slash), ':');
  login = {parts[0], model::stack_name(given.spec.labels),
           model::parse_number<uint16_t>(parts.back()).value_or(0),
           slash == text.size() ? "/" : text.substr(slash)};
  if (parts.size() == 2 && !login.name.empty() && model::is_alphanumeric(login.name, "-_.") &&
      login.port != 0 && model::is_alphanumeric(login.path, kUrlCharacters))
    return {};
  return given.expected("SERVICE:PORT/PATH, such as oauth2-proxy:4180/");
}

Status parse_hsts(const Given& given, SiteRules& rules) {
  bool is_on = false;
  const Result<model::Nanoseconds> time =
      given.read(is_on)
          ? model::Nanoseconds(std::chrono::days(365 * is_on))
          : model::parse_duration(given.rule.value +
                                  (model::parse_number<uint32_t>(given.rule.value) ? "s" : ""));
  if (!time || time->count() < 0) return given.expected("true, false or a duration such as 24h");
  rules.hsts_s = *time / std::chrono::seconds(1);
  return {};
}

Status parse_redirect(const Given& given, SiteRules& rules) {
  std::string& to = rules.redirect = given.lifts() ? "" : given.rule.value;
  rules.redirect_from = given.path();
  if (given.lifts() ||
      (to.starts_with('/') && !to.starts_with("//") && model::is_alphanumeric(to, kUrlCharacters)))
    return {};
  if (to.ends_with('/')) to.pop_back();
  if (to.starts_with("https://") || to.starts_with("http://")) {
    const auto [host, path] = place_of_url(to);
    if (is_domain_name(model::split(host, ':')[0]) && model::is_alphanumeric(host, "-.:") &&
        is_plain_path(path))
      return {};
  }
  return given.expected("a URL such as https://example.com, or a path such as /admin/");
}

Status parse_strip_prefix(const Given& given, SiteRules& rules) {
  bool strips = false;
  SKEP_TRY(given.read(strips));
  rules.stripped = strips ? given.path() : "";
  const auto has_path = [](const HttpsRoute& route) { return !route.path.empty(); };
  if (!strips || !given.rule.path.empty() ||
      std::ranges::any_of(routes_in(given.spec.labels), has_path))
    return {};
  return fail(ErrorKind::invalid, "needs a path in skep.https, as in example.com:8000/api");
}

Status parse_scheme(const Given& given, SiteRules& rules) {
  const std::string& name = given.rule.value;
  rules.scheme = name == "https" ? Scheme::https : name == "h2c" ? Scheme::h2c : Scheme::http;
  if (rules.scheme != Scheme::http || name == "http" || given.lifts()) return {};
  return given.expected("http, https or h2c (for gRPC without TLS)");
}

template <std::map<std::string, std::string> SiteRules::*kHeaders>
Status parse_header(const Given& given, SiteRules& rules) {
  const Rule& rule = given.rule;
  if (rule.header.empty() || rule.header.size() > kHeaderNameBytesMax ||
      !model::is_alphanumeric(rule.header, "-"))
    return fail(ErrorKind::invalid, "must end in a header's name, such as X-Frame-Options");
  if (model::is_among(rule.header,
                      "connection content-length host te trailer transfer-encoding upgrade"))
    return fail(ErrorKind::invalid, "names a header that only the proxy may set; remove it");
  const std::string value(model::trimmed(rule.value));
  if (!std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; }))
    return given.expected("one line of ASCII text");
  (rules.*kHeaders)[rule.header] = value;
  return {};
}

// How far a rule reaches. The last two also hold for the paths that other services have below it.
enum class Reach : uint8_t { service, name, protection };

struct RuleKind {
  std::string_view label;
  Reach reach;
  Status (*parse)(const Given& given, SiteRules& rules);
};

constexpr RuleKind kRuleKinds[] = {
    {kSiteAllowLabel, Reach::protection, &parse_allow},
    {kUsersLabel, Reach::protection, &parse_users},
    {kForwardAuthLabel, Reach::protection, &parse_login},
    {kHstsLabel, Reach::name, &parse_hsts},
    {kAccessLogLabel, Reach::name, [](const Given& g, SiteRules& r) { return g.read(r.logs); }},
    {kRedirectLabel, Reach::service, &parse_redirect},
    {kStripPrefixLabel, Reach::service, &parse_strip_prefix},
    {kSchemeLabel, Reach::service, &parse_scheme},
    {kStickyLabel, Reach::service,
     [](const Given& g, SiteRules& r) { return g.read(r.is_sticky); }},
    {kHeaderLabel, Reach::service, &parse_header<&SiteRules::headers>},
    {kRequestHeaderLabel, Reach::service, &parse_header<&SiteRules::request_headers>},
};

Result<Rule> parse_rule(const std::string& label, const std::string& value) {
  const size_t at = std::min(label.find('@'), label.size());
  const size_t slash = std::min(label.find('/', at), label.size());
  const std::string name = label.substr(0, at);
  Rule rule{.label = label, .path = label.substr(slash), .value = value};
  if (at < slash) rule.host = model::lower_case(label.substr(at + 1, slash - at - 1));
  if (rule.path.ends_with('/')) rule.path.pop_back();
  if (!is_plain_path(rule.path) || label.ends_with('@'))
    return refuse_rule(label,
                       "must end in @NAME, @/PATH or both, with a plain path such as /admin");
  std::vector<std::string> known;
  for (const RuleKind& kind : kRuleKinds) {
    const std::string_view start = kind.label.substr(0, kind.label.find("NAME"));
    if (start == kind.label ? name == start : name.starts_with(start)) {
      rule.header = model::lower_case(name.substr(start.size()));
      return rule;
    }
    known.emplace_back(kind.label);
    ++rule.kind;
  }
  const std::optional<std::string> meant = model::nearest_word(name, known);
  return refuse_rule(label, meant ? "isn't known; did you mean " + *meant + "?"
                                  : "isn't known; the rules are " + model::join(known, ", "));
}

}  // namespace

bool Rule::is_inherited() const {
  return kRuleKinds[kind].reach != Reach::service;
}

bool Rule::meets(const HttpsRoute& route) const {
  return covers(route.host, route.path) || (covers(route.host, path) && is_below(path, route.path));
}

std::string_view Rule::kind_label() const {
  return kRuleKinds[kind].label;
}

bool Rule::is_about_access() const {
  return kRuleKinds[kind].reach == Reach::protection;
}

bool Rule::protects() const {
  return is_about_access() && value != kNone;
}

// A secret is named by its file in /run/secrets, which is its name in a Compose file, or by its own name.
const model::FileReference* find_secret(const model::ServiceSpec& spec, const std::string& name) {
  const auto& secrets = spec.task.container.secrets;
  const auto found = std::ranges::find_if(secrets, [&](const model::FileReference& one) {
    return one.target == name || one.target == "/run/secrets/" + name || one.name == name;
  });
  return found == secrets.end() ? nullptr : &*found;
}

Result<std::vector<Rule>> parse_rules(const model::Labels& labels) {
  std::vector<Rule> rules;
  const std::string start = std::string(kHttpsLabel) + ".";
  for (auto next = labels.lower_bound(start);
       next != labels.end() && next->first.starts_with(start); ++next) {
    if (next->first == kFallbackLabel) continue;
    SKEP_TRY_ASSIGN(rules.emplace_back(), parse_rule(next->first, next->second));
  }
  std::ranges::stable_sort(
      rules, {}, [](const Rule& rule) { return std::pair(rule.path.size(), !rule.host.empty()); });
  return rules;
}

std::vector<Rule> rules_in(const model::Labels& labels) {
  return parse_rules(labels).value_or(std::vector<Rule>());
}

std::pair<std::string, std::string> place_of_url(const std::string& url) {
  const model::Url parts = model::parse_url(url).value_or(model::Url());
  return {parts.has_login ? "" : model::lower_case(parts.server), parts.target};
}

tl::unexpected<Error> refuse_rule(const std::string& label, const std::string& why) {
  return fail(ErrorKind::invalid, model::printable("label " + label + " " + why));
}

Status apply_rule(const Rule& rule, const model::ServiceSpec& spec, const HttpsRoute& route,
                  SiteRules& rules) {
  const Status applied = kRuleKinds[rule.kind].parse({rule, spec, route}, rules);
  return applied ? applied : refuse_rule(rule.label, applied.error().message);
}

}  // namespace skep::https
