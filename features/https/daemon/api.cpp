// Each handler that changes something reads its request into one model::HttpsChange.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/api.hpp"

#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/rules/image_reference.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/pinned_image.hpp"
#include "features/https/daemon/site_keys.hpp"
#include "features/https/daemon/traffic.hpp"
#include "features/https/rules/certificates.hpp"
#include "features/https/rules/dns_orders.hpp"
#include "features/https/rules/names.hpp"
#include "features/https/rules/requests.hpp"
#include "sdk/os/json.hpp"

namespace skep::https {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response;
using model::Role;

namespace {

constexpr size_t kHttpsSettingsBytesMax = 32 << 10;  // they are a part of the cluster's row
constexpr char kLetsEncrypt[] = "https://acme-v02.api.letsencrypt.org/directory";

void each_https_setting(auto& settings, auto visit) {
  visit("Directory", settings.directory);
  visit("DirectoryCA", settings.directory_ca);
  visit("Email", settings.email);
  visit("SkipCheck", settings.skip_check);
  visit("PrivateDomains", settings.private_domains);
  visit("Image", settings.image);
  visit("EntryNodes", settings.entry_nodes);
  visit("Trust", settings.trusted);
  visit("ProxyProtocol", settings.proxy_protocol);
  visit("DNSProvider", settings.dns_provider);
  visit("DNSDomains", settings.dns_domains);
  visit("DNSResolvers", settings.dns_resolvers);
  visit("DNSImage", settings.dns_image);
}

// Who may reach each path of a name. A path is left out if it is like the one above it.
nlohmann::json access_json(const std::vector<Location>& locations) {
  nlohmann::json json = nlohmann::json::array();
  for (const Location& at : locations) {
    const Location* above = nullptr;
    for (const Location& other : locations) {
      if (&other != &at && is_below(at.path, other.path)) above = &other;
    }
    const Access& access = at.rules.access;
    if (above && above->rules.access == access) continue;
    json.push_back({{"Path", at.path},
                    {"Allow", access.allow},
                    {"Password", static_cast<bool>(access.users)},
                    {"Login", at.login ? at.login->name : access.login.name}});
  }
  return json;
}

// `seen` is the user's view. A scoped user gets only the names of its own services, and no settings.
std::string https_json(const store::View& view, const store::View& seen, model::WallTime now) {
  const bool is_scoped = &seen != &view;
  nlohmann::json json = {{"PrivateCA", view.cluster()->https_keys.root_pem},
                         {"Names", nlohmann::json::array()}};
  each_https_setting(seen.cluster()->https,
                     [&](const char* key, const auto& value) { json["Settings"][key] = value; });
  const store::Row<model::Service> fallback = fallback_service(seen);
  json["Fallback"] = fallback ? fallback->name : "";
  for (NameState& one : name_states(view, now)) {
    const auto is_hidden = [&](const Route& to) { return !seen.service(to.service->id); };
    if (is_scoped && (one.routes.empty() || std::ranges::any_of(one.routes, is_hidden))) continue;
    // The proxy's own trouble may be another stack's port or name.
    if (is_scoped && !one.problem.empty() && !proxy_problem(view).empty())
      one.problem = "the proxy doesn't work; ask an administrator to look at `skep status`";
    nlohmann::json& row = json["Names"].emplace_back();
    row = {{"Name", one.name},       {"Issuer", one.issuer}, {"State", std::string(one.state)},
           {"Problem", one.problem}, {"ExpiresAt", nullptr}, {"Routes", nlohmann::json::array()}};
    row["Access"] = access_json(one.locations);
    row["Applied"] = one.is_applied;
    if (one.expires_at) row["ExpiresAt"] = model::time_text(one.expires_at);
    for (const Route& to : one.routes)
      row["Routes"].push_back(
          {{"Path", to.path}, {"Service", to.service->name}, {"Port", to.port}});
  }
  return api::json_text(json);
}

Answer show_https(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  co_return Response::json(
      https_json(**api::need_whole_store(context), *store, context.options.now()));
}

Result<model::HttpsChange> https_setup(const model::Cluster& cluster, const Request& request) {
  if (request.body.size() > kHttpsSettingsBytesMax)
    return fail(ErrorKind::too_large, "the settings are over 32 KiB");
  model::HttpsChange change{.settings = cluster.https, .credentials = cluster.https_credentials};
  model::HttpsSettings& settings = change.settings;
  bool agrees = false;
  nlohmann::json given = parse_json(request.body);
  const auto take = [&](const char* key, auto& value) {
    if (given.contains(key)) given[key].get_to(value);
    given.erase(key);
  };
  try {
    // The roots for one CA's server, and its binding, don't fit the next.
    if (given.value("Directory", settings.directory) != settings.directory) {
      settings.directory_ca.clear();
      change.credentials.eab_id = change.credentials.eab_key = "";
    }
    // One provider's keys must not go to another.
    const std::string provider = given.value("DNSProvider", settings.dns_provider);
    if (provider.empty()) change.credentials.dns_keys.clear();
    if (provider != settings.dns_provider && !change.credentials.dns_keys.empty() &&
        !given.contains("DNSKeys"))
      return fail(ErrorKind::invalid, "the stored keys are those of " + settings.dns_provider +
                                          "; add --dns-keys with the new provider's");
    if (given.value("Trust", settings.trusted).empty()) settings.proxy_protocol = false;
    each_https_setting(settings, take);
    take("AgreeTOS", agrees);
    take("DNSKeys", change.credentials.dns_keys);
    take("EABKeyID", change.credentials.eab_id);
    std::string& key = change.credentials.eab_key;
    take("EABKey", key);
    // Some CAs show plain base64, but uacme takes only base64url without padding.
    std::erase(key, '=');
    std::ranges::replace(key, '+', '-');
    std::ranges::replace(key, '/', '_');
  } catch (const nlohmann::json::exception& wrong) {
    return fail(ErrorKind::invalid, std::string("can't read the settings: ") + wrong.what());
  }
  if (!given.empty()) return fail(ErrorKind::invalid, "unknown setting " + given.begin().key());
  if (agrees && settings.directory.empty()) settings.directory = kLetsEncrypt;
  const bool is_new = settings.directory.empty() ? settings.email != cluster.https.email
                                                 : settings.directory != cluster.https.directory;
  if (is_new && !agrees)
    return fail(ErrorKind::invalid, "an account needs --agree-tos, which accepts the CA's terms");
  if (!settings.directory_ca.empty()) {
    SKEP_TRY_ASSIGN(settings.directory_ca, only_certificates(settings.directory_ca));
  }
  if (!settings.dns_provider.empty() && settings.dns_image.empty())
    settings.dns_image = kDefaultLegoImage;
  SKEP_TRY_ASSIGN(change.keys, make_https_keys());
  return change;
}

Answer set_up_https(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  SKEP_CO_TRY_ASSIGN(model::HttpsChange change, https_setup(*store->cluster(), request));
  SKEP_CO_TRY(check_dns_settings(change.settings, change.credentials));
  if (std::string& image = change.settings.dns_image; !image.empty()) {
    SKEP_CO_TRY_ASSIGN(image, co_await api::pinned_image(context, image, "--dns-image"));
  }
  SKEP_CO_TRY(co_await context.control.write(request_for(change)));
  co_return Response::empty(204);
}

Result<model::HttpsChange> https_rotate(const model::Cluster&, const Request&) {
  SKEP_TRY_ASSIGN(const model::HttpsKeys keys, make_https_keys());
  return model::HttpsChange{.kind = model::HttpsChange::Kind::rotate, .keys = keys};
}

Result<model::HttpsChange> https_import(const model::Cluster&, const Request& request) {
  return read_site(request.body, model::kImportedIssuer);
}

template <model::HttpsChange::Kind kKind>
Result<model::HttpsChange> https_by_name(const model::Cluster&, const Request& request) {
  return model::HttpsChange{.kind = kKind, .name = request.parameter("name")};
}

// Writes the change that `kRead` makes of the request.
template <Result<model::HttpsChange> (*kRead)(const model::Cluster&, const Request&)>
Answer change_https(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  SKEP_CO_TRY_ASSIGN(const model::HttpsChange change, kRead(*store->cluster(), request));
  SKEP_CO_TRY(co_await context.control.write(request_for(change)));
  co_return Response::empty(204);
}

}  // namespace

const api::Routes kApiRoutes = {
    {"GET", "/skep/v1/https", &show_https, api::kStackRead, Fresh::preferred},
    {"GET", "/skep/v1/https/traffic", &read_traffic, Role::admin},
    {"POST", "/skep/v1/https/settings", &set_up_https, Role::admin, Fresh::required},
    {"POST", "/skep/v1/https/rotate", &change_https<https_rotate>, Role::admin},
    {"POST", "/skep/v1/https/certificates", &change_https<https_import>, Role::admin},
    {"DELETE", "/skep/v1/https/certificates/{name}",
     &change_https<https_by_name<model::HttpsChange::Kind::remove>>, Role::admin},
    {"POST", "/skep/v1/https/certificates/{name}/renew",
     &change_https<https_by_name<model::HttpsChange::Kind::renew>>, Role::admin},
};

}  // namespace skep::https
