// Messages between two of skep's processes, on a Unix socket. Unless its type is SOCK_SEQPACKET, only
// one message may be under way.
//
// A message is 1 byte to 16 KiB of text, with at most one descriptor. What it means is up to the two.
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

// Both block until the timeout at most. After a failure the link is of no more use. [any thread]
// `socket` stays the caller's; a negative number attaches none.
bool send_on_link(int link, std::string text, int socket = -1);
// A negative timeout means none.
std::optional<LinkMessage> receive_on_link(int link, int timeout_ms = kLinkTimeoutMs);

}  // namespace skep::base
