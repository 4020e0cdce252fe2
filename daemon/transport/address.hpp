// Parses "host:port", defaulting to the cluster's port.
//
// An IPv6 address with a port must be in brackets. Host names are left for the connection to
// resolve.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::transport {

inline constexpr uint16_t kNodePort = 2377;

struct HostPort {
  std::string host;
  uint16_t port = kNodePort;
  std::string str() const;
};

// Parses "HOST" or "HOST:PORT". Errors: invalid, with a message that quotes `text`.
Result<HostPort> parse_host_port(std::string_view text, uint16_t default_port = kNodePort);

}  // namespace skep::transport
