// Writes the configuration of the HTTPS proxy, for HAProxy 3.0. Pure; any thread.
//
// A frontend checks each request and finds its location (locations.hpp). Each location is a backend,
// which has its rules. It reaches the site at the service's virtual IP, so scaling and updates don't
// change the configuration, unless they change the port or the site is sticky.
//
// The reasons are in docs/internals/https.md#the-proxy and
// docs/internals/https.md#rules-for-a-site.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/address.hpp"
#include "core/base/time.hpp"
#include "features/https/rules/locations.hpp"

namespace skep::https {

// The ports in the proxy's container. They are above 1023, so that it needs no privilege.
inline constexpr uint16_t kClearPort = 8080;
inline constexpr uint16_t kTlsPort = 8443;
// The ports to which nodes relay IPv6 clients (model::PortConfig::relay_for).
inline constexpr uint16_t kRelayedClearPort = 8081;
inline constexpr uint16_t kRelayedTlsPort = 8444;

// The path at which a proxy reports its counters (visitors.hpp). Only who has `keys` knows it.
std::string report_path(const model::HttpsKeys& keys);

// An address and a port to which the proxy sends requests.
struct Server {
  model::Ipv4 address;
  uint16_t port = 0;
  model::TaskId task{};  // none: the address isn't a task's
};

// A location, with what the proxy needs to serve it.
struct Site {
  Location location;
  model::Nanoseconds drain_time{};  // of the service
  std::vector<Server> servers{};  // its virtual IP, or its tasks; none: requests get the status 503
  Server login{};                 // the virtual IP of Location::login
  std::string certificate{};      // the name of a file in /run/secrets; empty: there is none yet
  bool is_stopped = false;        // it has no tasks on purpose
  bool awaits_task = false;       // its only server is a closed port, until a task is healthy
};

// All that the configuration depends on.
struct ProxyInput {
  std::vector<Site> sites{};
  std::vector<Server> fallback{};  // for TLS and, if it has that port, for plain HTTP
  std::map<model::SecretId, std::vector<User>> users{};
};

// The file among the following that has the hashes of passwords.
inline constexpr const char* kUsersFile = "users.cfg";

// The files that HAProxy expects in /run/secrets beside the certificates, by name. It is started with
// haproxy.cfg and kUsersFile.
std::map<std::string, std::string> haproxy_files(const ProxyInput& input,
                                                 const model::Cluster& cluster);

// The Lua script of the proxy (haproxy_script.cpp).
extern const std::string_view kHaproxyScript;

}  // namespace skep::https
