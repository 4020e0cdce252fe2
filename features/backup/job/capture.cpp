// Speaks the capture's protocol, and pipes each archive through `skep-archive check`, which parses it
// in a sandbox.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/capture.hpp"

#include <sys/socket.h>
#include <sys/stat.h>

#include "cli/output/new_file.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "features/backup/json.hpp"
#include "lib/archive/protocol.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::backup {
namespace {

constexpr size_t kNoteBytesMax = 256 << 10;
constexpr size_t kWarningsMax = 4;  // for one request
constexpr size_t kNodeTextMax = 500;
// For all volumes of one node, so that a faulty node can't keep a backup from ending. The time that
// the upload takes doesn't count.
constexpr std::chrono::hours kNodeWaitMax{12};
constexpr int kCheckSocketBytes = 1 << 20;

std::string nodes_text(const std::string& text) {
  return model::printable(cli::ellipsis(text, kNodeTextMax));
}

// One run of the restore's reader, without its writer.
class ArchiveCheck {
 public:
  static Result<ArchiveCheck> start(const Work& work) {
    constexpr char kEmptyFolder[] = "empty";  // all that its sandbox has
    ::mkdir(kEmptyFolder, 0700);              // if that fails, the program says so
    SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
    setsockopt(ends.ours.get(), SOL_SOCKET, SO_SNDBUFFORCE, &kCheckSocketBytes,
               sizeof kCheckSocketBytes);  // a failure costs only speed
    SKEP_TRY_ASSIGN(os::Child child,
                    os::spawn({{work.job.programs_dir + "/skep-archive", "check", kEmptyFolder, ""},
                               ends.theirs.get()}));
    return ArchiveCheck{std::move(child), std::move(ends.ours)};
  }

  Status feed(std::string_view bytes) {
    if (cli::write_fully(socket.get(), bytes, "skep-archive")) return {};
    SKEP_TRY(finish());
    return fail(ErrorKind::internal, "skep-archive has stopped reading");
  }

  Status finish() {
    ::shutdown(socket.get(), SHUT_WR);
    archiver::Head head;
    if (::recv(socket.get(), &head, sizeof head, MSG_WAITALL) != sizeof head)
      return fail(ErrorKind::internal, "skep-archive has ended without checking the archive");
    if (head.kind == archiver::Kind::done) return {};
    std::string why(std::min<size_t>(head.size, 4 * kNodeTextMax), '\0');
    ::recv(socket.get(), why.data(), why.size(), MSG_WAITALL);
    return fail(ErrorKind::invalid, "what its node sent couldn't be restored: " + nodes_text(why));
  }

  os::Child child;
  Descriptor socket;
};

}  // namespace

Result<Capture> Capture::open(const Work& work, model::NodeId node, model::Nanoseconds& waited) {
  SKEP_TRY_ASSIGN(cli::Connection connection,
                  cli::hijack(work.daemon.on_node(node.str()), kBackupsPath + "/capture", ""));
  return Capture(work, std::move(connection), waited);
}

Result<CaptureNote> Capture::ask(const CaptureRequest& request, const std::string& title,
                                 const Restic::Write& write) {
  if (!connection_) return fail(ErrorKind::unavailable, "the connection to its node is closed");
  std::optional<CaptureNote> last;
  std::string line;
  size_t warnings = 0;
  Status going = connection_->send(encode_text(request) + "\n");
  const auto take_note = [&](const CaptureNote& note) {
    if (note.done) last = note;
    if (!note.warning.empty() && request.op != CaptureRequest::Op::add &&
        request.op != CaptureRequest::Op::stamp && ++warnings <= kWarningsMax)
      tell("WARNING: " + title + ": " + nodes_text(note.warning));
    if (!note.done && note.bytes > 0 && !write)
      tell_progress(title + ": reading, " + cli::format_decimal_bytes(note.bytes));
  };
  const cli::FramedStream::Sink take = [&](cli::OutputStream stream, std::string_view bytes) {
    const auto junk = [] { return fail(ErrorKind::invalid, "its node has sent junk"); };
    if (!going) return;
    if (stream == cli::OutputStream::standard_output) {
      going = write && !last ? write(bytes) : junk();
    } else if ((line += bytes).size() > kNoteBytesMax) {
      going = junk();
    } else if (line.ends_with('\n')) {
      const Result<CaptureNote> note = decode_text<CaptureNote>(std::exchange(line, ""));
      if (note) take_note(*note);
      if (!note) going = junk();
    }
  };
  while (going) {
    const Status fed = frames_.feed(connection_->received(), take);
    connection_->received().clear();
    if (going && !fed) going = fail(ErrorKind::invalid, nodes_text(fed.error().message));
    if (last || !going) break;
    const cli::Deadline begun = cli::Deadline::clock::now();
    going = connection_->has_ended()
                ? fail(ErrorKind::unavailable, "the connection to its node broke")
                : connection_->advance(begun + (kNodeWaitMax - *waited_));
    *waited_ += cli::Deadline::clock::now() - begun;
    if (*waited_ >= kNodeWaitMax)
      going = fail(ErrorKind::deadline, "its node's volumes took over 12 hours");
  }
  if (!going) {
    connection_.reset();
    return fail(going.error());
  }
  if (!last->error.empty()) return fail(ErrorKind::unavailable, nodes_text(last->error));
  return *last;
}

Result<CaptureNote> Capture::add(const CaptureRequest& request, const std::string& title) {
  return ask(request, title, nullptr);
}

CaptureNote Capture::stamp(CaptureRequest request, const std::string& title) {
  request.op = CaptureRequest::Op::stamp;
  return ask(request, title, nullptr).value_or(CaptureNote());
}

Result<bool> Capture::take() {
  SKEP_TRY_ASSIGN(const CaptureNote note,
                  ask({CaptureRequest::Op::take}, "The paused volumes", nullptr));
  holds_containers_ = !note.is_staged;
  return note.is_staged;
}

Status Capture::send(const std::string& name, const std::string& title,
                     const Restic::Write& write) {
  SKEP_TRY_ASSIGN(ArchiveCheck check, ArchiveCheck::start(*work_));
  // If restic fails, the rest is still read, so that the staging copy can be sent again. Containers
  // that wait must not wait for that.
  Status written;
  const Restic::Write pass = [&](std::string_view bytes) -> Status {
    SKEP_TRY(check.feed(bytes));
    if (written) written = write(bytes);
    return holds_containers_ ? written : Status();
  };
  const Result<CaptureNote> sent = ask({CaptureRequest::Op::send, name}, title, pass);
  SKEP_TRY(written);
  SKEP_TRY(sent);
  return check.finish();
}

}  // namespace skep::backup
