// Dispatches an API request: strips the path's version prefix, parses the query, finds the route,
// checks the user's role, runs the handler, turns an error into a response, and logs an audit line.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/server/routing.hpp"

#include <fmt/format.h>

#include <exception>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/url.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/remote/forwarding.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "daemon/features.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr size_t kAuditBytesMax = 32 * 1024;  // journald splits a line at 48 KiB
// The most bytes of one value in an audit line, so that no value pushes another off the line. Only
// the value of `path` may be longer.
constexpr size_t kAuditedValueMax = 256;
constexpr const char* kAuditedQueries[] = {
    "force",
    "fromImage",
    "name",
    "role",
    "rollback",
    "signal",
    "tag",
    "rotateWorkerToken",
    "rotateManagerToken",
    "rotateManagerUnlockKey",
    "path",
};

struct Version {
  unsigned major = 0;
  unsigned minor = 0;
  auto operator<=>(const Version&) const = default;
};

// Parses exactly the form "1.47". Returns nullopt for anything else.
std::optional<Version> parse_version(std::string_view text) {
  const std::optional<unsigned> major = model::take_number<unsigned>(text);
  if (!major || !text.starts_with('.')) return std::nullopt;
  const std::optional<unsigned> minor = model::parse_number<unsigned>(text.substr(1));
  if (!minor) return std::nullopt;
  return Version{*major, *minor};
}

// Strips "/v1.47" from the front of `path` and records the version.
Status take_version_prefix(std::string_view& path, Request& request) {
  if (!path.starts_with("/v")) return {};
  const std::string_view first = path.substr(2, path.find('/', 1) - 2);
  const std::optional<Version> asked = parse_version(first);
  if (!asked) return {};  // not a version, but a path such as "/volumes"
  if (*asked > parse_version(kApiVersion)) {
    return fail(ErrorKind::invalid, "client version " + std::string(first) +
                                        " is too new. Maximum supported API version is " +
                                        kApiVersion);
  }
  if (*asked < parse_version(kMinApiVersion)) {
    return fail(ErrorKind::invalid, "client version " + std::string(first) +
                                        " is too old. Minimum supported API version is " +
                                        kMinApiVersion + ", please upgrade your client");
  }
  path.remove_prefix(2 + first.size());
  request.minor_version = asked->minor;
  return {};
}

// Strips "/skep/v1/nodes/NODE/engine" from the front of `path` and records the node.
void take_node_prefix(std::string_view& path, Request& request) {
  constexpr std::string_view kBefore = "/skep/v1/nodes/";
  constexpr std::string_view kAfter = "/engine/";
  const size_t end = std::min(path.find('/', kBefore.size()), path.size());
  if (!path.starts_with(kBefore) || !path.substr(end).starts_with(kAfter)) return;
  request.node =
      model::url_unescape(path.substr(kBefore.size(), end - kBefore.size()), false).value_or("");
  if (!request.node.empty()) path.remove_prefix(end + kAfter.size() - 1);
}

std::vector<std::string_view> split(std::string_view path) {
  std::vector<std::string_view> segments;
  while (!path.empty()) {
    if (path.front() == '/') {
      path.remove_prefix(1);
      continue;
    }
    const size_t slash = std::min(path.find('/'), path.size());
    segments.push_back(path.substr(0, slash));
    path.remove_prefix(slash);
  }
  return segments;
}

Status parse_query(std::string_view text, Request& request) {
  constexpr size_t kParametersMax = 2048;  // each takes 64 bytes; `save` may name 1000 images
  request.query.clear();
  while (!text.empty()) {
    const size_t end = std::min(text.find('&'), text.size());
    const std::string_view pair = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    if (pair.empty()) continue;
    if (request.query.size() == kParametersMax)
      return fail(ErrorKind::invalid,
                  "the query has more than 2048 parameters; ask in several requests");
    const size_t equal = std::min(pair.find('='), pair.size());
    std::optional<std::string> key = model::url_unescape(pair.substr(0, equal), true);
    std::optional<std::string> value =
        model::url_unescape(pair.substr(std::min(equal + 1, pair.size())), true);
    if (!key || !value) return fail(ErrorKind::invalid, "the query is badly escaped");
    request.query.emplace_back(std::move(*key), std::move(*value));
  }
  return {};
}

// Fills `parameters` if the segments match the pattern.
bool fits(const std::vector<std::string_view>& pattern, const std::vector<std::string>& segments,
          std::map<std::string, std::string>& parameters) {
  parameters.clear();
  if (segments.size() < pattern.size()) return false;
  size_t at = 0;
  for (const std::string_view wanted : pattern) {
    if (!wanted.starts_with('{')) {
      if (at == segments.size() || segments[at++] != wanted) return false;
      continue;
    }
    const bool greedy = wanted.ends_with("...}");
    const std::string name(wanted.substr(1, wanted.size() - (greedy ? 5 : 2)));
    const size_t take = greedy ? segments.size() - pattern.size() + 1 : 1;
    std::string value;
    for (size_t i = 0; i < take; ++i) value += (i ? "/" : "") + segments[at++];
    parameters[name] = std::move(value);
  }
  return at == segments.size();
}

bool waits_for_leader(const Route& route, const manager::Control& control) {
  if (route.fresh == Fresh::preferred) return control.store() && !control.leader().none();
  return route.fresh == Fresh::required;
}

// Makes the requests of a non-admin role start one at a time, yielding to the event loop in
// between. Otherwise a user with hundreds of connections could stall the loop, since each handler
// may run for milliseconds before it first suspends.
asio::awaitable<void> wait_for_role_lock(Context& context, Role role) {
  const std::string name(model::role_name(role));
  const async::NameLocks::Guard lock = co_await context.shared.role_locks.hold(name);
  co_await async::yield_to_sockets();
}

asio::awaitable<Response> response_of(const Route& route, Context& context, const Request& request,
                                      Exchange& exchange) {
  try {
    Result<std::optional<Response>> forwarded =
        co_await forward_request(route, context, request, exchange);
    if (!forwarded) co_return error_response(forwarded.error());
    if (*forwarded) co_return std::move(**forwarded);
    bool is_stale = route.fresh == Fresh::preferred && context.control.store();
    if (waits_for_leader(route, context.control)) {
      const Status fresh = co_await context.control.fresh();
      if (!fresh && route.fresh == Fresh::required) {
        co_return error_response(fresh.error());
      }
      is_stale = !fresh;
    }
    if (is_stale && route.method == "GET") exchange.set_header("Skep-Stale", "1");
    if (request.principal.role != Role::admin)
      co_await wait_for_role_lock(context, request.principal.role);
    Result<Response> response = co_await route.handler(context, request, exchange);
    if (!response) co_return error_response(response.error());
    co_return std::move(*response);
  } catch (const std::exception& failure) {
    // Top-level catch for unexpected library exceptions.
    co_return error_response(Error{ErrorKind::internal, failure.what()});
  }
}

// Calls the route's recorder, if this is the manager that took the request from the user.
asio::awaitable<Status> record_request(const Route& route, Context& context, const Request& request,
                                       const Response& response) {
  const store::View* store = context.control.store();
  if (!route.record || !store || request.forwarded || response.already_sent ||
      response.status >= 300)
    co_return Status();
  model::NodeId node = context.control.membership().node;
  if (!request.node.empty()) {
    SKEP_CO_TRY_ASSIGN(const store::Row<model::Node> named, find_node(*store, request.node));
    node = named->id;
  }
  co_return co_await route.record(context, request, node, response);
}

// Formats " NAME=VALUE" for the audit log. Escapes spaces, so a value can't forge further fields.
std::string audit_field(std::string_view name, std::string_view value) {
  if (value.empty()) return "";
  std::string text = fmt::format(" {}=", name);
  for (const char c : name == "path" ? value : value.substr(0, kAuditedValueMax)) {
    text += c == ' ' ? "%20" : c == '%' ? "%25" : std::string(1, c);
  }
  return text;
}

// The id of the object that a request has created, or nothing.
std::string created_id(const Response& response) {
  if (response.status != 201) return "";
  const nlohmann::json made = parse_json(response.body);
  for (const char* key : {"ID", "Id", "Name"}) {
    const auto found = made.find(key);
    if (found != made.end() && found->is_string()) return found->get<std::string>();
  }
  return "";
}

// The request's path for the audit log. Repeated slashes are removed, or a client could pad the
// path so that its end is truncated in the log.
std::string audited_path(const Request& request) {
  std::string path;
  for (const std::string_view segment : split(request.path)) path += "/" + std::string(segment);
  return path;
}

// The audit line, such as "POST 200 /services/web/update rollback=previous". It has only selected
// values: a body can contain secrets, and so can the query, into which dockerode copies the body.
std::string audit_text(const Request& request, const Response& response) {
  std::string text = request.method + " " +
                     (response.already_sent ? "stream" : std::to_string(response.status)) + " ";
  text += audited_path(request);
  if (const std::string id = created_id(response); !id.empty()) text += " " + id;
  text += audit_field("node", request.node);
  for (const auto& [name, value] : response.audited) text += audit_field(name, value);
  for (const char* name : kAuditedQueries) text += audit_field(name, request.query_value(name));
  return text;
}

// Publishes an audited request as an event. The event's Actor.ID is the id or name in the request's
// path, or else the id of the object that the request created.
void record_audit_event(EventLog& events, const Request& request, const Response& response) {
  model::Labels attributes;
  const auto add = [&](const std::string& name, std::string_view value) {
    if (!value.empty()) attributes[name] = value.substr(0, kAuditedValueMax);
  };
  for (const char* name : kAuditedQueries) add(name, request.query_value(name));
  for (const auto& [name, value] : response.audited)
    add(name == "user" ? "exec-user" : name, value);
  add("node", request.node);
  add("user", request.principal.name);
  add("status", std::to_string(response.status));
  const std::string id =
      request.parameters.empty() ? created_id(response) : request.parameters.begin()->second;
  events.record(kAuditEvent,
                request.method + " " + audited_path(request).substr(0, kAuditedValueMax),
                id.substr(0, kAuditedValueMax), std::move(attributes));
}

}  // namespace

Response error_response(const Error& error) {
  return Response::json(docker_json::error_to_json(error), info(error.kind).http_status);
}

Dispatcher::Dispatcher() {
  std::vector<Routes> lists = {kSystemRoutes,
                               kSwarmRoutes,
                               kNodeRoutes,
                               kServiceRoutes,
                               kTaskRoutes,
                               kContainerRoutes,
                               kServiceLogRoutes,
                               kNodeLogRoutes,
                               kStatsRoutes,
                               kServiceStatsRoutes,
                               kStatusRoutes,
                               kExecRoutes,
                               kAttachRoutes,
                               kArchiveRoutes,
                               kImageRoutes,
                               kEventRoutes,
                               kNetworkRoutes,
                               kFileRoutes,
                               kNetRoutes,
                               kVolumeRoutes,
                               kSnapshotRoutes,
                               kPluginRoutes,
                               kDockerPluginRoutes,
                               kUserRoutes,
                               kStandaloneContainerRoutes,
                               kStoredImageRoutes,
                               kImageTransferRoutes,
                               kDiskUsageRoutes,
                               kVolumeCopyRoutes,
                               kVolumeLeaseRoutes,
                               kVolumeOperationRoutes,
                               kVolumeOrderRoutes,
                               kPageRoutes,
                               kMetricsRoutes,
                               kPlacementGroupRoutes,
                               kRolloutRoutes,
                               kStackRoutes,
                               kDeployRoutes,
                               kStackVolumeRoutes,
                               kComposeRoutes,
                               kVolumeRecordRoutes};
  for (const DaemonFeature* feature : daemon_features()) {
    if (feature->routes) lists.push_back(*feature->routes);
  }
  lists.push_back(kAbsentRoutes);
  for (const Routes routes : lists) {
    for (const Route& route : routes) {
      patterns_.push_back({split(route.pattern), route});
    }
  }
}

Dispatcher::Dispatcher(std::span<const Route> routes) : reaches_nodes_(false) {
  for (const Route& route : routes) patterns_.push_back({split(route.pattern), route});
}

const Dispatcher::Pattern* Dispatcher::match(const std::string& method,
                                             const std::vector<std::string>& segments,
                                             Request& request) const {
  for (const Pattern& pattern : patterns_) {
    if (pattern.route.method != method) continue;
    if (fits(pattern.segments, segments, request.parameters)) return &pattern;
  }
  return nullptr;
}

Result<const Route*> Dispatcher::admit(Request& request, std::string_view target) const {
  target = path_and_query(target);
  const size_t question = std::min(target.find('?'), target.size());
  std::string_view path = target.substr(0, question);
  if (reaches_nodes_) take_node_prefix(path, request);
  SKEP_TRY(take_version_prefix(path, request));
  request.query_text = target.substr(std::min(question + 1, target.size()));
  SKEP_TRY(parse_query(request.query_text, request));
  request.path = std::string(path);
  std::vector<std::string> segments;
  for (const std::string_view segment : split(path)) {
    std::optional<std::string> plain = model::url_unescape(segment, false);
    if (!plain) return fail(ErrorKind::invalid, "the path is badly escaped");
    segments.push_back(std::move(*plain));
  }
  // Handle HEAD as GET; the connection then omits the body. As in Docker, that works only for
  // `_ping` and `archive`. It can't work for every route, since a streaming one always sends a
  // body.
  const bool bodiless = request.method == "HEAD" && !segments.empty() &&
                        (segments.back() == "_ping" || segments.back() == "archive");
  const Pattern* pattern = match(bodiless ? "GET" : request.method, segments, request);
  if (!pattern) return fail(ErrorKind::not_found, "page not found");
  const Route& route = pattern->route;
  if (request.principal.role < route.needs.role) {
    return fail(ErrorKind::denied,
                fmt::format("{} {} needs the role {}, but {} has the role {}", route.method,
                            route.pattern, model::role_name(route.needs.role),
                            request.principal.name, model::role_name(request.principal.role)));
  }
  const bool is_open = request.node.empty() ? route.needs.scoped != Permission::Scoped::no
                                            : route.needs.scoped == Permission::Scoped::on_node;
  if (request.principal.scope && !is_open) {
    return fail(ErrorKind::denied,
                fmt::format("{} {} needs the role {} for the whole cluster, but {} is limited to "
                            "some stacks; use `skep stack`, or ask an administrator",
                            route.method, route.pattern, model::role_name(route.needs.role),
                            request.principal.name));
  }
  return &route;
}

std::vector<Route> Dispatcher::routes() const {
  std::vector<Route> all;
  for (const Pattern& pattern : patterns_) all.push_back(pattern.route);
  return all;
}

asio::awaitable<Response> run_handler(const Route& route, Context& context, const Request& request,
                                      Exchange& exchange) {
  std::optional<Context> scoped;
  if (request.principal.scope) scoped.emplace(context).scope = request.principal.scope;
  Response response = co_await response_of(route, scoped ? *scoped : context, request, exchange);
  const Status recorded = co_await record_request(route, context, request, response);
  if (!recorded) response = error_response(recorded.error());
  if (route.method == "GET" || request.is_routine() ||
      (route.needs.role == Role::read && response.audited.empty()))
    co_return response;
  audit(request, audit_text(request, response));
  // Don't publish an audit event for a forwarded request, because the manager that forwarded it
  // publishes one. Also skip terminal resizes and the requests of read-only users: there could be
  // so many that they push all other events out of the event log.
  if (response.status < 300 && request.principal.role != Role::read && !request.forwarded &&
      !route.pattern.ends_with("/resize")) {
    record_audit_event(context.events, request, response);
  }
  co_return response;
}

void audit(const Request& request, std::string_view what) {
  base::log_unfiltered(
      base::LogLevel::info,
      fmt::format("[audit] {} {}{}", request.principal.name, what.substr(0, kAuditBytesMax),
                  what.size() > kAuditBytesMax ? "..." : ""));
}

}  // namespace skep::api
