// The checks of `skep status` for access that is wider, or narrower, than its owner may think.
//
// They cover the API's socket in containers, clear text between public addresses, and the port for
// metrics. New clusters and services get the safe setting or a refusal, so most of this is found only
// after an upgrade. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::status {

// Reads all nodes and services.
void check_exposure(const store::View& view, const Facts& facts, std::vector<Problem>& problems);

}  // namespace skep::status
