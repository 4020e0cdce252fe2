// Finds out which nodes have a volume or a folder, for the requests that would otherwise get an empty one.
//
// The rows of data answer most questions. Only what was made on a node itself needs a search, and
// core/data/new_mounts.hpp decides what follows from it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/data/new_mounts.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// The other nodes that have a volume which this manager lacks, in a form that is safe to paste into a shell.
// None on a worker, and for a request that has named this node. Runs on the loop.
std::vector<std::string> other_nodes_with(const Context& context, const Request& request,
                                          const std::string& volume);

// Fails with conflict if the container mounts a volume that only other nodes have. It would be empty here.
Status check_volumes_are_here(const Context& context, const Request& request,
                              const model::ContainerSpec& container);

// Asks all nodes for the `names`. One that doesn't answer counts as lacking them. Where there are too many to
// ask, only this one is.
asio::awaitable<Result<data::Sightings>> search_nodes(Context& context,
                                                      std::set<std::string> names);
// A node's half of that.
Answer answer_search(Context& context, const Request& request, Exchange& exchange);

// Tells the leader what data::admit_mounts() has returned.
asio::awaitable<Status> tell_of_volumes(Context& context, std::vector<model::VolumeNews> news);

// Fails with invalid unless each of the `external` volumes exists, or a service names it, and so will create
// it or has done without it. Reads all services; any thread.
Status check_external_volumes(const store::View& store, const std::vector<std::string>& external,
                              const data::Sightings& seen);

}  // namespace skep::api
