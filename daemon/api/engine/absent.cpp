// Docker endpoints that skep doesn't implement (yet). Each returns a message saying so.
//
// Any other path is not a Docker endpoint and gets "page not found".
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/context.hpp"

namespace skep::api {
namespace {

using Answer = asio::awaitable<Result<Response>>;

Answer not_yet(Context&, const Request& request, Exchange&) {
  co_return fail(ErrorKind::unimplemented,
                 "not implemented yet: " + request.method + " " + request.path);
}

// Only cluster volumes can be updated after creation.
Answer no_cluster_volumes(Context&, const Request&, Exchange&) {
  co_return fail(ErrorKind::unimplemented, "not implemented yet: cluster volumes (volume update)");
}

}  // namespace

std::span<const Route> absent_routes() {
  static const Route routes[] = {
      {"PUT", "/volumes/{name}", &no_cluster_volumes},
      {"POST", "/networks/{id}/connect", &not_yet},
      {"POST", "/networks/{id}/disconnect", &not_yet},
      {"GET", "/services/{id}/logs", &not_yet},
      {"GET", "/tasks/{id}/logs", &not_yet},
      {"GET", "/system/df", &not_yet},
      {"POST", "/containers/create", &not_yet},
      {"POST", "/containers/prune", &not_yet},
      {"POST", "/containers/{id}/start", &not_yet},
      {"POST", "/containers/{id}/restart", &not_yet},
      {"POST", "/containers/{id}/attach", &not_yet},
      {"GET", "/containers/{id}/attach/ws", &not_yet},
      {"POST", "/containers/{id}/pause", &not_yet},
      {"POST", "/containers/{id}/unpause", &not_yet},
      {"POST", "/containers/{id}/rename", &not_yet},
      {"POST", "/containers/{id}/resize", &not_yet},
      {"POST", "/containers/{id}/update", &not_yet},
      {"GET", "/containers/{id}/top", &not_yet},
      {"GET", "/containers/{id}/stats", &not_yet},
      {"GET", "/containers/{id}/changes", &not_yet},
      {"GET", "/containers/{id}/export", &not_yet},
      {"GET", "/containers/{id}/archive", &not_yet},
      {"PUT", "/containers/{id}/archive", &not_yet},
      {"POST", "/containers/{id}/checkpoints", &not_yet},
      {"GET", "/containers/{id}/checkpoints", &not_yet},
      {"POST", "/build", &not_yet},
      {"POST", "/build/prune", &not_yet},
      {"POST", "/build/cancel", &not_yet},
      {"POST", "/commit", &not_yet},
      {"POST", "/session", &not_yet},
      {"POST", "/grpc", &not_yet},
      {"POST", "/images/load", &not_yet},
      {"POST", "/images/prune", &not_yet},
      {"GET", "/images/get", &not_yet},
      {"GET", "/images/search", &not_yet},
      {"GET", "/images/{name...}/history", &not_yet},
      {"GET", "/images/{name...}/get", &not_yet},
      {"POST", "/images/{name...}/tag", &not_yet},
      {"POST", "/images/{name...}/push", &not_yet},
      {"GET", "/plugins/privileges", &not_yet},
      {"POST", "/plugins/{name...}", &not_yet},
      {"DELETE", "/plugins/{name...}", &not_yet},
  };
  return routes;
}

}  // namespace skep::api
