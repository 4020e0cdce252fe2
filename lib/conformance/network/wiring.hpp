// Sets up the network interfaces that conformance cases need around the driver under test: between
// two simulated nodes, or from a node to its tasks.
//
// They are created with iproute2's `ip`, so the tests share no netlink code with the drivers, and a
// driver's author can rebuild a case's network by hand. They disappear with the case's namespaces.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "lib/conformance/case.hpp"
#include "lib/conformance/network/traffic.hpp"

namespace skep::conformance {

// The network namespace of the simulated node, in which the test case and its driver run.
inline constexpr const char* kNodeNetns = "/proc/thread-self/ns/net";
// The addresses of the simulated node and of the machine next to it, from RFC 5737's test range.
inline constexpr const char* kNodeAddress = "192.0.2.1";
inline constexpr const char* kNeighbourAddress = "192.0.2.2";

// Skips the case unless it has its own network namespace, and `ip` and `nsenter` are installed. All
// functions below require this.
Status wiring_possible(Run& run);

// Creates a namespace in the case's scratch folder, and returns its path.
Result<std::string> scratch_netns(const Run& run, const std::string& name);
// Runs `ip` commands, one per line, in a namespace.
Status run_ip(const std::string& netns, const std::string& commands);
// Writes /proc/sys/net/NAME of a namespace, if the kernel has that setting.
Status set_net_switch(const std::string& netns, const std::string& name, int value);
// Connects the node to a new namespace that acts as a neighbouring machine, and returns that.
Result<Station> connect_neighbour(const Run& run);
// Writes a shell script that runs skep-plugin-host in `netns`, and returns the script's path.
Result<std::string> host_program_in(Run& run, const std::string& netns);

}  // namespace skep::conformance
