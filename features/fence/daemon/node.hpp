// A node's part: it obeys the leader's orders, keeps its companion running, and gates each new container.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/features.hpp"

namespace skep::fence {

// Takes a Duty, and answers with a Report.
inline constexpr char kOrderPath[] = "/skep/v1/fence-order";
api::Answer obey_order(api::Context& context, const api::Request& request, api::Exchange& exchange);
// Lifts all fences of this node on a person's word, and answers {"Lifted": COUNT}.
api::Answer lift_all(api::Context& context, const api::Request& request, api::Exchange& exchange);

// Runs for as long as the API does.
boost::asio::awaitable<void> keep_companion(api::Context& context);
// See DaemonFeature::before_start.
boost::asio::awaitable<Status> gate_container(NodeFolders folders,
                                              std::shared_ptr<const agent::Container> container);

}  // namespace skep::fence
