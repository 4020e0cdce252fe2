// Declares Context, through which API handlers reach the rest of the daemon, and the route tables.
//
// A handler is a coroutine that serves one HTTP request and returns a Result<Response>. An Error is
// sent as {"message": ...}, with the HTTP status for its ErrorKind. Handlers hold no state:
// anything that outlives a request is in the Context, which lives as long as the server.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "daemon/agent/node_resources.hpp"
#include "daemon/api/handler/event_log.hpp"
#include "daemon/api/handler/image_lookups.hpp"
#include "daemon/api/handler/large_read.hpp"
#include "daemon/api/handler/options.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/api/metrics/records.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/manager/control.hpp"

namespace skep::drivers {
class DriverSet;
}

namespace skep::api {

class Page;
struct ClusterFeed;

using ContainerRow = std::shared_ptr<const agent::Container>;
using ContainerRows = std::vector<ContainerRow>;

// What outlives a request, and belongs to the API itself.
struct SharedState {
  explicit SharedState(asio::io_context& loop)
      : records(loop.get_executor()),
        role_locks(loop.get_executor()),
        feature_locks(loop.get_executor()) {}

  ImageLookups image_lookups;
  // By the text of a scope, which is empty for the whole cluster. Its watchers own a feed.
  std::map<std::string, std::weak_ptr<ClusterFeed>> feeds;
  // The threads that read cgroups and /proc. There are two, so that one slow `ps` (for `docker
  // top`) doesn't hold up `docker stats`.
  async::BlockingWork kernel_reads{2};
  Records records;
  async::NameLocks role_locks;     // see wait_for_role_lock() in routing.cpp
  async::NameLocks feature_locks;  // a feature's begin with its name
  // For each scoped user, the digests of the blobs that it has uploaded lately, oldest first.
  std::map<std::string, std::deque<std::string>> uploads;
  std::map<std::string, std::string> port_errors;  // why a TCP port isn't open, by its setting
  std::string stopped_work;  // which containers this node itself keeps from working, and why
  // By a container's id, the first request that its read-only socket has refused: "POST /configs/create".
  std::map<std::string, std::string> socket_refusals;
};

// The request of a scoped user (core/rules/scopes.hpp) gets a copy of the server's Context, with that
// scope. need_store(), LargeRead and write() then keep its handler inside the user's stacks.
struct Context {
  asio::io_context& loop;
  manager::Control& control;
  agent::Containers& containers;
  agent::Images& images;
  agent::Volumes& volumes;
  agent::Networks& networks;
  drivers::DriverSet& drivers;
  EventLog& events;
  ReadPool& reads;
  const Options& options;
  agent::StandaloneContainers& standalone;
  agent::ContainerAccess& access;
  agent::VolumeCopies& copies;
  Page& page;
  SharedState& shared;
  std::shared_ptr<const model::UserScope> scope{};            // null: the whole cluster
  mutable std::shared_ptr<const store::View> scoped_store{};  // need_store() owns it
  mutable store::Row<model::Cluster> scoped_for{};            // the row that it was made with
};

using Handler = Answer (*)(Context& context, const Request& request, Exchange& exchange);

// A generic handler for list endpoints. It responds with the objects that the function `Select`
// picks from the cluster state.
template <LargeRead::Select Select>
Answer list_route(Context& context, const Request& request, Exchange& exchange) {
  return LargeRead::send_selected(context, request, exchange, Select);
}

// Whether a manager catches up with the leader before it runs a handler, so that its store has
// every write acknowledged so far. Catching up costs a round trip, and needs a quorum.
enum class Fresh : uint8_t {
  no,         // the handler looks nothing up in the store, or accepts this node's state
  required,   // without a leader the request fails
  preferred,  // without a leader the handler answers from this node's state
};

using model::Role;

// A value for Route::body_max. It allows a body of any size, which the handler reads with
// Exchange::read_body().
inline constexpr uint64_t kStreamedBody = UINT64_MAX;
inline constexpr uint64_t kBodyBytesMax = 4 << 20;  // the default; far above the largest spec

// Stores what a request has changed on `node`. It runs on the manager that took the request from the
// user, after the successful `response`, whose body may be a worker's. An error replaces that.
using Recorder = asio::awaitable<Status> (*)(Context& context, const Request& request,
                                             model::NodeId node, const Response& response);

// Who may call a route. A plain Role converts to one that no scoped user has.
struct Permission {
  enum class Scoped : uint8_t {
    no,
    // The handler reads only through need_store() or a LargeRead, and writes only through write().
    yes,
    // It is about one container, exec or volume. The manager checks that this is the user's
    // (remote/forwarding.hpp), and the handler then runs on its node without the scope.
    on_node,
  };
  constexpr Permission(Role lowest, Scoped with_scope = Scoped::no)
      : role(lowest), scoped(with_scope) {}

  Role role;  // the lowest that may call it
  Scoped scoped;
};
inline constexpr Permission kStackRead{Role::read, Permission::Scoped::yes};
inline constexpr Permission kStackDeploy{Role::deploy, Permission::Scoped::yes};
inline constexpr Permission kStackReadOnNode{Role::read, Permission::Scoped::on_node};
inline constexpr Permission kStackDeployOnNode{Role::deploy, Permission::Scoped::on_node};

// Maps a method and a path pattern, such as "/nodes/{id}/update", to a handler. {name} matches one
// path segment, and {name...} several. If two routes match, the earlier one wins.
struct Route {
  std::string_view method;
  std::string_view pattern;
  Handler handler;
  Permission needs;  // checked before the body is read
  Fresh fresh = Fresh::no;
  uint64_t body_max = kBodyBytesMax;
  Recorder record = nullptr;
};

// Each list of routes is defined in the file that has its handlers.
using Routes = std::initializer_list<Route>;
extern const Routes kSystemRoutes;
extern const Routes kStatusRoutes;
extern const Routes kSwarmRoutes;
extern const Routes kNodeRoutes;
extern const Routes kServiceRoutes;
extern const Routes kPlacementGroupRoutes;
extern const Routes kRolloutRoutes;
extern const Routes kStackRoutes;
extern const Routes kDeployRoutes;
extern const Routes kStackVolumeRoutes;
extern const Routes kComposeRoutes;
extern const Routes kTaskRoutes;
extern const Routes kContainerRoutes;
extern const Routes kStandaloneContainerRoutes;
extern const Routes kServiceLogRoutes;
extern const Routes kNodeLogRoutes;
extern const Routes kStatsRoutes;
extern const Routes kServiceStatsRoutes;
extern const Routes kMetricsRoutes;
extern const Routes kExecRoutes;
extern const Routes kAttachRoutes;
extern const Routes kArchiveRoutes;
extern const Routes kVolumeCopyRoutes;
extern const Routes kVolumeLeaseRoutes;
extern const Routes kVolumeOperationRoutes;
extern const Routes kVolumeOrderRoutes;
extern const Routes kVolumeRecordRoutes;
extern const Routes kImageRoutes;
extern const Routes kImageTransferRoutes;
extern const Routes kDiskUsageRoutes;
extern const Routes kEventRoutes;
extern const Routes kNetworkRoutes;
extern const Routes kFileRoutes;
extern const Routes kNetRoutes;
extern const Routes kVolumeRoutes;
extern const Routes kSnapshotRoutes;
extern const Routes kPluginRoutes;
extern const Routes kUserRoutes;
extern const Routes kPageRoutes;
extern const Routes kStoredImageRoutes;
extern const Routes kDockerPluginRoutes;
// The Docker endpoints that skep doesn't implement. They answer 501.
extern const Routes kAbsentRoutes;

// Returns the cluster state, or an error (HTTP 503, as in Docker) if this node is not a manager.
// Use the result only to look up single objects. To iterate over all objects of a type, use a
// LargeRead, which runs off the event loop. With a scope, it has only what that user sees.
Result<const store::View*> need_store(const Context& context);
// The same, but whatever the scope. Nothing that is read from it may reach a scoped user unchecked.
Result<const store::View*> need_whole_store(const Context& context);
// The whole store, if this node leads; else null.
const store::View* leaders_store(const Context& context);

// Like Control::write(). With a scope, it also refuses the kinds of write that such a user never makes,
// and the removal of what the user's stacks don't own. No error then names anything hidden.
asio::awaitable<Result<std::string>> write(Context& context, manager::Write write);

// Looks up the networks that a client named for a new standalone container, and rewrites `networks`
// to the form stored in its spec (core/rules/network_attachments.hpp). Errors: not_found; denied
// (an overlay that isn't attachable, or an address that the user's role may not choose); invalid.
asio::awaitable<Status> resolve_standalone_networks(
    Context& context, const Request& request, std::vector<model::NetworkAttachment>& networks);

// Finds the standalone container named by `reference`, or by the URL's {id} if `reference` is
// empty. The container may be destroyed during any co_await, so use the pointer at once, for one
// call. Errors: not_found; conflict for a task's container; denied if the user's role wouldn't be
// allowed to create such a container.
Result<agent::StandaloneContainer*> standalone_owner(Context& context, const Request& request,
                                                     const std::string& reference = "");

// Logs an audit line saying that the request's user did `what`, regardless of the log level. A
// modifying request is audited automatically when it ends; handlers call this only to log earlier.
void audit(const Request& request, std::string_view what);

// Parses the query's `version`, which every update of a cluster object must have.
Result<uint64_t> need_version(const Request& request);

// The value of the Swarm header: "inactive", "active/manager", ...
std::string swarm_header(const manager::Membership& membership);

}  // namespace skep::api
