// The byte streams of an exec, as FIFOs in RUN_DIR/exec/ID that the runtime's shim opens.
//
// Our ends of stdout and stderr are opened for non-blocking reads before the process starts.
// Reading begins only after the start, because a read before the other side has opened its end
// would look like EOF. stdin is opened read-write, which never blocks. Its EOF is signaled to the
// runtime separately, because our own read end keeps the FIFO alive.
//
// read() waits for readiness and then reads without blocking: racing two real reads could lose the
// bytes of the one that is cancelled.
//
// Dropping the streams early (a detached exec, a disconnected client) must not stall the process,
// which would block once the FIFO is full. So the destructor passes the open streams to
// `on_detach`, and a longer-lived owner drains them. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <functional>
#include <memory>
#include <string>

#include "core/base/result.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// Shared by an exec's streams and the coroutine that awaits its exit. Either may finish first.
struct ExecProgress {
  explicit ExecProgress(asio::any_io_executor loop) : changed(loop) {}
  ExecState state;
  bool waiting = false;  // awaiting the runtime's exit code
  async::Signal changed;
};

// The streams of a running process that no longer has a reader.
struct DetachedStreams {
  asio::posix::stream_descriptor out;
  asio::posix::stream_descriptor err;
  bool input_open = false;  // the process still waits for input that will not come
  std::string folder;       // of the FIFOs
};

// Reads and discards a process's stdout and stderr to their end, then removes their FIFOs' folder.
// The folder stays until then, so that a restarted agent can find the FIFOs and go on reading.
asio::awaitable<void> discard_output(std::shared_ptr<DetachedStreams> remains);

// Reopens the streams that a previous agent run left in `folder`. A stream with no writer is left
// closed.
std::shared_ptr<DetachedStreams> reopen_output(const asio::any_io_executor& loop,
                                               std::string folder);

class FifoExecStreams final : public ExecStreams {
 public:
  using OnDetach = std::function<void(std::shared_ptr<DetachedStreams>)>;

  // Creates the FIFOs that the config requests and opens our ends. Errors: internal, with the
  // reason.
  static Result<std::unique_ptr<FifoExecStreams>> make(asio::any_io_executor loop,
                                                       drivers::RuntimeDriver& runtime,
                                                       std::string folder, std::string exec_id,
                                                       std::shared_ptr<ExecProgress> progress);
  ~FifoExecStreams() override;

  // Fills in the FIFO paths.
  void describe(drivers::ExecRequest* request) const;

  // Sets the callback to which the destructor hands the output streams, if any FIFO is still open.
  // Call this once a process is using the FIFOs.
  void set_on_detach(OnDetach on_detach) { on_detach_ = std::move(on_detach); }

  asio::awaitable<std::optional<Chunk>> read() override;
  asio::awaitable<Status> write(std::string bytes) override;
  asio::awaitable<void> close_input() override;
  void leave_input_open() override { in_.close(); }

 private:
  using Stream = asio::posix::stream_descriptor;

  FifoExecStreams(asio::any_io_executor loop, drivers::RuntimeDriver& runtime, std::string folder,
                  std::string exec_id, std::shared_ptr<ExecProgress> progress);
  // Reads the available bytes. Closes the stream at EOF.
  std::optional<Chunk> read_now(Stream& stream, bool is_stderr);

  drivers::RuntimeDriver& runtime_;
  std::string folder_;
  std::string exec_id_;
  std::shared_ptr<ExecProgress> progress_;
  Stream in_;
  Stream out_;
  Stream err_;
  OnDetach on_detach_;
};

}  // namespace skep::agent
