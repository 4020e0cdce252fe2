// Warnings about a service spec that is valid, but probably won't behave as the user expects.
//
// The API returns them when a service is created or updated, and clients print them. Pure; any
// thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

// Returns a warning for each setting that is valid but probably won't do what the user expects.
// Pass `spec` in the final form in which it will be stored.
std::vector<std::string> service_warnings(const ServiceSpec& spec);

// The warning for a service or standalone container whose label skep.router has no effect, or "".
// This is not an error, because a network on which it has an effect can be added later.
std::string router_warning(const TaskSpec& task);

}  // namespace skep::model
