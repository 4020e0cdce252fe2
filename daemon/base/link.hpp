// Sends and receives messages on a link: a Unix socket between two of skep's processes.
//
// A message is 1 byte to 16 KiB of text, with at most one file descriptor. The two processes define
// its meaning. There is no framing, so only one message may be in flight unless the socket's type
// is SOCK_SEQPACKET.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "sdk/os/descriptor.hpp"

namespace skep::base {

struct LinkMessage {
  std::string text;
  Descriptor socket;
};

inline constexpr int kLinkTimeoutMs = 5000;

// Sends `text` to the process at the other end of the Unix socket `link`. `socket` is a descriptor
// to attach, or negative for none; the caller still owns it. Sending and receiving block until the
// timeout at most, and a failure leaves `link` unusable. [any-thread]
bool send_on_link(int link, std::string text, int socket = -1);
// Receives one message, or returns nullopt on failure or timeout. A negative timeout waits forever.
std::optional<LinkMessage> receive_on_link(int link, int timeout_ms = kLinkTimeoutMs);

}  // namespace skep::base
