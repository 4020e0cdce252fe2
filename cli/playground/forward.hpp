// `skep playground forward`: relays a TCP port on 127.0.0.1 to a port of the playground's nodes.
//
// The host machine has no route to the nodes and must not get one. So the listening socket is
// created in the host's network namespace, and passed as stdin to a relay process in the namespace
// of the nodes' bridge. Each connection goes to the first node that accepts it, so the relay
// survives the loss of any one node. Services see the bridge's address as their client.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// The hidden command of the relay process: `playground-forward --dir DIR PORT LOCAL_PORT [NODE]`.
inline constexpr const char* kRelayCommand = "playground-forward";

struct Forward {
  uint16_t port = 0;        // on the nodes
  uint16_t local_port = 0;  // on 127.0.0.1; 0 takes a free one
  std::string node;         // if set, connections go to this node's own 127.0.0.1
};

// Starts a relay in the background unless an identical one is running. Returns its local port, or
// `conflict` if that port is in use. The nodes don't have to be listening yet.
Result<uint16_t> start_forward(const Layout& layout, Forward forward);

// Stops all of this playground's relays and closes their connections.
Status stop_forwards(const Layout& layout);

// The main loop of the process that relays connections from a port on 127.0.0.1 to the playground's
// nodes. Returns only on failure.
Status run_relay(const Layout& layout, const Forward& forward);

}  // namespace skep::cli::playground
