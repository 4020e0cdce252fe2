// Writes the configuration of the HTTPS proxy, for HAProxy 2.6 and later. Pure; any thread.
//
// Each site is reached at its service's virtual IP, so scaling and updates don't change the
// configuration, unless they change the port. The reasons are in docs/internals/decisions/0136.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/address.hpp"
#include "core/base/time.hpp"
#include "features/https/rules/label.hpp"

namespace skep::https {

// The ports in the proxy's container. They are above 1023, so that it needs no privilege.
inline constexpr uint16_t kClearPort = 8080;
inline constexpr uint16_t kTlsPort = 8443;

// An address and a port to which the proxy sends requests.
struct Server {
  model::Ipv4 address;
  uint16_t port = 0;
};

// A route, with what the proxy needs to serve it.
struct Site {
  HttpsRoute route;
  std::string service;              // its name
  model::Nanoseconds drain_time{};  // of the service
  model::Ipv4 address{};            // its virtual IP; none: requests get the status 503
  std::string certificate{};        // the name of a file in /run/secrets; empty: there is none yet
  std::vector<Server> tasks{};      // if any, they get the requests instead of the virtual IP
};

// The files that HAProxy expects in /run/secrets beside the certificates, by name. The main one is
// haproxy.cfg. `thumbprint` is that of the ACME account.
std::map<std::string, std::string> haproxy_files(const std::vector<Site>& sites,
                                                 const std::string& thumbprint);

}  // namespace skep::https
