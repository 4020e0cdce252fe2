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

// Fails with conflict if the container mounts a volume that only other nodes have. It would be empty here.
// Fails with unavailable on a worker that can't ask.
asio::awaitable<Status> check_volumes_are_here(Context& context,
                                               const model::ContainerSpec& container);

// Asks all nodes for the `names`. One that doesn't answer counts as lacking them. Where there are too many to
// ask, only this one is.
asio::awaitable<Result<data::Sightings>> search_nodes(Context& context,
                                                      std::set<std::string> names);
// The same for one node and one name.
asio::awaitable<std::optional<data::Sighting>> sight_on(Context& context, model::NodeId node,
                                                        std::string name);
// A node's half of that.
Answer answer_search(Context& context, const Request& request, Exchange& exchange);

// A node looks for a task's first write only every few seconds. This has the nodes look at the unwritten volumes
// of `tasks` now, except the `ignored`, and waits until the store has what they find. Errors: deadline.
asio::awaitable<Status> await_first_writes(Context& context,
                                           std::vector<store::Row<model::Task>> tasks,
                                           std::set<std::string> ignored);

// The paths that the spec's image declares as volumes. Pulls the image to this node if need be.
asio::awaitable<Result<std::vector<std::string>>> image_volumes(Context& context,
                                                                const model::ServiceSpec& spec);

// Fails with conflict if one of the `specs` would leave written data for an empty volume, or give a database
// several replicas. Asks the nodes and the images for what it needs to know.
asio::awaitable<Status> refuse_loss_of_data(Context& context,
                                            const std::vector<model::ServiceSpec>& specs,
                                            const data::Sightings& seen);

// Tells the leader what data::admit_mounts() has returned. First each volume gives up any id that it has from
// a former state, because its new row has another.
asio::awaitable<Status> tell_of_volumes(Context& context, std::vector<model::VolumeNews> news);

// Fails with invalid unless each of the `external` volumes exists, or a service names it, and so will create
// it or has done without it. Reads all services; any thread.
Status check_external_volumes(const store::View& store, const std::vector<std::string>& external,
                              const data::Sightings& seen);

}  // namespace skep::api
