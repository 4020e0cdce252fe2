// Warnings about a service spec that is valid, but probably won't behave as the user expects.
//
// The API returns them when a service is created or updated, and clients print them. Pure; any
// thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/rules/local_volumes.hpp"

namespace skep::model {

// Returns a warning for each setting that is valid but probably won't do what the user expects.
// Pass `spec` in the final form in which it will be stored. `is_local` is for must_stop_first().
std::vector<std::string> service_warnings(const ServiceSpec& spec,
                                          const IsLocal& is_local = &may_be_local);

// Returns a warning if a service or standalone container has the label skep.router, but is on no
// overlay or user-defined bridge, so that the label has no effect. Otherwise returns "". This is
// not an error, because such a network can be added later.
std::string router_warning(const TaskSpec& task);

}  // namespace skep::model
