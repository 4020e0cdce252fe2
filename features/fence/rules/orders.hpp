// What the leader asks of a fence's three nodes, and what it concludes from their answers. Pure; any thread.
//
//     arming     the witnesses watch; the node guards once both have promised     -> armed
//     armed      the node says that it still hears both                           -> lifting if not
//                or, while it is down, the witnesses say how long it was silent   -> revoking
//     revoking   both stop, and say when their promises have run out              -> released
//     lifting    the node sets its containers free                                -> over
//     over       each forgets it
//
// A round needs nothing but the row, so a new leader goes on where the last one has stopped.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "core/base/result.hpp"
#include "core/store/view.hpp"
#include "features/fence/rules/duty.hpp"

namespace skep::fence {

struct Order {
  model::NodeId node;
  Duty duty;
};
using Answers = std::map<model::NodeId, Result<Report>>;

// The orders of one round, to be given in turn.
std::vector<Order> orders_for(const store::View& view, const model::Fence& fence);
// `answers` are those to the round for `fence`. With `is_overdue`, what keeps it from being armed is a problem.
enum class Lateness : uint8_t { in_time, overdue };
std::optional<model::FenceChange> conclude(const store::View& view, const model::Fence& fence,
                                           const Answers& answers, Lateness lateness,
                                           model::WallTime now);

}  // namespace skep::fence
