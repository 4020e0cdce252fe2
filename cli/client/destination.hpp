// Decides which daemon a command talks to, from the flags, the environment and Docker's contexts.
//
// The order is docker's, with SKEP_HOST added: --context or --host, SKEP_HOST, DOCKER_HOST,
// DOCKER_CONTEXT, the current context, and this machine's skepd. But the current context may have
// been chosen for a Docker daemon. So unless skep has made it, a node ignores it, and any other
// machine uses it only if skepd answers there.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/contexts.hpp"
#include "cli/client/dialer.hpp"

namespace skep::cli {

// The address of this machine's skepd.
inline constexpr char kLocalHost[] = "unix:///run/skep/skep.sock";

// Docker's global flags, other than --host.
struct ConnectionFlags {
  std::optional<std::string> context{};
  std::optional<bool> tls{}, tls_verify{};
  std::optional<std::string> tls_files[std::size(kTlsFiles)]{};  // in the order of kTlsFiles
};

struct Destination {
  Context context;  // has a host; its name is kDefaultContext if it isn't a stored one
  DaemonKind kind = DaemonKind::skep;
};

// Decides which daemon a command talks to. `host` is the value of --host, or empty. Reads files,
// but doesn't connect. Errors: invalid, not_found.
Result<Destination> choose_destination(std::string host, const ConnectionFlags& flags);

// The address of this machine's Docker daemon, if there is one. Looks for these sockets in order:
// the current Docker context's, the system-wide daemon's, a rootless daemon's, and Docker
// Desktop's.
std::optional<std::string> local_docker();
// Where a Docker daemon usually is.
inline constexpr char kSystemDocker[] = "unix:///var/run/docker.sock";

// Whether skepd has run on this machine since it booted.
bool is_on_node();

}  // namespace skep::cli
