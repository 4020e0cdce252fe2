// Matches names against a scope's patterns, and words the refusals.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/scopes.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/features.hpp"

namespace skep::model {
namespace {

constexpr size_t kScopeBytesMax = 1024;  // all users are in the cluster's row
constexpr size_t kGrantsShownMax = 16;
constexpr std::string_view kUserPrefix = "user:";

constexpr GrantKind kGrantKinds[] = {
    {"port", "take the port on all nodes"},
    {"network", "reach all services on the network, and pose as any of them"},
    {"secret", "read the secret"},
    {"config", "read the config"},
    {"volume", "read and change the volume's data"},
    {"image", "read the image, even if it is private"},
    {"service", "see whether the service works, and send it requests for logins"},
    {"group", "move the services of the placement group"},
    {"label", "route any name through a proxy that reads such labels"},
    {kHostGrant, "become root on every node, and so reach all stacks"},
};

std::vector<const GrantKind*> all_grant_kinds() {
  std::vector<const GrantKind*> all;
  for (const FeatureRules* feature : feature_rules()) {
    if (feature->grant_kind) all.push_back(feature->grant_kind);
  }
  for (const GrantKind& kind : kGrantKinds) all.push_back(&kind);
  return all;
}

// The first part of the pattern must begin the text, and its last part end it. Between them, the
// earliest match of each part is always the best.
bool fits_pattern(std::string_view pattern, std::string_view text) {
  const size_t first = pattern.find('*'), last = pattern.rfind('*');
  if (first == pattern.npos) return pattern == text;
  const std::string_view end = pattern.substr(last + 1);
  if (text.size() < first + end.size() || !text.starts_with(pattern.substr(0, first)) ||
      !text.ends_with(end))
    return false;
  text = text.substr(first, text.size() - first - end.size());
  for (const std::string& part : split(pattern.substr(first, last - first), '*')) {
    const size_t at = text.find(part);
    if (at == text.npos) return false;
    text.remove_prefix(at + part.size());
  }
  return true;
}

// Whether `grant` is a range such as "port:8000-8099/udp" that has the port of `need`.
bool is_in_port_range(std::string_view grant, std::string_view need) {
  constexpr std::string_view kPrefix = "port:";
  if (!grant.starts_with(kPrefix) || !need.starts_with(kPrefix)) return false;
  grant.remove_prefix(kPrefix.size());
  need.remove_prefix(kPrefix.size());
  const auto first = take_number<uint16_t>(grant), port = take_number<uint16_t>(need);
  if (!first || !port || !grant.starts_with('-')) return false;
  grant.remove_prefix(1);
  const auto last = take_number<uint16_t>(grant);
  return last && *first <= *port && *port <= *last && grant == need;
}

bool is_plain_grant(std::string_view grant) {
  return std::ranges::all_of(grant, [](char c) { return c >= ' ' && c <= '~' && c != '\''; });
}

}  // namespace

bool covers(const UserScope& scope, std::string_view stack) {
  return !stack.empty() && std::ranges::any_of(scope.stacks, [&](const std::string& pattern) {
    return fits_pattern(pattern, stack);
  });
}

bool is_granted(const UserScope& scope, std::string_view need) {
  return std::ranges::any_of(scope.grants, [&](const std::string& grant) {
    return fits_pattern(grant, need) || is_in_port_range(grant, need);
  });
}

const GrantKind* kind_of_grant(std::string_view grant) {
  for (const GrantKind* kind : all_grant_kinds()) {
    if (kind->name == grant.substr(0, grant.find(':'))) return kind;
  }
  return nullptr;
}

Status validate_scope(const UserScope& scope, Role role) {
  if (scope.stacks.empty() && !scope.grants.empty())
    return fail(ErrorKind::invalid, "a grant is for a user of some stacks; name them with --stack");
  if (!scope.stacks.empty() && role == Role::admin)
    return fail(ErrorKind::invalid,
                "an administrator can't be limited to stacks; use the role deploy or read");
  if (join(scope.stacks, " ").size() + join(scope.grants, " ").size() > kScopeBytesMax)
    return fail(ErrorKind::too_large,
                "a user's stacks and grants are over 1 KiB; use patterns such as 'shop-*'");
  for (const std::string& pattern : scope.stacks) {
    if (pattern.empty() || !is_alphanumeric(pattern, "-_.*"))
      return fail(ErrorKind::invalid,
                  "name a stack with letters, digits, '-', '_' and '.', and '*' for any text");
  }
  for (const std::string& grant : scope.grants) {
    const GrantKind* kind = kind_of_grant(grant);
    if (grant == kHostGrant || (kind && kind->name != kHostGrant && is_plain_grant(grant) &&
                                grant.size() > kind->name.size() + 1))
      continue;
    std::string kinds;
    for (const GrantKind* one : all_grant_kinds()) {
      if (one->name != kHostGrant) append_item(kinds, ", ", one->name);
    }
    return fail(ErrorKind::invalid,
                "'" + grant +
                    "' is no grant; write `host`, or KIND:NAME as in port:8080, with one of " +
                    kinds);
  }
  return {};
}

Principal principal_of(const User& user) {
  return {std::string(kUserPrefix) + user.name, user.role,
          user.scope.stacks.empty() ? nullptr : std::make_shared<const UserScope>(user.scope)};
}

tl::unexpected<Error> lacks_grants(const Principal& principal, std::string_view what,
                                   const std::vector<std::string>& grants) {
  const std::string user = principal.name.substr(principal.name.find(':') + 1);
  std::string words, gives;
  std::set<const GrantKind*> kinds;
  for (const std::string& grant :
       std::span(grants).first(std::min(grants.size(), kGrantsShownMax))) {
    // An administrator will paste this command, so it must have no text that a shell would run.
    if (!is_plain_grant(grant))
      return fail(ErrorKind::invalid, std::string(what) +
                                          " has a name with a quote or another "
                                          "character that no grant can have");
    words += is_alphanumeric(grant, ":/_.-") ? " " + grant : " '" + grant + "'";
    const GrantKind* kind = kind_of_grant(grant);
    if (kinds.insert(kind).second) append_item(gives, "; ", kind->gives);
  }
  return fail(ErrorKind::denied,
              fmt::format("{0} needs a grant that user {1} lacks; an administrator can run `skep "
                          "user grant {1}{2}`, which lets that user {3}",
                          what, user, words, gives));
}

Status may_use_stack(const Principal& principal, const std::string& stack) {
  if (!principal.scope || covers(*principal.scope, stack)) return {};
  return fail(ErrorKind::denied, principal.name + " is limited to the stacks " +
                                     join(principal.scope->stacks, ", ") + "; name one of those");
}

}  // namespace skep::model
