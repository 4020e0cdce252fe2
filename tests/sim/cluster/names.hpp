// How the simulated hosts are known to the cluster. Host 0 founds it, and the managers come first.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/ids.hpp"

namespace skep::sim::cluster {

inline constexpr model::ClusterId kClusterId{{1, 1}};
// An overlay network that exists from the start.
inline constexpr const char* kNetworkName = "back";
// The data of each secret begins with this, and nothing else contains it.
inline constexpr const char* kSecretMark = "top secret ";

inline model::NodeId node_id(size_t host) {
  return {{0, host + 1}};
}
inline size_t host_of(model::NodeId node) {
  return node.bits.low - 1;
}
inline std::string host_name(size_t host) {
  return "h" + std::to_string(host);
}
inline std::string ip_of(size_t host) {
  return "192.168.0." + std::to_string(host + 1);
}
inline std::string address_of(size_t host) {
  return ip_of(host) + ":2377";
}
inline size_t host_at(const std::string& address) {
  return std::stoul(address.substr(address.rfind('.') + 1)) - 1;
}

}  // namespace skep::sim::cluster
