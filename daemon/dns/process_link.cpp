// The link to skep-dns: a pipeline of commands whose answers come back in order.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/process_link.hpp"

#include <signal.h>
#include <unistd.h>

#include <boost/asio/read_until.hpp>
#include <boost/asio/write.hpp>
#include <utility>

#include "daemon/base/clock.hpp"
#include "daemon/base/companion.hpp"
#include "sdk/os/fail.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::dns {
namespace {

namespace asio = boost::asio;
using Local = asio::local::stream_protocol;

// A process that doesn't answer within this time is abandoned. This also bounds the queue.
constexpr std::chrono::seconds kStallLimit{10};
// Commands are encoded as the socket takes them, so a large zone doesn't block the loop.
constexpr size_t kBytesPerWrite = 64 << 10;

}  // namespace

ProcessLink::ProcessLink(const asio::any_io_executor& loop, Events events)
    : socket_(loop), stall_(loop), events_(std::move(events)) {}

Status ProcessLink::connect(const std::string& path) {
  SKEP_TRY_ASSIGN(Descriptor link, os::connect_unix(path, SOCK_STREAM | SOCK_NONBLOCK));
  return begin(std::move(link));
}

Status ProcessLink::begin(Descriptor link) {
  boost::system::error_code error;
  socket_.assign(Local(), link.get(), error);
  if (error) return fail_errno("socket", error.value());
  link.release();
  expect_line([this](std::string_view greeting) {
    program_ = greeting;
    reap_launcher();
  });
  read();
  return {};
}

Status ProcessLink::launch(const std::string& program, const std::string& path) {
  // Checked first, so that a running process keeps its socket when there is no replacement.
  if (access(program.c_str(), X_OK) != 0) return fail_errno("starting " + program);
  SKEP_TRY_ASSIGN(auto started, base::replace_companion({program, path}, SOCK_STREAM));
  launcher_.emplace(std::move(started.launcher));
  return begin(std::move(started.link));
}

void ProcessLink::send(Command command, Done done) {
  expect_line([done = std::move(done)](std::string_view line) { done(decode_status(line)); });
  queued_.push_back(std::move(command));
  write();
}

void ProcessLink::close() {
  boost::system::error_code ignored;
  socket_.close(ignored);
  stall_.cancel();
  expected_.clear();
  reap_launcher();
}

void ProcessLink::expect_line(std::function<void(std::string_view)> handler) {
  expected_.push_back(std::move(handler));
  if (expected_.size() == 1) watch_progress();
}

void ProcessLink::read() {
  auto on_line = [this, self = shared_from_this()](boost::system::error_code error, size_t size) {
    if (error || expected_.empty()) return lose(Loss::closed);
    const auto handler = std::move(expected_.front());
    expected_.pop_front();
    handler(std::string_view(received_).substr(0, size - 1));
    received_.erase(0, size);
    if (!socket_.is_open()) return;
    watch_progress();
    read();
    if (expected_.empty()) events_.idle();
  };
  asio::async_read_until(socket_, asio::dynamic_buffer(received_, kControlLineBytesMax), '\n',
                         std::move(on_line));
}

void ProcessLink::write() {
  if (!writing_.empty() || queued_.empty()) return;
  for (; !queued_.empty() && writing_.size() < kBytesPerWrite; queued_.pop_front())
    writing_ += encode_command(queued_.front());
  asio::async_write(socket_, asio::buffer(writing_),
                    [this, self = shared_from_this()](boost::system::error_code error, size_t) {
                      if (error) return lose(Loss::closed);
                      writing_.clear();
                      write();
                    });
}

void ProcessLink::watch_progress() {
  stall_.expires_after(kStallLimit);
  if (expected_.empty()) return;
  stall_.async_wait([this, self = shared_from_this()](boost::system::error_code) {
    if (stall_.expiry() <= base::mono_time()) lose(Loss::stalled);
  });
}

void ProcessLink::lose(Loss loss) {
  if (!socket_.is_open()) return;
  close();
  events_.lost(loss);
}

// The launcher has forked or is no longer wanted. Killing it keeps the wait short in both cases.
void ProcessLink::reap_launcher() {
  if (!launcher_) return;
  launcher_->kill();
  launcher_->wait();
  launcher_.reset();
}

}  // namespace skep::dns
