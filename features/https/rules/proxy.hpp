// Keeps the HTTPS proxy in step with the routes of the label skep.https.
//
// The proxy is a global service that exists only while there is a site to reach. Its settings are
// configs, its certificates are secrets, and it joins one network of each site. Its tasks reload
// (TaskSpec::reload_signal), so a change of those closes no connection.
//
// Only the fields that are set here are kept in step. An administrator may set others, such as
// limits or a log driver. The cluster's limits on its size don't apply, since they would stop renewals.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/module.hpp"

namespace skep::https {

// The proxy's image that comes with skep (ShippedImage in daemon/features.hpp).
inline constexpr const char* kShippedProxyImage = "skep-system/haproxy:shipped";

// Creates the planner module. `ids` must outlive it.
std::unique_ptr<planner::Module> make_proxy_module(model::IdSource& ids);

}  // namespace skep::https
