// Whether a machine fits into the cluster's networks. It is asked before the machine gets a certificate,
// so a refusal leaves nothing behind.
//
// These checks keep an administrator from a mistake. They don't hold against a machine that lies about
// its address or its routes. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>

#include "core/store/view.hpp"

namespace skep::requests {

// `address` is where the machine will receive its tunnels' packets. Requires: the cluster exists.
// Errors: precondition if tasks' traffic would cross a public network in clear text; conflict if a
// network's subnet would hide machines that one of `routes` leads to.
Status may_join(const store::View& view, model::Ipv4 address, std::span<const model::Cidr> routes);

}  // namespace skep::requests
