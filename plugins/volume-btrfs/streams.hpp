// Sends and receives snapshots with `btrfs send` and `btrfs receive`.
//
// `btrfs receive` runs as root, and trusts its stream. So it is confined to a scratch subvolume: that is
// its root folder and a mount of its own, on which devices don't work. It gets a private copy of the
// base. A stream names its base by a UUID, which is another one on each node. So ours begins with the
// sender's 16 bytes, and the private copy poses as a copy of that. The rest is one frame of zstd.
//
// The functions block, and throw sdk::Failure or std::system_error. They call `may_go_on` many times a
// second, which ends them by throwing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "subvolumes.hpp"

namespace skep::volume_btrfs {

struct Transfer {
  fs::path fifo;
  fs::path base;  // a read-only subvolume; empty: the stream has all files
  std::function<void()> may_go_on;
};

void send_stream(const Transfer& transfer, const fs::path& snapshot);
// Returns the subvolume that the stream has made in `scratch`, which must be an empty subvolume. `name`
// is the file name of the sender's snapshot.
fs::path receive_stream(const Transfer& transfer, const fs::path& scratch, const std::string& name);

}  // namespace skep::volume_btrfs
