// The leader's half of operations on volumes: it has the nodes carry out what data::actions_of() says, and
// writes the result.
//
// It keeps nothing that the next leader would need. The actions of a step are cancelled when the row leaves
// that step, and when this node stops leading. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::api {

// Runs until it is cancelled, whatever this node's role. Starts its work in `group`.
asio::awaitable<void> run_operations(Context& context, async::CoroutineGroup& group);

}  // namespace skep::api
