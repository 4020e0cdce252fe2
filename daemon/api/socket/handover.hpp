// What skepd and its keeper, skep-socket, agree on. A keeper may be older than the skepd that it
// serves, so none of this may change.
//
// The keeper is started with the socket's path as its argument, the listening socket, and a link to
// skepd. Nothing is sent on the link: its end means that skepd has gone. The next skepd connects to
// the API socket like a client and sends kHandoverRequest. It gets one byte with the listening
// socket attached, and that connection is the new link.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/socket.h>
#include <unistd.h>

#include <string_view>

namespace skep::api {

inline constexpr int kKeeperListener = STDIN_FILENO;
inline constexpr int kKeeperLink = STDOUT_FILENO;

// Valid HTTP, so that a running daemon answers it with an error.
inline constexpr std::string_view kHandoverRequest = "POST /skep/v1/socket HTTP/1.0\r\n\r\n";

// A message of one byte, with room for one descriptor.
struct HandoverMessage {
  HandoverMessage() {
    header.msg_iov = &data;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }
  HandoverMessage(const HandoverMessage&) = delete;
  HandoverMessage& operator=(const HandoverMessage&) = delete;

  char byte = 0;
  iovec data{&byte, 1};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
};

// Whether the other end of `connection` belongs to this process's user. Both sides check it.
inline bool peer_is_same_user(int connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
         peer.uid == geteuid();
}

}  // namespace skep::api
