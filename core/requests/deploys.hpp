// What a deploy must show to be good, and where it goes back to if it doesn't.
//
// The way back is what ran when the deploy began. A deploy that supersedes a running one takes over
// its way back, and what it had yet to show. A service that was already broken, and that the deploy
// has changed, goes further back, to the last spec with which it ran well. Simply taking the last good
// revision would undo months of a stack whose deploys all left one service behind.
//
// core/planner/deploys.cpp gives the verdict. Pure; any thread.
//
// The rules: docs/reference/deploys.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/requests/stack_requests.hpp"
#include "core/update/standing.hpp"

namespace skep::requests {

// The stack's services that are up, and haven't just crashed. A very large one counts as up if its last update has
// succeeded.
std::set<std::string> services_up(const store::View& view, const Stack& stack, model::WallTime now);

// The services that have done their work, and whose tasks can't show that any more, because `change` or a deploy that it
// supersedes removes them or changes their mode. They begin its Deploy::kept, so that its rollback leaves them out.
std::vector<std::string> finished_among(const store::View& view, const Stack& stack,
                                        const model::StackChange& change);

// The Deploy of the newest revision of `after`, to which `change` has led. `before` is the stack before
// the change, and `up` names its services that were up then.
model::Deploy begin_deploy(const store::View& view, const Stack& before, const Stack& after,
                           const std::set<std::string>& up, const model::StackChange& change);

// What the deploy asks of a service that it watches. `now` stands in until the planner has seen it.
update::Terms terms_of(const store::View& view, const model::StackRevision& revision,
                       const model::Service& service, model::WallTime now);

// The rollback of the stack's newest revision, which has failed. The services that may have converted their
// data keep their specs, and are added to `kept`, except for `consenting`. Errors: those of plan_rollback().
Result<model::StackChange> plan_undo(const store::View& view, const std::string& stack,
                                     const std::string& consenting, std::vector<std::string>& kept);

// Adds requests to the totals of their stacks' newest revisions, if those are recent.
void count_requests(store::Draft& draft, const std::vector<model::RequestCount>& counts,
                    model::WallTime now);

}  // namespace skep::requests
