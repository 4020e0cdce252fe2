// Refuses the requests that would give a container other files than its volume's name stands for.
//
// A node creates any volume that it lacks, and uses one that it has as it is. Either would end with a program
// that runs, on an empty volume or on the wrong disk. Only what a request changes is refused, so a file that
// has been deployed always deploys again. Rollbacks and restores don't come here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// The other nodes that have a volume which this manager lacks, in a form that is safe to paste into a shell.
// None on a worker, and for a request that has named this node. Runs on the loop.
std::vector<std::string> other_nodes_with(const Context& context, const Request& request,
                                          const std::string& volume);

// Fails with conflict if the container mounts a volume that only other nodes have. It would be empty here.
Status check_volumes_are_here(const Context& context, const Request& request,
                              const model::ContainerSpec& container);

// Fails with conflict if `spec` asks for another driver or other options than its data has. `before` may be
// null. Any thread.
Status check_volume_options(const store::View& store, const model::ServiceSpec* before,
                            const model::ServiceSpec& spec);

// Those of the `volumes` that the managers don't know, and that no node has. A node that doesn't answer counts
// as lacking them. Errors: too_large if there are too many nodes to ask.
asio::awaitable<Result<std::vector<std::string>>> absent_volumes(Context& context,
                                                                 std::vector<std::string> volumes);
// Fails with invalid unless a service names each of the `absent` external volumes, and so will create it or has
// done without it. Reads all services; any thread.
Status check_external_volumes(const store::View& store, const std::vector<std::string>& absent);

}  // namespace skep::api
