// Cluster endpoints: init, join, leave, inspect, rotate tokens and the unlock key, unlock.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/metrics_token.hpp"
#include "core/rules/validate.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/lookup.hpp"

#include "daemon/agent/containers/log_request.hpp"

namespace skep::api {
namespace {

Status check_default_log_driver(const model::ClusterSpec& spec) {
  const model::LogDriver driver{spec.default_log_driver, spec.default_log_options};
  const std::string field = "TaskDefaults.LogDriver";
  const Result<model::LogSettings> settings = model::log_settings(driver);
  if (!settings) return fail(ErrorKind::invalid, field + "." + settings.error().message);
  return agent::check_log_patterns(field, driver);
}

constexpr std::string_view kNotManager = "This node is not a swarm manager. ";

Answer init(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const docker_json::SwarmInit body,
                     docker_json::parse_swarm_init(request.body));
  SKEP_CO_TRY(model::validate_cluster_spec(body.spec));
  SKEP_CO_TRY(check_default_log_driver(body.spec));
  manager::InitRequest wanted;
  wanted.listen_address = body.listen_address;
  wanted.advertise_address = body.advertise_address;
  wanted.data_path_address = body.data_path_address;
  wanted.availability = body.availability;
  wanted.spec = body.spec;
  wanted.spec.auto_lock_managers |= body.auto_lock_managers;
  wanted.address_pools = body.address_pools;
  wanted.subnet_size = body.subnet_size;
  wanted.data_path_port = body.data_path_port;
  wanted.force_new_cluster = body.force_new_cluster;
  SKEP_CO_TRY_ASSIGN(const model::NodeId node, co_await context.control.init(std::move(wanted)));
  co_return Response::json(docker_json::text_to_json(node.str()));
}

Answer join(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const docker_json::SwarmJoin body,
                     docker_json::parse_swarm_join(request.body));
  if (body.remote_addresses.empty()) {
    co_return fail(ErrorKind::invalid, "RemoteAddrs: the address of a manager is needed");
  }
  if (body.token.empty())
    co_return fail(ErrorKind::invalid,
                   "JoinToken: invalid join token; `skep swarm join-token worker` on a manager "
                   "prints the token");
  manager::JoinRequest wanted;
  wanted.listen_address = body.listen_address;
  wanted.advertise_address = body.advertise_address;
  wanted.data_path_address = body.data_path_address;
  wanted.remote_addresses = body.remote_addresses;
  wanted.token = body.token;
  wanted.availability = body.availability;
  SKEP_CO_TRY(co_await context.control.join(std::move(wanted)));
  co_return Response::empty(200);
}

Answer leave(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(co_await context.control.leave(request.query_flag("force")));
  co_return Response::empty(200);
}

Answer inspect_swarm(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  docker_json::SwarmView view{*store->cluster(), trust_view(context)};
  if (request.principal.role != Role::admin) {  // a join token lets anybody add a node
    view.cluster.worker_token.clear();
    view.cluster.manager_token.clear();
  }
  co_return Response::json(docker_json::swarm_to_json(view));
}

// This is no check of the write itself, because a restore sets the port before it brings the secrets.
Status check_metrics_token(const store::View& store, const model::ClusterSpec& spec) {
  if (spec.metrics_port.value_or(0) == 0 ||
      spec.metrics_port == store.cluster()->spec.metrics_port ||
      store.by_name<model::Secret>(model::kMetricsSecret))
    return {};
  return fail(
      ErrorKind::precondition,
      std::string("the port for metrics would admit nobody; first ") + model::kMetricsTokenCure);
}

Answer update_swarm(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const uint64_t version, need_version(request));
  SKEP_CO_TRY_ASSIGN(const model::ClusterSpec spec, docker_json::parse_cluster_spec(request.body));
  SKEP_CO_TRY(model::validate_cluster_spec(spec));
  SKEP_CO_TRY(check_default_log_driver(spec));
  SKEP_CO_TRY(check_metrics_token(*store, spec));
  manager::TokenRotation rotate;
  rotate.worker = request.query_flag("rotateWorkerToken");
  rotate.manager = request.query_flag("rotateManagerToken");
  rotate.unlock_key = request.query_flag("rotateManagerUnlockKey");
  SKEP_CO_TRY_ASSIGN(docker_json::SigningRoot root, docker_json::parse_signing_root(request.body));
  rotate.signing_certificate_pem = std::move(root.certificate_pem);
  rotate.signing_key_pem = std::move(root.key_pem);
  SKEP_CO_TRY(co_await context.control.update_cluster(version, spec, rotate));
  co_return Response::empty(200);
}

Answer unlock_key(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  co_return Response::json(docker_json::unlock_key_to_json(store->cluster()->unlock_key));
}

Answer unlock(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(std::string key, docker_json::parse_unlock_key(request.body));
  SKEP_CO_TRY(co_await context.control.unlock(std::move(key)));
  co_return Response::empty(200);
}

}  // namespace

const store::View* leaders_store(const Context& context) {
  const store::View* store = context.control.store();
  const bool leads = context.control.leader() == context.control.membership().node;
  return leads && store && store->cluster() ? store : nullptr;
}

Result<const store::View*> need_whole_store(const Context& context) {
  const store::View* store = context.control.store();
  if (store && store->cluster()) return store;
  std::string text(kNotManager);
  const manager::Membership membership = context.control.membership();
  if (membership.log_lost) return fail(ErrorKind::unavailable, membership.error);
  if (membership.state == manager::LocalState::locked)
    return fail(ErrorKind::precondition, std::string(manager::kLockedMessage));
  if (membership.state == manager::LocalState::inactive) {
    text +=
        "Use \"docker swarm init\" or \"docker swarm join\" to connect this node to swarm and try "
        "again.";
  } else if (membership.is_manager) {
    return fail(ErrorKind::precondition, std::string(manager::kNoLeaderMessage));
  } else {
    text +=
        "Worker nodes can't be used to view or modify cluster state. Please run this command on a "
        "manager node or promote the current node to a manager.";
  }
  return fail(ErrorKind::precondition, std::move(text), ErrorReason::not_a_manager);
}

Result<uint64_t> need_version(const Request& request) {
  SKEP_TRY_ASSIGN(const std::optional<int64_t> version, request.query_number("version"));
  if (!version || *version < 0) {
    return fail(ErrorKind::invalid, "query version: the object's version is needed");
  }
  return static_cast<uint64_t>(*version);
}

const Routes kSwarmRoutes = {
    {"POST", "/swarm/init", &init, Role::admin},
    {"POST", "/swarm/join", &join, Role::admin},
    {"POST", "/swarm/leave", &leave, Role::admin},
    {"GET", "/swarm", &inspect_swarm, Role::read, Fresh::required},
    {"POST", "/swarm/update", &update_swarm, Role::admin, Fresh::required},
    {"GET", "/swarm/unlockkey", &unlock_key, Role::admin, Fresh::required},
    {"POST", "/swarm/unlock", &unlock, Role::admin},
};

}  // namespace skep::api
