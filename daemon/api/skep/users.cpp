// The endpoints of `skep user`, which manage the users who may call the API over TLS.
//
//   GET    /skep/v1/users               [{"Name", "Role", "CreatedAt"}..]
//   POST   /skep/v1/users/NAME?role=    {"Host", "CA", "Certificate", "Key"}
//   DELETE /skep/v1/users/NAME
//
// The response to POST has the only copy of the user's private key. The cluster keeps just a digest
// of the certificate.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/rules/roles.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/server/tls_listener.hpp"
#include "daemon/pki/pki.hpp"

namespace skep::api {
namespace {

Answer list_users(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const store::Row<model::Cluster> cluster = store->cluster();
  nlohmann::json list = nlohmann::json::array();
  for (const model::User& user : cluster->users) {
    nlohmann::json& row = list.emplace_back();
    row["Name"] = user.name;
    row["Role"] = std::string(model::role_name(user.role));
    row["CreatedAt"] = model::time_text(user.created_at);
  }
  co_return Response::json(list.dump());
}

// Issues a new user's key and certificate. Fills in `added`, and returns the response's body.
Result<std::string> issue_user(const Context& context, const Request& request,
                               requests::NewUser& added) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  const std::string& name = request.parameter("name");
  SKEP_TRY(model::validate_user_name(name));
  const std::optional<Role> role = model::parse_role(request.query_value("role"));
  if (!role) return fail(ErrorKind::invalid, "the role must be read, deploy or admin");
  SKEP_TRY_ASSIGN(const auto addresses, listener_addresses(context.options, context.control));
  const model::WallTime now = context.options.now();
  const store::Row<model::Cluster> cluster = store->cluster();
  pki::KeyAndCertificate root{cluster->user_root_key_pem, cluster->user_root_pem};
  if (cluster->users.empty()) {
    SKEP_TRY_ASSIGN(root, pki::make_root());
    added.root_key_pem = root.key_pem;
  }
  added.root_pem = root.certificate_pem;
  SKEP_TRY_ASSIGN(const auto made, pki::make_api_certificate(root, name, {}));
  SKEP_TRY_ASSIGN(const auto digest, pki::certificate_digest(made.certificate_pem));
  added.user = {name, *role, std::string(digest.begin(), digest.end()), now};
  nlohmann::json json;
  json["Host"] = "tcp://" + addresses.front().str();
  json["CA"] = root.certificate_pem;
  json["Certificate"] = made.certificate_pem;
  json["Key"] = made.key_pem;
  return json.dump();
}

Answer create_user(Context& context, const Request& request, Exchange&) {
  manager::AddUser add;
  SKEP_CO_TRY_ASSIGN(std::string issued, issue_user(context, request, add.added));
  SKEP_CO_TRY(co_await context.control.write(std::move(add)));
  co_return Response::json(std::move(issued), 201);
}

Answer delete_user(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  const manager::RemoveUser remove{request.parameter("name")};
  SKEP_CO_TRY(co_await context.control.write(remove));
  co_return Response::empty(204);
}

}  // namespace

const Routes kUserRoutes = {
    {"GET", "/skep/v1/users", &list_users, Role::admin, Fresh::required},
    {"POST", "/skep/v1/users/{name}", &create_user, Role::admin, Fresh::required},
    {"DELETE", "/skep/v1/users/{name}", &delete_user, Role::admin},
};

}  // namespace skep::api
