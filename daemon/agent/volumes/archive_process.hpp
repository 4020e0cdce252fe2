// Runs skep-archive, the helper program that packs and unpacks volumes, and relays data between it
// and the API client. lib/archive/protocol.hpp defines the messages.
//
// Every wait has a timeout, because containers may be paused meanwhile. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/local/stream_protocol.hpp>
#include <chrono>
#include <vector>

#include "daemon/agent/volumes/volume_copies.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "lib/archive/protocol.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::agent {

namespace asio = boost::asio;

// One skep-archive process. Any call may fail with the program's error or `deadline`. After an
// error or a cancellation, call only end().
class ArchiveProcess {
 public:
  explicit ArchiveProcess(const asio::any_io_executor& loop) : socket_(loop), reaper_(loop) {}

  // Starts the process. The first argument is the program's path. Call once.
  Status start(std::vector<std::string> arguments);
  // The time limits for one message of the program, and for one piece that the client takes.
  struct Patience {
    std::chrono::minutes storage;
    std::chrono::minutes client;
  };
  // Passes the program's output to the callbacks of `copy`, up to a message of the kind `last`.
  asio::awaitable<Status> send_to(const VolumeCopy& copy, archiver::Kind last, Patience patience);
  // Sends one message to the program.
  asio::awaitable<Status> send(archiver::Head head, std::string payload);
  // The last message that was received.
  const archiver::Head& head() const { return head_; }
  const std::string& payload() const { return payload_; }
  // For the `unpack` and `verify` commands: sends the archive from `source` to the process, and
  // waits until the process has handled all of it. Unpacked files stay in a staging folder until
  // commit().
  asio::awaitable<Status> stage(const drivers::Source& source);
  // Like stage(), for a caller that has the archive piece by piece. An empty piece ends it.
  asio::awaitable<Status> stage_piece(std::string piece);
  // `payload` is as the action asks for (lib/archive/protocol.hpp).
  asio::awaitable<Status> commit(std::string payload = {});
  // Reads skep-archive's messages until one has this `kind`. `limit` is the timeout for each read.
  asio::awaitable<Result<archiver::Head>> wait_for(archiver::Kind kind, std::chrono::minutes limit);
  // Kills the process if it still runs, and waits a few seconds at most for its exit.
  asio::awaitable<void> end();

  // The time limit for a single read or write, to skep-archive or to the client.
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

// The reply of skep-archive to an action that takes no input.
struct ArchiverReply {
  archiver::Head head;
  std::string payload;
};
// Runs skep-archive with `arguments`, and returns its message of the kind `reply`.
asio::awaitable<Result<ArchiverReply>> ask_archiver(std::vector<std::string> arguments,
                                                    archiver::Kind reply);

}  // namespace skep::agent
