// The way back: a service's previous spec becomes its present one.
//
// The old spec gets a new version number, since versions only grow and tasks refer to them. Tasks
// that still have the old spec are up to date again and go on untouched.
//
// The rules: docs/semantics.md#rollback
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::update {

// What can be rolled back to afterwards. An administrator may change his mind again; after an
// automatic rollback the spec that failed is not offered.
enum class Afterwards : uint8_t { swapped, nothing };

// Changes the service's row to "rollback started" with `message`; the rolling update does the rest,
// and says when it began.
// Errors: precondition (there is no previous spec), not_found (one of its networks was removed),
// invalid or exhausted (one of its ports is taken).
Status roll_back(store::Draft& draft, const model::Service& service, Afterwards afterwards,
                 std::string message);

}  // namespace skep::update
