// What a user should hear about a valid spec: it will run, but not as they probably expect.
//
// The API returns these with its answer to a create or an update, and clients print them. Pure; any
// thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

// Returns one sentence for each warning. `spec` is as it will be stored.
std::vector<std::string> service_warnings(const ServiceSpec& spec);

// The sentence for a service or standalone container whose label skep.router has no effect, or "".
// It is no error, because a network can be added later.
std::string router_warning(const TaskSpec& task);

}  // namespace skep::model
