// Spawning, and a pipeline of commands whose answers come back in order.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/process_link.hpp"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/asio/read_until.hpp>
#include <boost/asio/write.hpp>
#include <utility>

#include "daemon/base/clock.hpp"

namespace skep::dns {
namespace {

namespace asio = boost::asio;
using Local = asio::local::stream_protocol;

// A process that doesn't answer within this time is abandoned. This also bounds the queue.
constexpr std::chrono::seconds kStallLimit{10};
// Commands are encoded as the socket takes them, so a large zone doesn't hold the loop.
constexpr size_t kBytesPerWrite = 64 << 10;

// Asio's own open() doesn't set close-on-exec.
Status open_local(Local::socket& socket, const std::string& path) {
  if (path.size() >= sizeof(sockaddr_un::sun_path)) return fail(system_failure(path, ENAMETOOLONG));
  const int descriptor = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (descriptor < 0) return fail(system_failure("socket", errno));
  boost::system::error_code error;
  socket.assign(Local(), descriptor, error);
  if (!error) return {};
  ::close(descriptor);
  return fail(system_failure("socket", error.value()));
}

Result<pid_t> spawn_with_listener(std::string program, std::string path, int listener) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, listener, kControlDescriptor);
  posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&files, kControlDescriptor + 1);
  char* arguments[] = {program.data(), path.data(), nullptr};
  pid_t child = 0;
  const int error = posix_spawn(&child, program.c_str(), &files, nullptr, arguments, environ);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) return fail(system_failure("starting " + program, error));
  return child;
}

}  // namespace

ProcessLink::ProcessLink(const asio::any_io_executor& loop, Events events)
    : socket_(loop), stall_(loop), events_(std::move(events)) {}

Status ProcessLink::connect(const std::string& path) {
  Local::socket socket(socket_.get_executor());
  SKEP_TRY(open_local(socket, path));
  const Local::endpoint address(path);
  if (::connect(socket.native_handle(), address.data(), address.size()) != 0) {
    return fail(system_failure("connecting to " + path, errno));
  }
  socket_ = std::move(socket);
  expect_line([this](std::string_view greeting) {
    program_ = greeting;
    reap_launcher();
  });
  read();
  return {};
}

Status ProcessLink::launch(const std::string& program, const std::string& path) {
  // Checked first, so that a running process keeps its socket when there is no replacement.
  if (access(program.c_str(), X_OK) != 0) return fail(system_failure("starting " + program, errno));
  Local::socket listener(socket_.get_executor());
  SKEP_TRY(open_local(listener, path));
  const Local::endpoint address(path);
  unlink(path.c_str());
  if (bind(listener.native_handle(), address.data(), address.size()) != 0 ||
      chmod(path.c_str(), 0600) != 0 || listen(listener.native_handle(), SOMAXCONN) != 0) {
    return fail(system_failure("listening at " + path, errno));
  }
  SKEP_TRY_ASSIGN(launcher_, spawn_with_listener(program, path, listener.native_handle()));
  return connect(path);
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
  if (launcher_ == 0) return;
  kill(launcher_, SIGKILL);
  while (waitpid(launcher_, nullptr, 0) < 0 && errno == EINTR) {
  }
  launcher_ = 0;
}

}  // namespace skep::dns
