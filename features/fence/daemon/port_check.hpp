// The witnesses' port in `skep net check`, so that it is found closed before a fence needs it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::fence {

// See DaemonFeature::check_network. Leaves out the nodes that can have no fence.
boost::asio::awaitable<void> check_port(api::Context& context, netcheck::Reports& reports);

}  // namespace skep::fence
