// Lends an agent::VolumeCapture to a backup job, over one hijacked connection.
//
// The job sends a CaptureRequest on each line. The node answers in frames, like a container's output:
// stdout has a volume's tar, and stderr has a CaptureNote on each line. The capture ends with the
// connection, so a job that dies leaves no container paused and no staging copy.
// SPDX-License-Identifier: Apache-2.0
#include <sys/statvfs.h>

#include "core/base/printable.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/async/within.hpp"
#include "features/backup/daemon/api.hpp"
#include "features/backup/json.hpp"
#include "lib/archive/protocol.hpp"
#include "lib/os_error.hpp"

namespace skep::backup {
namespace {

constexpr size_t kCaptureLineBytesMax = 32 << 10;
constexpr size_t kCaptureFrameBytesMax =
    128 << 10;  // a manager relays only whole frames, up to 256 KiB
// How long the job may take for its next request. Between two volumes it waits for an upload to end.
constexpr std::chrono::minutes kIdleWhilePaused{15};
constexpr std::chrono::minutes kIdleWhileRunning = std::chrono::hours(24);

asio::awaitable<bool> send_note(api::Exchange& exchange, const CaptureNote& note) {
  return exchange.write_raw(api::framed(/*is_stderr=*/true, encode_text(note) + "\n"));
}

Result<agent::VolumeCopy> copy_for(const CaptureRequest& request, api::Exchange& exchange) {
  if (!request.lease.empty() && !model::TaskId::parse(request.lease))
    return fail(ErrorKind::invalid, "Lease: not an id");
  agent::VolumeCopy copy;
  copy.volume.name = request.name;
  copy.lease = request.lease;
  copy.outer_bind = request.outer_bind;
  copy.users = request.is_unasked                ? agent::VolumeUsers::pause_briefly
               : request.method == Method::stop  ? agent::VolumeUsers::stop
               : request.method == Method::pause ? agent::VolumeUsers::pause
                                                 : agent::VolumeUsers::ignore;
  copy.data = [&](std::string piece) {
    std::string frames;
    for (size_t at = 0; at < piece.size(); at += kCaptureFrameBytesMax)
      frames += api::framed(/*is_stderr=*/false,
                            std::string_view(piece).substr(at, kCaptureFrameBytesMax));
    return exchange.write_raw(std::move(frames));
  };
  copy.warning = [&](std::string text) { return send_note(exchange, {.warning = text}); };
  copy.progress = [&](agent::VolumeSize size) {
    return send_note(exchange, {.bytes = size.bytes});
  };
  return copy;
}

// What no task would be given must not displace the data's last good copy.
Status check_is_meant(const agent::Volumes& volumes, const CaptureRequest& request) {
  const Result<agent::Volume> found = volumes.find(request.name);
  if (!found || !request.data) return {};
  const model::DataUse use{request.name, request.data, request.epoch, /*has_files=*/true};
  const Result<data::Admission> admitted = data::admit(
      request.name, "", &found->data, {.is_task = true, .use = &use, .is_expected = true});
  // A move's hold keeps only writers away.
  if (admitted || admitted.error().kind == ErrorKind::busy) return {};
  return fail(ErrorKind::conflict,
              found->data.state == data::Mark::State::spare
                  ? "its node has only the spare copy of a move; see `skep volume ls --all-nodes`"
                  : "its node has other data under that name; restore it, or accept those files "
                    "with `skep --node NODE volume create " +
                        request.name + "`");
}

asio::awaitable<Result<CaptureNote>> answer(const agent::Volumes& volumes,
                                            agent::VolumeCapture& capture, std::string line,
                                            const api::Request& asker, api::Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const CaptureRequest request, decode_text<CaptureRequest>(line));
  CaptureNote note;
  switch (request.op) {
    case CaptureRequest::Op::stamp:
    case CaptureRequest::Op::add: {
      const bool adds = request.op == CaptureRequest::Op::add;
      if (adds) api::audit(asker, "copies from volume " + model::printable(request.name));
      SKEP_CO_TRY(check_is_meant(volumes, request));
      SKEP_CO_TRY_ASSIGN(agent::VolumeCopy copy, copy_for(request, exchange));
      auto finding = adds ? capture.add(std::move(copy)) : capture.stamp(std::move(copy));
      SKEP_CO_TRY_ASSIGN(const agent::CapturedVolume found, co_await std::move(finding));
      static_assert(static_cast<int>(CaptureNote::Type::special) ==
                    static_cast<int>(agent::CapturedVolume::Type::special));
      note = {.bytes = found.bytes,
              .is_staged = found.is_staged,
              .type = static_cast<CaptureNote::Type>(found.type),
              .driver = {found.settings.driver, found.settings.options},
              .labels = found.settings.labels,
              .is_brief = request.is_unasked,
              .stamp = found.stamp};
      break;
    }
    case CaptureRequest::Op::take: {
      SKEP_CO_TRY_ASSIGN(note.is_staged, co_await capture.take());
      break;
    }
    case CaptureRequest::Op::send:
      SKEP_CO_TRY(co_await capture.send(request.name));
  }
  co_return note;
}

asio::awaitable<Status> serve_capture(const agent::Volumes& volumes, agent::VolumeCapture& capture,
                                      const api::Request& asker, api::Exchange& exchange) {
  for (std::string input; input.size() <= kCaptureLineBytesMax;) {
    const auto limit = capture.holds_containers() ? kIdleWhilePaused : kIdleWhileRunning;
    const size_t end = input.find('\n');
    if (end == input.npos) {
      const auto more = co_await async::within(limit, exchange.read_raw());
      if (!more || !*more) break;
      input += **more;
      continue;
    }
    const Result<CaptureNote> done =
        co_await answer(volumes, capture, input.substr(0, end), asker, exchange);
    input.erase(0, end + 1);
    // After a stalled write, the connection may be in the middle of a frame.
    if (!done && done.error().kind == ErrorKind::cancelled) break;
    CaptureNote note = done ? *done : CaptureNote{.error = done.error().message};
    if (!done && done.error().kind == ErrorKind::too_large)
      note.error += "; allow that with the label skep.backup=pause, or choose live, exec: or off";
    note.done = true;
    const std::optional<bool> sent = co_await async::within(limit, send_note(exchange, note));
    if (!sent.value_or(false)) break;
  }
  co_return Status();
}

}  // namespace

api::Answer post_capture(api::Context& context, const api::Request& request,
                         api::Exchange& exchange) {
  if (!co_await exchange.hijack(api::kMultiplexed)) co_return api::Response::sent();
  const std::unique_ptr<agent::VolumeCapture> capture = context.copies.capture();
  const Status served =
      co_await async::catching(serve_capture(context.volumes, *capture, request, exchange));
  co_await capture->end();
  SKEP_CO_TRY(served);
  co_return api::Response::sent();
}

api::Answer get_room(api::Context& context, const api::Request&, api::Exchange&) {
  struct statvfs disk {};
  const auto measure = [&, folder = context.options.data_dir]() -> Status {
    if (statvfs(folder.c_str(), &disk) != 0) return fail_errno("can't measure " + folder);
    return {};
  };
  SKEP_CO_TRY(co_await context.shared.kernel_reads.run(measure));
  const uint64_t free = disk.f_bavail * disk.f_frsize;
  const uint64_t reserve = archiver::spool_reserve(disk.f_blocks * disk.f_frsize);
  co_return api::Response::json(Json{{"Bytes", free - std::min(free, reserve)}}.dump());
}

}  // namespace skep::backup
