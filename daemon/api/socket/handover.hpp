// What skepd and its keeper, skep-socket, agree on. A keeper may be older than the skepd that it
// serves, so none of this may change.
//
// The keeper is a companion (base/companion.hpp) that is started with a link to skepd. Nothing is
// sent on the link: its end means that skepd has gone. The next skepd connects to the API socket
// like a client and sends kHandoverRequest. It gets a message (base/link.hpp) with the listening
// socket attached, and that connection is the new link.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/socket.h>
#include <unistd.h>

#include <optional>
#include <string_view>

namespace skep::api {

// This request is valid HTTP, so that a running skepd answers it with an error.
inline constexpr std::string_view kHandoverRequest = "POST /skep/v1/socket HTTP/1.0\r\n\r\n";

// The process and the account at the other end of a Unix socket.
inline std::optional<ucred> peer_credentials(int connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return std::nullopt;
  return peer;
}

// Whether the other end of `connection` belongs to this process's user. Both sides check it.
inline bool peer_is_same_user(int connection) {
  const std::optional<ucred> peer = peer_credentials(connection);
  return peer && peer->uid == geteuid();
}

}  // namespace skep::api
