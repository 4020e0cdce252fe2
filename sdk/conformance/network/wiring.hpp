// Links that the kit itself sets up around a driver: between two nodes, or from a node to its
// tasks.
//
// They are created with iproute2's `ip`, so the kit shares no netlink code with the drivers it
// tests, and an author can rebuild a case's network by hand. They disappear with the case's
// namespaces.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "sdk/conformance/case.hpp"
#include "sdk/conformance/network/traffic.hpp"

namespace skep::conformance {

// The namespace of the case and its driver.
inline constexpr const char* kNodeNetns = "/proc/thread-self/ns/net";
// The two ends of the node's uplink (RFC 5737).
inline constexpr const char* kNodeAddress = "192.0.2.1";
inline constexpr const char* kNeighbourAddress = "192.0.2.2";

// Skips the case unless it has its own network, `ip` and `nsenter`. All functions below require
// these.
Status wiring_possible(Run& run);

// Creates a namespace in the case's scratch folder, and returns its path.
Result<std::string> scratch_netns(const Run& run, const std::string& name);
// Runs `ip` commands, one per line, in a namespace.
Status run_ip(const std::string& netns, const std::string& commands);
// Writes /proc/sys/net/NAME of a namespace, if the kernel has that setting.
Status set_net_switch(const std::string& netns, const std::string& name, int value);
// Gives the node its uplink, and returns the machine at the other end.
Result<Station> connect_neighbour(const Run& run);
// Writes a program that runs the helper program in `netns`, and returns its path.
Result<std::string> host_program_in(Run& run, const std::string& netns);

}  // namespace skep::conformance
