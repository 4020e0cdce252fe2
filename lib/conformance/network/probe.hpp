// Inspects an endpoint's kernel state: interfaces, addresses, routes and connectivity. All queries
// run inside the namespace and use plain sockets and /proc.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "core/base/result.hpp"

namespace skep::conformance {

// The interface that is added to the simulated node if the test profile (the user's JSON file about
// the driver) asks for it. made_here() doesn't list this interface.
inline constexpr const char* kLanInterface = "lan0";

struct InterfaceSeen {
  std::string name;
  bool up = false;
  std::string mac;                     // lower case
  std::vector<std::string> addresses;  // IPv4
};

// The interfaces in the calling thread's namespace.
std::vector<InterfaceSeen> interfaces_seen();
// The interfaces and nftables tables that a driver left in the calling thread's namespace, one per
// entry. Routes and addresses needn't be listed, because they can't outlive their interface.
std::vector<std::string> made_here();
// The gateway of the default route through `interface`; empty when there is none.
std::string default_gateway(const std::string& interface);

// Measures packet loss: sends a datagram between two namespaces every few ms, and counts arrivals.
class Flow {
 public:
  static Result<std::unique_ptr<Flow>> begin(const std::string& from_netns,
                                             const std::string& to_netns,
                                             const std::string& address);
  ~Flow();
  Flow(const Flow&) = delete;
  Flow& operator=(const Flow&) = delete;

  struct Count {
    int sent = 0;
    int arrived = 0;
  };
  // Stops sending, waits for datagrams in flight, and returns the counts.
  Count end();

 private:
  Flow(int sender, int receiver);
  const int sender_;
  const int receiver_;
  std::atomic<bool> ending_ = false;
  std::atomic<int> sent_ = 0;
  std::atomic<int> arrived_ = 0;
  std::thread sending_;
  std::thread receiving_;
};

}  // namespace skep::conformance
