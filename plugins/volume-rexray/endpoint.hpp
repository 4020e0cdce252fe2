// Finds a Docker plugin's address in its discovery file.
//
// NAME.sock is the socket itself, NAME.spec holds a URL, and NAME.json holds a URL and TLS
// settings. Each may also be in a subdirectory NAME. The lookup is repeated for every request,
// because a restarted plugin may choose another port.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace skep::volume_rexray {

struct Endpoint {
  std::string socket;                 // path of a Unix socket; empty: TCP
  std::string url = "http://plugin";  // scheme, host and port
  std::string ca_file;                // empty: the system's authorities
  std::string certificate_file;       // of the client; empty: none
  std::string key_file;
  bool verify = true;  // the server's certificate
};

// Reads the first discovery file for `name` in `directories`, if any. Throws Failure(UNAVAILABLE)
// for a malformed file: its plugin may still be writing it.
std::optional<Endpoint> find_endpoint(const std::string& name,
                                      const std::vector<std::string>& directories);

}  // namespace skep::volume_rexray
