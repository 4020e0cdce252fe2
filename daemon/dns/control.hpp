// The control protocol between skepd and its DNS server, skep-dns: JSON lines on a Unix socket.
//
// skep-dns first sends a line that identifies its executable (file_identity()), then one status for
// each command, in order. After an upgrade a new skepd briefly talks to the old skep-dns, so fields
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

// The longest line accepted. Large zones are sent in parts, so real lines are far shorter.
inline constexpr size_t kControlLineBytesMax = 64 << 20;

struct RemoveZone {
  std::string zone;
};
struct Detach {
  std::string task;
};
// Removes all zones and tasks except those listed.
struct KeepOnly {
  std::set<std::string> zones;
  std::set<std::string> tasks;
};
// The commands CheckTask and CheckNames change nothing. If the actual state differs from the
// expected state, they fail with a description of the difference.
struct CheckTask {
  std::string task;
};
struct CheckNames {
  uint64_t digest = 0;  // NameTable::digest()
};
// A command from skepd to skep-dns. The Client alternative means "serve this task's queries".
using Command =
    std::variant<ZoneChange, RemoveZone, Client, Detach, KeepOnly, CheckTask, CheckNames>;

// Convert commands to skep-dns, and its replies, to and from one line of JSON that ends in a
// newline. Decoding a malformed line fails with `invalid`.
std::string encode_command(const Command& command);
Result<Command> decode_command(std::string_view line);
std::string encode_status(const Status& status);
Status decode_status(std::string_view line);

}  // namespace skep::dns
