// skepd's side of sdk/archive/protocol.hpp: runs skep-archive, and passes its messages on.
//
// Every wait for the program or the client has a limit, because containers may be paused meanwhile.
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/local/stream_protocol.hpp>
#include <chrono>
#include <vector>

#include "daemon/agent/volumes/volume_copies.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "sdk/archive/protocol.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::agent {

namespace asio = boost::asio;

// Errors of all calls: the program's; deadline. After an error or a cancellation, call only end().
class ArchiveProcess {
 public:
  explicit ArchiveProcess(const asio::any_io_executor& loop) : socket_(loop), reaper_(loop) {}

  // Starts the process. The first argument is the program's path. Call once.
  Status start(std::vector<std::string> arguments);
  // For measure and pack: passes everything to the callbacks of `copy`.
  asio::awaitable<Status> send_to(const VolumeCopy& copy);
  // For unpack and verify: passes the archive in, and returns once it is staged.
  asio::awaitable<Status> stage(const drivers::Source& source);
  asio::awaitable<Status> commit();
  // Returns the next message of this kind.
  asio::awaitable<Result<archiver::Head>> wait_for(archiver::Kind kind, std::chrono::minutes limit);
  // Kills the process if it still runs, and waits a few seconds at most for its exit.
  asio::awaitable<void> end();

  // The time limit for one step of reading or writing.
  static constexpr std::chrono::minutes kStepMax{2};
  // The time limit for syncing or deleting all files, which reports no progress.
  static constexpr std::chrono::minutes kFlushMax{60};

 private:
  asio::awaitable<Status> receive();  // into head_ and payload_
  asio::awaitable<Status> send(archiver::Kind kind, std::string payload);
  asio::awaitable<Status> pass_on(const VolumeCopy& copy);

  asio::local::stream_protocol::socket socket_;
  Descriptor process_;            // a pidfd
  async::CoroutineGroup reaper_;  // outlives this object if the process hangs in the kernel
  archiver::Head head_;
  std::string payload_;
};

}  // namespace skep::agent
