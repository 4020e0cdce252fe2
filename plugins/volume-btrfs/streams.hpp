// Sends snapshots with `btrfs send`, and receives them (receiver.hpp).
//
// A stream begins with the 16 bytes of the UUID that its base has at the sender, which only a receiver of
// skep 1.0 needs. The rest is one frame of zstd, which holds the commands (commands.hpp), with the files'
// attributes added (file_flags.hpp).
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
// Makes the writable subvolume `target`, which stays after a failure too. `name` is the file name of the
// sender's snapshot.
void receive_stream(const Transfer& transfer, const fs::path& target, const std::string& name);

}  // namespace skep::volume_btrfs
