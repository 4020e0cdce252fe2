// skepd's connection to one skep-dns process, which it has either found or started
// (base/companion.hpp).
//
// Commands can be sent without waiting for the process to be ready. All calls run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/steady_timer.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "daemon/dns/control.hpp"
#include "sdk/os/process.hpp"

namespace skep::dns {

// Shared with its pending operations. The owner must call close().
class ProcessLink : public std::enable_shared_from_this<ProcessLink> {
 public:
  enum class Loss : uint8_t { closed, stalled };
  struct Events {
    std::function<void()> idle;      // the process has sent its greeting and answered every command
    std::function<void(Loss)> lost;  // the link has closed itself
  };
  using Done = std::function<void(const Status&)>;

  ProcessLink(const boost::asio::any_io_executor& loop, Events events);

  // Connects to the process that listens at `path`. Never blocks.
  Status connect(const std::string& path);
  // Starts a process that takes `path` over, and connects to it.
  Status launch(const std::string& program, const std::string& path);
  // `done` is called with the answer, unless the link is closed first.
  void send(Command command, Done done);
  // No callbacks run afterwards. The process keeps running.
  void close();

  // The file_identity() of the process's program. Known once `idle` has been called.
  const std::string& program() const { return program_; }

 private:
  Status begin(Descriptor link);
  void expect_line(std::function<void(std::string_view)> handler);
  void read();
  void write();
  void watch_progress();
  void lose(Loss loss);
  void reap_launcher();

  boost::asio::local::stream_protocol::socket socket_;
  boost::asio::steady_timer stall_;
  Events events_;
  std::deque<std::function<void(std::string_view)>> expected_;  // one for each line to come
  std::string received_;
  std::deque<Command> queued_;
  std::string writing_;
  std::string program_;
  std::optional<os::Child> launcher_;  // the child that forks the process, until it is reaped
};

}  // namespace skep::dns
