// skep-dns's access to a task's network namespace. All functions except loopback_is_up() need root
// (root_process.hpp).
//
// A socket stays in the namespace where it was created. So a process enters the namespace, opens a
// socket and leaves again, and one loop serves all tasks.
//
// The sockets don't use port 53, which a container's own DNS server may want to bind on 0.0.0.0.
// They get any free port, and nftables rules in the namespace rewrite the port in both directions.
// The rules are stateless: NAT would turn on connection tracking for all of the task's traffic, and
// its entries would keep pointing to the ports of a process that has died. A new skep-dns process
// takes a task over from an old one by replacing the rules, which is atomic.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::dns {

inline constexpr const char* kResolverAddress = "127.0.0.11";

// Runs `work` in the namespace at `path`, which must not be the process's own. `work` must not
// throw.
Status in_namespace(const std::string& path, const std::function<Status()>& work);

struct ResolverPorts {
  uint16_t udp = 0;
  uint16_t tcp = 0;
};

// The netlink socket that wrote a task's nftables rules; the rules outlive it. Closing it right
// after the write blocks for an RCU grace period, far longer than the write takes. Closing it a
// little later doesn't block.
using RuleWriter = Descriptor;

// Redirects port 53 of kResolverAddress to `ports`. Requires: called within in_namespace(), in a
// single-threaded process that doesn't read its standard input, which is closed during the call.
Result<RuleWriter> redirect_to(ResolverPorts ports);

// Reads back the nftables rules that redirect_to() installed, as raw bytes meant only for
// comparison. Uses the netlink socket `writer`, or opens a new one if `writer` is empty. Requires:
// called within in_namespace().
Result<std::string> read_rules(const RuleWriter& writer);

// Whether `lo` is up in the namespace of this socket.
bool loopback_is_up(int socket);

}  // namespace skep::dns
