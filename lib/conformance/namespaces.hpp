// Network namespaces: the one that the driver under test runs in, and those that a case creates to
// represent containers.
//
// A driver must not change the user's network. So a driver that changes networks always enters a
// new namespace before any of its code runs. There is no reliable test for being in the machine's
// own namespace (/proc/1/ns/net is often unreadable).
//
// A container's namespace is a file under the case's scratch directory, so it is removed with the
// directory however the case ends. It is created and entered on a short-lived thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "core/base/result.hpp"

namespace skep::conformance {

// Creates a namespace and binds it to `path`, creating the parent directory. Succeeds if it already
// exists. Needs CAP_SYS_ADMIN; the error says so.
Status make_netns(const std::string& path);
// Unbinds the namespace, if it exists. Its interfaces disappear once nothing runs inside it.
void remove_netns(const std::string& path);
// Runs `work` in a thread that is inside the namespace, and waits for it.
Status inside_netns(const std::string& path, const std::function<Status()>& work);

// The result of leave_network(): the kind of network namespace in which the tested driver runs.
enum class Network : uint8_t {
  given,  // inherited; the process isn't permitted to change it
  own,    // a new namespace with only loopback, which is up
};
// Protects the machine's network from the tested driver: moves the calling thread for good into a
// new network namespace, which threads and processes that it starts later inherit. If the move
// fails, but the thread has no right to change the machine's network anyway, returns
// Network::given. If it does have that right, returns an error; no driver that changes networks may
// then run here.
Result<Network> leave_network();

}  // namespace skep::conformance
