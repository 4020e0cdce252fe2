// The endpoints of `skep user`, which manage the users who may call the API over TLS.
//
//   GET    /skep/v1/users       [{"Name", "Role", "Stacks", "Grants", "CreatedAt"}..]
//   POST   /skep/v1/users/NAME?role=&stack=&grant=&address=   {"Host", "CA", "Certificate", "Key"}
//   POST   /skep/v1/users/NAME/grant?stack=&grant=   adds to a scope; /revoke takes away
//   DELETE /skep/v1/users/NAME
//
// `stack` and `grant` may repeat. The response to POST has the only copy of the user's private key. The cluster keeps just a digest
// of the certificate.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/scopes.hpp"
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
    row["Stacks"] = user.scope.stacks;
    row["Grants"] = user.scope.grants;
    row["CreatedAt"] = model::time_text(user.created_at);
  }
  co_return Response::json(list.dump());
}

model::UserScope queried_scope(const Request& request) {
  return {request.query_values("stack"), request.query_values("grant")};
}

// Issues a new user's key and certificate. Fills in `added`, and returns the response's body.
Result<std::string> issue_user(const Context& context, const Request& request,
                               requests::NewUser& added) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  const std::string& name = request.parameter("name");
  SKEP_TRY(model::validate_user_name(name));
  const std::optional<Role> role = model::parse_role(request.query_value("role"));
  if (!role) return fail(ErrorKind::invalid, "the role must be read, deploy or admin");
  SKEP_TRY(model::validate_scope(queried_scope(request), *role));
  SKEP_TRY_ASSIGN(const auto addresses, listener_addresses(context.options, context.control));
  transport::HostPort address = addresses.front();
  const std::string_view own_address = request.query_value("address");
  if (!own_address.empty()) {
    const auto given = transport::parse_host_port(own_address, address.port);
    if (!given || given->host.empty() || given->host.size() > 253 ||
        !model::is_alphanumeric(given->host, "-.:"))
      return fail(ErrorKind::invalid,
                  "the address must be a host name or an IP address, perhaps with a port");
    address = *given;
  }
  const model::WallTime now = context.options.now();
  const store::Row<model::Cluster> cluster = store->cluster();
  pki::KeyAndCertificate root{cluster->user_root_key_pem, cluster->user_root_pem};
  if (cluster->users.empty() && context.options.listen.empty()) {
    const Status is_free = can_listen(context.loop, "api.listen", *user_endpoint(context.options));
    if (!is_free)
      return fail(ErrorKind::conflict,
                  is_free.error().message +
                      "; stop the program that has that port, or set another in skepd.toml");
  }
  if (cluster->users.empty()) {
    SKEP_TRY_ASSIGN(root, pki::make_root());
    added.root_key_pem = root.key_pem;
  }
  added.root_pem = root.certificate_pem;
  SKEP_TRY_ASSIGN(const auto made, pki::make_api_certificate(root, name, {}));
  SKEP_TRY_ASSIGN(const auto digest, pki::certificate_digest(made.certificate_pem));
  added.user = {name,
                *role,
                std::string(digest.begin(), digest.end()),
                now,
                queried_scope(request),
                own_address.empty() ? "" : address.host};
  nlohmann::json json;
  json["Host"] = "tcp://" + address.str();
  json["CA"] = root.certificate_pem;
  json["Certificate"] = made.certificate_pem;
  json["Key"] = made.key_pem;
  return json.dump();
}

Answer create_user(Context& context, const Request& request, Exchange&) {
  manager::AddUser add;
  SKEP_CO_TRY_ASSIGN(std::string issued, issue_user(context, request, add.added));
  SKEP_CO_TRY(co_await context.control.write(std::move(add)));
  const model::UserScope scope = queried_scope(request);
  co_return Response::json(std::move(issued), 201)
      .about("stacks", model::join(scope.stacks, ","))
      .about("grants", model::join(scope.grants, ","));
}

template <bool Revokes>
Answer change_scope(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_store(context));
  const manager::ChangeScope write{{request.parameter("name"), queried_scope(request), Revokes}};
  SKEP_CO_TRY(co_await context.control.write(write));
  co_return Response::empty(204)
      .about("stacks", model::join(write.change.scope.stacks, ","))
      .about("grants", model::join(write.change.scope.grants, ","));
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
    {"POST", "/skep/v1/users/{name}/grant", &change_scope<false>, Role::admin},
    {"POST", "/skep/v1/users/{name}/revoke", &change_scope<true>, Role::admin},
    {"DELETE", "/skep/v1/users/{name}", &delete_user, Role::admin},
};

}  // namespace skep::api
