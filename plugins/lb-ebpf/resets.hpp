// Ends the connections to a backend, and notifies their clients.
//
// The eBPF programs refuse the next packet of an ended flow. But a client that waits for a response
// sends none, and would hang if the backend's node has died. So the driver sends each client a TCP
// reset, at the sequence number that the client acknowledged last.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "maps.hpp"

namespace skep::lb_ebpf {

struct Connection {
  tuple request;          // as the client sends it
  uint32_t acknowledged;  // in network byte order
};

struct EndedFlows {
  int64_t count = 0;
  std::vector<Connection> established;
};

// Marks all flows to these backends as closed. Scans the flow tables, unless `backends` is empty. A
// half-open flow is left to expire.
EndedFlows end_flows(FlowTables& flows, const std::vector<backend_key>& backends);

// Sends one reset per connection from the calling thread's namespace, without blocking.
void send_resets(const std::vector<Connection>& connections);

}  // namespace skep::lb_ebpf
