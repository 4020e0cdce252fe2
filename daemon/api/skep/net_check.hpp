// `skep net check` across nodes: the asking manager has each node audit itself, and compares the
// node's view of the networks with the store.
//
// A node whose view contradicts the store is told to open a new session, which begins with the full
// state. Nothing is written to the log.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/api/context.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::api {

// {"id", "name", "findings": [FINDING..]}, and "views": {TOPIC: DIGEST} if it has any. FINDING is
// {"network", "text", "state": a Finding::State, "age_ms"}, with "peer" and "encrypted" if it has a
// peer. "tables" lists the balancer's, if it has any: [{"name", "used", "capacity"?, "evicted"?}].
std::string report_to_json(const netcheck::NodeReport& report);

// A report for each of these nodes, including those that don't answer, within about 20 s. Errors:
// those of need_store() and Control::fresh().
asio::awaitable<Result<netcheck::Reports>> check_nodes(Context& context, const Request& asker,
                                                       netcheck::NodeChoice nodes);

}  // namespace skep::api
