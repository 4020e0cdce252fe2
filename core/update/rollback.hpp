// Rollback: makes a service's previous spec its current one.
//
// The old spec gets a new version number, since versions only grow and tasks refer to them. Tasks
// that still have the old spec are up to date again and keep running.
//
// The rules: docs/reference/semantics.md#rollback
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::update {

// What becomes the service's previous spec when it rolls back from spec B to A. With `swapped` it
// is B, so a second manual rollback undoes the first. With `nothing` the service has no previous
// spec; that is for an automatic rollback, where B has failed.
enum class Afterwards : uint8_t { swapped, nothing };

// Sets the service to "rollback started" with `message`. The rolling update does the rest and
// records the start time. Errors: precondition (there is no previous spec), not_found (one of its
// networks was removed), invalid (one of its configs or secrets was), invalid or exhausted (one of
// its ports is taken).
Status roll_back(store::Draft& draft, const model::Service& service, Afterwards afterwards,
                 std::string message);

// The last spec of another image that has been running on the service's data since `earlier`'s image did, and so may
// have converted it; else null. An image whose last task has crashed doesn't count, because then nothing would serve.
// Reads all of the service's tasks.
store::Row<model::ServiceSpec> converting_spec(const store::View& view,
                                               const model::Service& service,
                                               const model::ServiceSpec& earlier);

// Keeps a rollback from running the service's slots again in which its present spec has finished its work.
void keep_finished_slots(store::Draft& draft, const model::Service& service);

}  // namespace skep::update
