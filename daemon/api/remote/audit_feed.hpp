// The audit events of the other managers, for a client that follows this one's.
//
// Each node keeps the events of the requests that it received. They are fetched through tunnels only
// while a client asks, so a write costs nothing more. A manager that doesn't answer is asked again;
// its events are missing until then.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::api {

// Starts a coroutine in `group` for each other manager. It adds that manager's events within `span` to
// `reader`, and ends once the span has passed. All references must outlive the coroutines.
void follow_other_managers(Context& context, const Request& request, EventSpan span,
                           EventLog::Reader& reader, async::CoroutineGroup& group);

}  // namespace skep::api
