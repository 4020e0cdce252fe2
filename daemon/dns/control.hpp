// The control protocol between skepd and skep-dns: JSON lines on a Unix socket.
//
// skep-dns sends the file_identity() of its program as the first line, then one status for each
// command, in order. After an upgrade a new skepd talks to the old skep-dns for a moment, so fields
// may be added but never renamed: unknown ones are ignored, missing ones take their defaults.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "core/base/result.hpp"
#include "daemon/dns/records.hpp"

namespace skep::dns {

// The longest line of the protocol. Far more than any part of a zone needs.
inline constexpr size_t kControlLineBytesMax = 64 << 20;

struct RemoveZone {
  std::string zone;
};
struct Detach {
  std::string task;
};
// Removes all other zones and clients.
struct KeepOnly {
  std::set<std::string> zones;
  std::set<std::string> tasks;
};
// These two commands are read-only. They fail with a message that describes the difference.
struct CheckTask {
  std::string task;
};
struct CheckNames {
  uint64_t digest = 0;  // NameTable::digest()
};
// Sending a Client as a command attaches it.
using Command =
    std::variant<ZoneChange, RemoveZone, Client, Detach, KeepOnly, CheckTask, CheckNames>;

// The encoded forms end in a newline. Errors of decoding: invalid.
std::string encode_command(const Command& command);
Result<Command> decode_command(std::string_view line);
std::string encode_status(const Status& status);
Status decode_status(std::string_view line);

}  // namespace skep::dns
