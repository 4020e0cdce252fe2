// What must come along when a volume goes to another node, and whether it may go there. A move, a redirect
// and a standby's switch ask this before they begin, and again before they take effect. Pure; any thread.
//
// The rules: docs/internals/data.md#operations
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/data/where.hpp"

namespace skep::data {

// Returns `name`, and the other local volumes on `from` of the replicas and the placement group that use it.
// Errors: conflict if one of those services can't run on `to`, or a one-off command uses the volumes;
// not_found if `to` doesn't exist.
Result<std::vector<std::string>> volumes_to_move(const store::View& view, const std::string& name,
                                                 model::NodeId from, model::NodeId to);

// The data, removed or not, for which replicas look on the node: its own, and then that whose heir it is.
std::vector<DataRow> sought_on(const store::View& view, model::NodeId node);

// Fails with `conflict`, and the scheduler's reasons, if `node` couldn't take one more task of `service`.
Status check_can_run(const store::View& view, const model::Service& service,
                     const store::Row<model::Node>& node);

// Fails with `conflict` if a one-off command or a job uses the operation's volumes. Neither may be repeated.
Status check_no_one_off(const store::View& view, const model::Operation& operation);

}  // namespace skep::data
