// Names the action that mends a problem of a service, so that a client can offer it without reading the
// problem's words.
//
// It is only an offer: the action's own route checks the user's rights, and whether it is still possible.
// Any thread. The format: docs/reference/status-checks.md#the-api
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/status/status.hpp"

namespace skep::api {

// The problem's field `Cure`; null if no single action is known.
nlohmann::json cure_of(const store::View& view, const status::Problem& problem);

}  // namespace skep::api
