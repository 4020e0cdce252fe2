// The cluster as a user with a scope (core/rules/scopes.hpp) sees it.
//
// It has the nodes, what the scope's stacks own, and what was granted. All else doesn't exist in it.
// So code that reads this view can't tell anything about the rest, not even in an error, and needs no
// check of its own. A type of row is hidden unless scoped_view.cpp has a rule for it.
//
// The rules: docs/reference/access.md#users-for-some-stacks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/view.hpp"

namespace skep::store {

// Returns a view that filters `whole` as it is read, so making it costs only a copy of the cluster's
// row. It may be read by the threads that may read `whole`. Requires: `whole` has a cluster.
std::shared_ptr<const View> scoped_view(std::shared_ptr<const View> whole,
                                        std::shared_ptr<const model::UserScope> scope);

}  // namespace skep::store
