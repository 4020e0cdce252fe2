// Decides whether a request is for another node, and has that node answer it.
//
// Only a manager forwards, and only:
//   /skep/v1/nodes/NODE/engine/...   any request, to that node
//   /containers/{id}...              if {id} fits no local container, but a task's (see below)
//   /exec/{id}...                    if the id names another node (agent::node_of_exec)
//
// A task's container is named by its id or name, by the task's id, or by SERVICE.SLOT. A prefix of
// an id needs six characters: among thousands of tasks, one would begin with "db". A local
// container always wins, so local commands behave as in Docker and need no leader.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string_view>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// The placed task whose container `reference` names, or null. Of a slot's tasks, that is the
// running one, or else the last that ran. May walk all tasks, so it belongs in a LargeRead. Errors:
// invalid if `reference` fits several tasks.
Result<store::Row<model::Task>> find_container_task(const store::View& store,
                                                    std::string_view reference);

// The other node's answer, or nullopt if the route's own handler is to answer.
asio::awaitable<Result<std::optional<Response>>> forward_request(const Route& route,
                                                                 Context& context,
                                                                 const Request& request,
                                                                 Exchange& exchange);

}  // namespace skep::api
