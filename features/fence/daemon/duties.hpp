// Stores this node's duties, and tells them to its companion. Runs on the loop.
//
// A duty is on the disk before the companion hears of it, so that a witness's "never again" survives a power cut.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>

#include "daemon/features.hpp"
#include "features/fence/messages.hpp"

namespace skep::fence {

// Oldest first. Errors: internal or invalid if the file is there and can't be read.
Result<std::vector<Duty>> load_duties(const NodeFolders& folders);
// One call at a time. Keeps only the last few that are done.
boost::asio::awaitable<Status> store_duty(NodeFolders folders, Duty duty);

// Adds the container to the telling if the duty covers it, and returns whether it does.
bool add_if_covered(const agent::Container& container, Telling& telling);

// Starts the companion if none runs, unless the duty is done. Errors: unavailable.
boost::asio::awaitable<Result<Reply>> tell(NodeFolders folders, Telling telling);
// If `reply` is from another program than is installed, has that end. The next telling starts the new one.
void replace_if_outdated(const NodeFolders& folders, const Reply& reply);

}  // namespace skep::fence
