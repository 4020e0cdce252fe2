// Starts skep-archive, the helper for volume backups, and exchanges messages with it. Its messages
// contain file names that containers choose, so unprintable characters are sanitized.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/archive_process.hpp"

#include <signal.h>
#include <sys/wait.h>

#include <fmt/core.h>
#include <array>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "core/base/printable.hpp"
#include "daemon/base/async/within.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::agent {
namespace {

constexpr std::chrono::seconds kArchiveExitWait{10};
constexpr int kArchiveSocketBytes = 1 << 20;  // lets the program work while the loop is busy

asio::awaitable<Status> unless_silent(asio::awaitable<Status> work, std::chrono::minutes limit,
                                      const char* who = "its storage") {
  if (std::optional<Status> done = co_await async::within(limit, std::move(work))) co_return *done;
  co_return fail(ErrorKind::deadline,
                 fmt::format("{} hasn't responded for {} minutes", who, limit.count()));
}

asio::awaitable<void> reap_archive(Descriptor process, pid_t pid) {
  asio::posix::stream_descriptor exit(co_await asio::this_coro::executor, process.release());
  while (waitpid(pid, nullptr, WNOHANG) == 0)
    co_await exit.async_wait(asio::posix::descriptor_base::wait_read, asio::use_awaitable);
}

}  // namespace

Status ArchiveProcess::start(std::vector<std::string> arguments) {
  SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
  for (const int end : {ends.ours.get(), ends.theirs.get()})  // a failure costs only speed
    setsockopt(end, SOL_SOCKET, SO_SNDBUFFORCE, &kArchiveSocketBytes, sizeof kArchiveSocketBytes);
  socket_.assign(asio::local::stream_protocol(), ends.ours.release());
  SKEP_TRY_ASSIGN(os::Child child, os::spawn({.arguments = arguments, .input = ends.theirs.get()}));
  process_ = Descriptor(pidfd_open(child.pid(), 0));
  Descriptor exit(pidfd_open(child.pid(), 0));
  if (!process_ || !exit) return fail_errno("can't start " + arguments[0]);
  reaper_.start(reap_archive(std::move(exit), child.release()));
  return {};
}

asio::awaitable<void> ArchiveProcess::end() {
  if (process_) pidfd_send_signal(process_.get(), SIGKILL, nullptr, 0);
  return reaper_.done_by(base::mono_time() + kArchiveExitWait);
}

asio::awaitable<Status> ArchiveProcess::receive() {
  boost::system::error_code error;
  auto token = asio::redirect_error(asio::use_awaitable, error);
  co_await asio::async_read(socket_, asio::buffer(&head_, sizeof head_), token);
  payload_.resize(error ? 0 : std::min(head_.size, archiver::kPayloadBytesMax));
  if (!payload_.empty()) co_await asio::async_read(socket_, asio::buffer(payload_), token);
  if (error)
    co_return fail(ErrorKind::internal,
                   "skep-archive has ended unexpectedly; see skepd's log on the volume's node");
  if (head_.kind == archiver::Kind::failed) co_return fail(head_.error, model::printable(payload_));
  co_return Status();
}

asio::awaitable<Status> ArchiveProcess::send(archiver::Kind kind, std::string payload) {
  return send(archiver::Head{kind}, std::move(payload));
}

asio::awaitable<Status> ArchiveProcess::send(archiver::Head head, std::string payload) {
  head.size = static_cast<uint32_t>(payload.size());
  const std::array<asio::const_buffer, 2> parts = {asio::buffer(&head, sizeof head),
                                                   asio::buffer(payload)};
  boost::system::error_code error;
  co_await asio::async_write(socket_, parts, asio::redirect_error(asio::use_awaitable, error));
  while (error) SKEP_CO_TRY(co_await receive());  // its last message says why it has ended
  co_return Status();
}

asio::awaitable<Result<archiver::Head>> ArchiveProcess::wait_for(archiver::Kind kind,
                                                                 std::chrono::minutes limit) {
  do {
    SKEP_CO_TRY(co_await unless_silent(receive(), limit));
  } while (head_.kind != kind);
  co_return head_;
}

asio::awaitable<Status> ArchiveProcess::pass_on(const VolumeCopy& copy) {
  const VolumeSize size{head_.bytes, head_.files};
  bool taken = true;
  if (head_.kind == archiver::Kind::data) taken = co_await copy.data(std::move(payload_));
  if (head_.kind == archiver::Kind::progress) taken = co_await copy.progress(size);
  if (head_.kind == archiver::Kind::warning)
    taken = co_await copy.warning(model::printable(payload_));
  co_return taken ? Status() : fail(ErrorKind::cancelled, "the client has left");
}

asio::awaitable<Status> ArchiveProcess::send_to(const VolumeCopy& copy, archiver::Kind last,
                                                Patience patience) {
  do {
    SKEP_CO_TRY(co_await unless_silent(receive(), patience.storage));
    const Status passed = co_await unless_silent(pass_on(copy), patience.client, "the client");
    if (!passed) co_return fail(ErrorKind::cancelled, passed.error().message);
  } while (head_.kind != last);
  co_return Status();
}

asio::awaitable<Status> ArchiveProcess::stage(const drivers::Source& source) {
  for (bool more = true; more;) {
    SKEP_CO_TRY_ASSIGN(std::optional<std::string> piece, co_await source());
    more = piece.has_value();
    SKEP_CO_TRY(co_await stage_piece(std::move(piece).value_or("")));
  }
  co_return Status();
}

asio::awaitable<Status> ArchiveProcess::stage_piece(std::string piece) {
  const bool is_end = piece.empty();
  asio::awaitable<Status> sending = send(archiver::Kind::data, std::move(piece));
  SKEP_CO_TRY(co_await unless_silent(std::move(sending), kStepMax));
  if (is_end) SKEP_CO_TRY(co_await wait_for(archiver::Kind::staged, kFlushMax));
  co_return Status();
}

asio::awaitable<Status> ArchiveProcess::commit(std::string payload) {
  SKEP_CO_TRY(co_await send(archiver::Kind::commit, std::move(payload)));
  SKEP_CO_TRY(co_await wait_for(archiver::Kind::done, kFlushMax));
  co_return Status();
}

asio::awaitable<Result<ArchiverReply>> ask_archiver(std::vector<std::string> arguments,
                                                    archiver::Kind reply) {
  ArchiveProcess process(co_await asio::this_coro::executor);
  SKEP_CO_TRY(process.start(std::move(arguments)));
  const Result<archiver::Head> head = co_await process.wait_for(reply, ArchiveProcess::kStepMax);
  co_await process.end();
  SKEP_CO_TRY(head);
  co_return ArchiverReply{*head, process.payload()};
}

}  // namespace skep::agent
