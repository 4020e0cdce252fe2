// Applies the rules that cover a location in the order of their paths' lengths, so the nearest one wins.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/locations.hpp"

#include <algorithm>
#include <span>

#include "core/rules/allowed_clients.hpp"
#include "core/rules/networks.hpp"

namespace skep::https {
namespace {

// What the rules of all sites may add to the proxy's configuration, which must fit into one write. A
// rule counts for every location of its service. The other two are what a scope and a password add.
constexpr size_t kAllRulesBytesMax = 448 << 10;
constexpr size_t kLocationBytes = 1400, kPasswordBytes = 1700;

// Whether the proxy may send requests to `login` for `site`. It must not give a site's author a way
// to a service that is otherwise out of reach.
bool may_ask(const model::ServiceSpec& site, const model::ServiceSpec& login, uint16_t port) {
  const auto is_shared = [&](model::NetworkId id) { return model::joins(login.task, id.str()); };
  const auto is_public = [&](const HttpsRoute& route) { return route.port == port; };
  return std::ranges::any_of(model::overlays_of(site.task), is_shared) ||
         (std::ranges::any_of(routes_in(login.labels), is_public) &&
          !login.labels.contains(std::string(model::kAllowLabel)) &&
          std::ranges::none_of(rules_in(login.labels), &Rule::protects));
}

// Finds the login service of `here`. `site` is the service whose rule names it.
void find_login(const store::View& view, const model::ServiceSpec& site, Location& here) {
  LoginService& wanted = here.rules.access.login;
  store::Row<model::Service> found = view.service_by_name(wanted.stack + "_" + wanted.name);
  if (!found || model::stack_name(view.spec_of(*found)->labels) != wanted.stack) {
    // Otherwise a stack's own short name could come to mean somebody else's service.
    const bool is_full_name = wanted.stack.empty() || wanted.name.find('_') != std::string::npos;
    found = is_full_name ? view.service_by_name(wanted.name) : nullptr;
  }
  if (found == here.route.service && site.name != found->name) {
    wanted = {};  // its own pages, such as /oauth2, are where visitors log in
  } else if (!found || found->virtual_ips.empty()) {
    here.problem =
        "the login service " + wanted.name + " doesn't exist, or is on no overlay network";
  } else if (!may_ask(site, *view.spec_of(*found), wanted.port)) {
    here.problem = "the login service " + wanted.name + " must share a network with " + site.name +
                   ", or be an open site on that port";
  } else {
    here.login = found;
  }
}

class LocationSearch {
 public:
  explicit LocationSearch(const store::View& view) : view_(view) {}

  // Adds the locations of one host, from its routes. Those with longer paths come first.
  void add(std::span<const Route> routes, std::vector<Location>& all) {
    std::set<std::string> paths;
    for (const Route& route : routes) {
      paths.insert(route.path);
      for (const Rule& rule : rules_of(*route.service)) {
        if (rule.covers(route.host, rule.path) && is_below(rule.path, route.path))
          paths.insert(rule.path);
      }
    }
    for (const std::string& path : paths) all.push_back(at(routes, path));
  }

 private:
  Location at(std::span<const Route> routes, const std::string& path) {
    const auto leads_here = [&](const Route& route) { return is_below(path, route.path); };
    Location here{*std::ranges::find_if(routes, leads_here), path};
    // For each rule, the length of the path at which it begins to hold.
    std::vector<std::tuple<size_t, const Route*, const Rule*>> found;
    std::set<model::ServiceId> seen;
    for (const Route& route : routes) {
      if (!leads_here(route) || !seen.insert(route.service->id).second) continue;
      // Such labels can only have been stored by another version of skep.
      if (const auto& rules = rules_.at(route.service->id); !rules)
        here.problem = rules.error().message;
      auto next = found.begin();  // the services further out come first
      for (const Rule& rule : rules_of(*route.service)) {
        if (rule.covers(route.host, path) &&
            (route.service == here.route.service || rule.is_inherited()))
          next =
              found.emplace(next, std::max(rule.path.size(), route.path.size()), &route, &rule) + 1;
      }
    }
    std::ranges::stable_sort(found, {}, [](const auto& one) { return std::get<0>(one); });
    // skep.publish.allow limits the site too, or its clients could bypass it through the proxy.
    Access& access = here.rules.access;
    access.ports_allow = model::stored_allowed_clients(view_.spec_of(*here.route.service)->labels);
    store::Row<model::ServiceSpec> login_site;
    for (const auto& [length, route, rule] : found) {
      const store::Row<model::ServiceSpec> spec = view_.spec_of(*route->service);
      if (const Status applied = apply_rule(*rule, *spec, *route, here.rules); !applied)
        here.problem = applied.error().message;
      if (rule->kind_label() == kForwardAuthLabel) login_site = spec;
      if (rule->kind_label() == kSiteAllowLabel && route->service == here.route.service)
        access.ports_allow.clear();
    }
    if (access.allow.empty()) access.allow.swap(access.ports_allow);
    if (!here.rules.access.login.name.empty()) find_login(view_, *login_site, here);
    if (const model::SecretId id = here.rules.access.users) {
      if (!users_.contains(id)) users_[id] = users_in(view_, id);
      if (!users_[id]) here.problem = users_[id].error().message;
    }
    return here;
  }

  std::span<const Rule> rules_of(const model::Service& service) {
    if (!rules_.contains(service.id))
      rules_[service.id] = parse_rules(view_.spec_of(service)->labels);
    return rules_[service.id] ? *rules_[service.id] : std::span<const Rule>();
  }

  const store::View& view_;
  std::map<model::ServiceId, Result<std::vector<Rule>>> rules_;
  std::map<model::SecretId, Result<std::vector<User>>> users_;
};

// What the rules of some sites cost the proxy.
struct Load {
  // Errors: those of users_in().
  Status add(const store::View& view, const model::ServiceSpec& spec) {
    const std::vector<Rule> rules = rules_in(spec.labels);
    const std::vector<HttpsRoute> routes = routes_in(spec.labels);
    bool has_users = false;
    size_t own_scopes = 0, own_bytes = model::label_value(spec.labels, model::kAllowLabel).size();
    for (const Rule& rule : rules) {
      own_scopes += rule.path.empty() ? 0 : rule.host.empty() ? routes.size() : 1;
      own_bytes += rule.label.size() + rule.value.size();
      has_users |= rule.kind_label() == kUsersLabel;
      SiteRules one;
      if (routes.empty() || rule.kind_label() != kUsersLabel) continue;
      SKEP_TRY(apply_rule(rule, spec, routes.front(), one));
      if (!one.access.users || !files.insert(one.access.users).second) continue;
      SKEP_TRY_ASSIGN(const std::vector<User> users, users_in(view, one.access.users));
      for (const User& user : users) hash_time += user.hash_time;
    }
    bytes += (own_bytes + (has_users ? kPasswordBytes : 0)) * (routes.size() + own_scopes) +
             own_scopes * kLocationBytes;
    return {};
  }

  size_t bytes = 0;
  std::set<model::SecretId> files;
  std::chrono::milliseconds hash_time{};
};

}  // namespace

std::vector<Location> locations(const store::View& view) {
  const std::vector<Route> all = routes(view);
  std::vector<Location> found;
  LocationSearch search(view);
  for (auto first = all.begin(); first != all.end();) {
    const auto end = std::ranges::upper_bound(all, first->host, {}, &Route::host);
    search.add({std::exchange(first, end), end}, found);
  }
  return found;
}

Result<std::vector<User>> users_in(const store::View& view, model::SecretId id) {
  const store::Row<model::Secret> secret = view.get(id);
  if (!secret) return fail(ErrorKind::invalid, "the secret in skep.https.users doesn't exist");
  const Result<std::vector<User>> users = parse_users_file(secret->spec.data);
  return users ? users
               : fail(users.error().within("label skep.https.users: secret " + secret->spec.name));
}

Status check_rules(const store::View& view, const model::ServiceSpec& spec,
                   const std::set<std::string>& changing) {
  Load load;
  SKEP_TRY(load.add(view, spec));
  if (load.bytes == 0) return {};
  for (const store::Row<model::Service>& other : sites(view)) {
    // Another site's faulty file is that site's problem.
    if (other->name != spec.name && !changing.contains(other->name))
      std::ignore = load.add(view, *view.spec_of(*other));
  }
  if (load.hash_time > kAllHashesTimeMax)
    return fail(
        ErrorKind::too_large,
        "label skep.https.users: all sites together may have 78 users of cost 10, and twice "
        "as many for each step less; use `htpasswd -B -C 5`, or a login service");
  if (load.bytes > kAllRulesBytesMax)
    return fail(ErrorKind::too_large,
                "labels skep.https.*: the proxy has room for about 250 names with a password, or "
                "300 rules for paths; use a wildcard name, or fewer rules");
  return {};
}

}  // namespace skep::https
