// Maps each method of the node RPC to the object that serves it.
//
// core/identity/access.hpp defines who may call a method; the server checks that before a handler runs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/manager/calls.hpp"
#include "daemon/transport/rpc_server.hpp"

namespace skep::manager {

class CertificateAuthority;
class Dispatcher;
class GroupHandlers;
class Tunnels;

// Registers all methods. Once `alive` has expired, calls fail without touching these objects.
void add_routes(transport::RpcServer& server, CertificateAuthority& authority,
                Dispatcher& dispatcher, GroupHandlers& group, Tunnels& tunnels, const Alive& alive);

}  // namespace skep::manager
