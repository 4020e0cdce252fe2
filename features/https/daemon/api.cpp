// Each handler that changes something reads its request into one model::HttpsChange.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/api.hpp"

#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "features/https/daemon/site_keys.hpp"
#include "features/https/rules/names.hpp"
#include "features/https/rules/requests.hpp"
#include "sdk/os/json.hpp"

namespace skep::https {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response;
using model::Role;

namespace {

constexpr size_t kHttpsSettingsBytesMax = 16 << 10;  // they are a part of the cluster's row
constexpr char kLetsEncrypt[] = "https://acme-v02.api.letsencrypt.org/directory";

void each_https_setting(auto& settings, auto visit) {
  visit("Directory", settings.directory);
  visit("DirectoryCA", settings.directory_ca);
  visit("Email", settings.email);
  visit("SkipCheck", settings.skip_check);
  visit("PrivateDomains", settings.private_domains);
  visit("Image", settings.image);
  visit("EntryNodes", settings.entry_nodes);
}

std::string https_json(const store::View& view, model::WallTime now) {
  nlohmann::json json = {{"PrivateCA", view.cluster()->https_keys.root_pem},
                         {"Names", nlohmann::json::array()}};
  each_https_setting(view.cluster()->https,
                     [&](const char* key, const auto& value) { json["Settings"][key] = value; });
  for (const NameState& one : name_states(view, now)) {
    nlohmann::json& row = json["Names"].emplace_back();
    row = {{"Name", one.name},       {"Issuer", one.issuer}, {"State", std::string(one.state)},
           {"Problem", one.problem}, {"ExpiresAt", nullptr}, {"Routes", nlohmann::json::array()}};
    if (one.expires_at) row["ExpiresAt"] = model::time_text(one.expires_at);
    for (const Route& to : one.routes)
      row["Routes"].push_back(
          {{"Path", to.path}, {"Service", to.service->name}, {"Port", to.port}});
  }
  return api::json_text(json);
}

Answer show_https(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  co_return Response::json(https_json(*store, context.options.now()));
}

Result<model::HttpsChange> https_setup(const model::Cluster& cluster, const Request& request) {
  if (request.body.size() > kHttpsSettingsBytesMax)
    return fail(ErrorKind::too_large, "the settings are over 16 KiB");
  model::HttpsChange change{.settings = cluster.https};
  model::HttpsSettings& settings = change.settings;
  bool agrees = false;
  nlohmann::json given = parse_json(request.body);
  const auto take = [&](const char* key, auto& value) {
    if (given.contains(key)) given[key].get_to(value);
    given.erase(key);
  };
  try {
    // The roots for one CA's server don't fit the next.
    if (given.value("Directory", settings.directory) != settings.directory)
      settings.directory_ca.clear();
    each_https_setting(settings, take);
    take("AgreeTOS", agrees);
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
  SKEP_TRY_ASSIGN(change.keys, make_https_keys());
  return change;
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
    {"GET", "/skep/v1/https", &show_https, Role::read, Fresh::preferred},
    {"POST", "/skep/v1/https/settings", &change_https<https_setup>, Role::admin, Fresh::required},
    {"POST", "/skep/v1/https/certificates", &change_https<https_import>, Role::admin},
    {"DELETE", "/skep/v1/https/certificates/{name}",
     &change_https<https_by_name<model::HttpsChange::Kind::remove>>, Role::admin},
    {"POST", "/skep/v1/https/certificates/{name}/renew",
     &change_https<https_by_name<model::HttpsChange::Kind::renew>>, Role::admin},
};

}  // namespace skep::https
