// Messages between two of skep's processes, on a Unix socket. Unless its type is SOCK_SEQPACKET,
// only one message may be under way.
//
// A message is 1 byte to 16 KiB of text, with at most one descriptor. The two processes define its
// meaning.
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

// Both functions block until the timeout at most. A link is unusable after a failure. The caller
// still owns `socket`; a negative number attaches no descriptor. [any thread]
bool send_on_link(int link, std::string text, int socket = -1);
// A negative timeout waits forever.
std::optional<LinkMessage> receive_on_link(int link, int timeout_ms = kLinkTimeoutMs);

}  // namespace skep::base
