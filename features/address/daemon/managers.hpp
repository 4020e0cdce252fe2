// The managers' part. The leader sends the nodes their orders, and stores what they answer. All keep the jobs' images
// at hand, so that a move needs no registry.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::address {

void start_on_managers(api::Context& context, async::CoroutineGroup& group);

}  // namespace skep::address
