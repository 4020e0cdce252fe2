// The context shared by all handlers, and each resource's routes.
//
// A handler is a coroutine from (Context, Request, Exchange) to a Result<Response>; an Error it
// returns becomes {"message": ...} with the status of its kind. Handlers hold no state: whatever
// outlives a request is in the Context, which lives as long as the server.
// SPDX-License-Identifier: Apache-2.0
#pragma once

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
  ImageLookups image_lookups{};
  std::weak_ptr<ClusterFeed> feed{};  // its watchers own it
  // Reads cgroups and /proc. It has two threads, so that one slow `ps` doesn't hold up the
  // statistics.
  async::BlockingWork kernel_reads{2};
  Records records{loop.get_executor()};
  async::NameLocks role_locks{loop.get_executor()};  // see wait_for_role_lock() in routing.cpp
};

using Handler = Answer (*)(Context& context, const Request& request, Exchange& exchange);

// The handler that answers with the list that `Select` takes from the store.
template <LargeRead::Select Select>
Answer list_route(Context& context, const Request& request, Exchange& exchange) {
  return LargeRead::send_selected(context, request, exchange, Select);
}

// Whether a manager's store must hold everything that any manager has acknowledged before the
// handler runs. Catching up costs a round trip to the leader, and a quorum.
enum class Fresh : uint8_t {
  no,         // the handler looks nothing up in the store, or accepts this node's state
  required,   // without a leader the request fails
  preferred,  // without a leader the handler answers from this node's state
};

using model::Role;

// A value for Route::body_max. It allows a body of any size, which the handler reads with
// Exchange::read_body().
inline constexpr uint64_t kStreamedBody = UINT64_MAX;

// A pattern is "/nodes/{id}/update"; {name...} takes several segments. Of two patterns that match,
// the earlier one wins.
struct Route {
  std::string_view method;
  std::string_view pattern;
  Handler handler;
  Role needs;  // the lowest role that may call it; checked before the body is read
  Fresh fresh = Fresh::no;
  uint64_t body_max = 4 << 20;  // bytes; far above the largest spec
};

// Each list of routes is defined in the file that has its handlers.
using Routes = std::initializer_list<Route>;
extern const Routes kSystemRoutes;
extern const Routes kStatusRoutes;
extern const Routes kSwarmRoutes;
extern const Routes kNodeRoutes;
extern const Routes kServiceRoutes;
extern const Routes kRolloutRoutes;
extern const Routes kStackRoutes;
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
// Docker's other endpoints, which answer 501.
extern const Routes kAbsentRoutes;

// The committed state, or Docker's 503 when this node is not a manager. Use it only to read single
// rows; code that walks a table must use a LargeRead.
Result<const store::View*> need_store(const Context& context);

// Turns the networks that a client named for a new standalone container into the list of its spec
// (core/rules/network_attachments.hpp). Errors: not_found; denied (an overlay that isn't
// attachable); invalid.
asio::awaitable<Status> resolve_standalone_networks(
    Context& context, std::vector<model::NetworkAttachment>& networks);

// The standalone container that `reference` names, or else the route's {id}. The user needs the
// role that it takes to create such a container. Use the pointer for one call, with no other
// co_await before it. Errors: not_found; conflict for a task's container; denied.
Result<agent::StandaloneContainer*> standalone_owner(Context& context, const Request& request,
                                                     const std::string& reference = "");

// Writes an audit line, at any log level, that the request's user did `what`. Every request that
// may change something gets such a line when it ends. Handlers call this only to log something
// earlier.
void audit(const Request& request, std::string_view what);

// Parses the query's `version`, which every update of a cluster object must have.
Result<uint64_t> need_version(const Request& request);

// The value of the Swarm header: "inactive", "active/manager", ...
std::string swarm_header(const manager::Membership& membership);

}  // namespace skep::api
