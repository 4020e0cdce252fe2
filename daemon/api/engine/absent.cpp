// Docker endpoints that skep doesn't implement (yet). Each returns a message saying so.
//
// Any other path is not a Docker endpoint and gets "page not found".
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/context.hpp"

namespace skep::api {
namespace {

Answer not_yet(Context&, const Request& request, Exchange&) {
  co_return fail(ErrorKind::unimplemented,
                 "not implemented yet: " + request.method + " " + request.path);
}

Answer no_builds(Context&, const Request&, Exchange&) {
  co_return fail(ErrorKind::unimplemented,
                 "skep doesn't build images: build with Docker, BuildKit or Buildah, and bring the "
                 "image here with `skep image push`, `docker load` or a registry");
}

}  // namespace

const Routes kAbsentRoutes = {
    {"GET", "/containers/{id}/attach/ws", &not_yet, Role::admin},
    {"GET", "/containers/{id}/changes", &not_yet, Role::admin},
    {"GET", "/containers/{id}/export", &not_yet, Role::admin},
    {"POST", "/containers/{id}/checkpoints", &not_yet, Role::admin},
    {"GET", "/containers/{id}/checkpoints", &not_yet, Role::admin},
    {"POST", "/build", &no_builds, Role::deploy, Fresh::no, kStreamedBody},
    {"POST", "/build/cancel", &no_builds, Role::deploy},
    {"POST", "/commit", &no_builds, Role::deploy},
    {"POST", "/session", &no_builds, Role::deploy},
    {"POST", "/grpc", &no_builds, Role::deploy},
    {"GET", "/images/search", &not_yet, Role::admin},
    {"GET", "/images/{name...}/history", &not_yet, Role::admin},
    {"GET", "/plugins/privileges", &not_yet, Role::admin},
    {"POST", "/plugins/{name...}", &not_yet, Role::admin},
    {"DELETE", "/plugins/{name...}", &not_yet, Role::admin},
};

}  // namespace skep::api
