// Decides whether a service's dependencies let its new version start.
//
// Only a dependency's current version counts. So when a deploy changes a database, a migration and
// an application at once, the old database and the migration's last run release nothing.
// Pure; any thread.
//
// The rules: docs/semantics.md#dependencies
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"
#include "core/store/budget.hpp"

namespace skep::update {

// Errors: invalid (storing `spec` would close a cycle). Linear in the services that it leads to.
Status check_dependencies(const store::View& view, const model::ServiceSpec& spec);

// The first unmet dependency, in words; empty if all are met. Linear in the dependencies' tasks.
// It charges them to `budget`, but doesn't stop for it.
std::string unmet_dependency(const store::View& view, const model::Service& service,
                             model::WallTime now, store::Budget& budget);

}  // namespace skep::update
