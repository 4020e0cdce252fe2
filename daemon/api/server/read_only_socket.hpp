// What a container gets that has mounted Docker's socket read-only.
//
// It shares one socket with the services that have the label skep.api=read, so it has the role `read`.
// A connection's container is found by the cgroup of the process that has connected. If that fails, the
// role is all that it gets. Otherwise it also sees the environments of this node's containers, and its
// refusals are kept for `skep status`: a program may not report that its writes are refused.
//
// The rules: docs/reference/access.md#the-socket-in-a-task
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include "daemon/api/server/routing.hpp"

namespace skep::api {

// The id of the container in which `process` runs, if it has a read-only socket. Otherwise "".
asio::awaitable<std::string> container_with_read_only_socket(Context& context, pid_t process);

// Routes the requests of one such container. The references must outlive it.
class ReadOnlySocketRouter final : public Router {
 public:
  ReadOnlySocketRouter(const Router& api, Context& context, std::string container)
      : api_(api), context_(context), container_(std::move(container)) {}

  Result<const Route*> admit(Request& request, std::string_view target) const override;

 private:
  const Router& api_;
  Context& context_;
  const std::string container_;
};

// The value of status::NodeHealth::socket_refusals.
std::map<std::string, std::string> socket_refusals(Context& context);

}  // namespace skep::api
