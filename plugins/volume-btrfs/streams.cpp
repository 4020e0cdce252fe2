// `btrfs send` writes to a pipe. The calling thread runs zstd between the commands and the FIFO.
// SPDX-License-Identifier: Apache-2.0
#include "streams.hpp"

#include <poll.h>
#include <zstd.h>

#include "file_flags.hpp"
#include "receiver.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::volume_btrfs {
namespace {

using sdk::Failure;

constexpr std::chrono::milliseconds kCheckPeriod{50};
constexpr int kFifoBytes = 1 << 20;
constexpr size_t kPieceBytes = 256 << 10;
constexpr int kLevel = 1;          // the fastest usual one, because a switch waits for it
constexpr int kWindowLogMax = 23;  // a hostile stream gets 8 MiB of memory
constexpr size_t kErrorBytesMax = 300;

Descriptor open_fifo(const fs::path& path, int mode) {
  Descriptor fifo(open(path.c_str(), mode | O_NONBLOCK | O_CLOEXEC));  // the host may have left
  check(fifo.get() >= 0, "open", path);
  fcntl(fifo.get(), F_SETPIPE_SZ, kFifoBytes);  // a failure costs only speed
  return fifo;
}

// Waits a moment for `events`. The caller tries anyway: poll() doesn't report a FIFO's writer that had
// left before the open.
void await(const Descriptor& file, short events, const Transfer& transfer) {
  transfer.may_go_on();
  pollfd one{file.get(), events, 0};
  poll(&one, 1, kCheckPeriod.count());
}

// Returns the number of bytes that it has read, which is 0 only at the end.
size_t read_some(const Descriptor& from, void* into, size_t size, const Transfer& transfer) {
  while (true) {
    await(from, POLLIN, transfer);
    const ssize_t count = read(from.get(), into, size);
    if (count >= 0) return static_cast<size_t>(count);
    check(errno == EAGAIN, "read", "the stream");
  }
}

void write_fully(const Descriptor& to, std::string_view bytes, const Transfer& transfer) {
  while (!bytes.empty()) {
    await(to, POLLOUT, transfer);
    const ssize_t count = write(to.get(), bytes.data(), bytes.size());
    check(count >= 0 || errno == EAGAIN, "write", "the stream");
    if (count > 0) bytes.remove_prefix(static_cast<size_t>(count));
  }
}

// Runs `btrfs send`, and passes its commands to `take`.
void run_send(const Transfer& transfer, const fs::path& snapshot,
              const std::function<void(const Command&)>& take) {
  os::Pipe pipe = os::must(os::make_pipe());
  check(fcntl(pipe.reader.get(), F_SETFL, O_NONBLOCK) == 0, "set up", "a pipe");
  fcntl(pipe.reader.get(), F_SETPIPE_SZ, kFifoBytes);
  const Descriptor errors = os::must(os::memory_file());
  os::Command command{
      {"btrfs", "--quiet", "send", snapshot}, os::kNullDevice, pipe.writer.get(), errors.get()};
  if (!transfer.base.empty())
    command.arguments.insert(command.arguments.end() - 1, {"-p", transfer.base});
  command.own_session = true;  // so that SIGPIPE ends it
  os::Result<os::Child> child = os::spawn(command);
  if (!child) throw Failure(SKEP_E_UNAVAILABLE, child.error().message() + "; install btrfs-progs");
  pipe.writer.reset();
  CommandSplitter splitter;
  std::string piece(kPieceBytes, '\0');
  while (const size_t size = read_some(pipe.reader, piece.data(), piece.size(), transfer))
    splitter.feed({piece.data(), size}, take);
  while (!child->wait_for(kCheckPeriod)) transfer.may_go_on();
  if (child->wait() == 0) return;
  const std::string text = os::must(os::read_up_to(errors.get(), kErrorBytesMax, "its errors", 0));
  throw Failure(SKEP_E_INTERNAL,
                "btrfs send has failed: " +
                    (text.empty() ? "it was killed" : text.substr(0, text.find('\n'))));
}

}  // namespace

void send_stream(const Transfer& transfer, const fs::path& snapshot) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_WRONLY);
  const Uuid base = transfer.base.empty() ? Uuid() : uuid_of(transfer.base);
  write_fully(fifo, std::string(base.begin(), base.end()), transfer);
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> zstd(ZSTD_createCCtx(),
                                                                  &ZSTD_freeCCtx);
  ZSTD_CCtx_setParameter(zstd.get(), ZSTD_c_compressionLevel, kLevel);
  std::string output(kPieceBytes, '\0');
  const auto compress = [&](std::string_view bytes, ZSTD_EndDirective step) {
    ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
    for (bool has_more = true; has_more;) {
      ZSTD_outBuffer out{output.data(), output.size(), 0};
      const size_t left = ZSTD_compressStream2(zstd.get(), &out, &in, step);
      if (ZSTD_isError(left)) throw Failure(SKEP_E_INTERNAL, ZSTD_getErrorName(left));
      write_fully(fifo, {output.data(), out.pos}, transfer);
      has_more = step == ZSTD_e_end ? left > 0 : in.pos < in.size;
    }
  };
  const FlagSender flags(snapshot, transfer.base, [&](std::string_view bytes) {
    transfer.may_go_on();
    compress(bytes, ZSTD_e_continue);
  });
  compress(kStreamHeader, ZSTD_e_continue);
  run_send(transfer, snapshot, [&](const Command& command) {
    compress(command.bytes, ZSTD_e_continue);
    flags.follow(command);
  });
  compress({}, ZSTD_e_end);
}

void receive_stream(const Transfer& transfer, const fs::path& target, const std::string& name) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_RDONLY);
  Uuid base{};
  for (size_t got = 0, count = 0; got < base.size(); got += count) {
    count = read_some(fifo, base.data() + got, base.size() - got, transfer);
    if (count == 0) throw Failure(SKEP_E_INVALID, "the stream ends before its data");
  }
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> zstd(ZSTD_createDCtx(),
                                                                  &ZSTD_freeDCtx);
  ZSTD_DCtx_setParameter(zstd.get(), ZSTD_d_windowLogMax, kWindowLogMax);
  Receiver receiver(transfer, target, name);
  CommandSplitter splitter;
  std::string input(kPieceBytes, '\0'), output(kPieceBytes, '\0');
  ZSTD_inBuffer in{input.data(), 0, 0};
  // zstd takes a frame's last byte only when it has given out all of the frame.
  for (size_t left = 1; left > 0;) {
    if (in.pos == in.size) {
      in = {input.data(), read_some(fifo, input.data(), input.size(), transfer), 0};
    } else {
      transfer.may_go_on();
    }
    ZSTD_outBuffer out{output.data(), output.size(), 0};
    left = ZSTD_decompressStream(zstd.get(), &out, &in);
    if (ZSTD_isError(left)) refuse_stream(ZSTD_getErrorName(left));
    if (in.size == 0 && out.pos == 0) throw Failure(SKEP_E_INVALID, "the stream was cut");
    splitter.feed({output.data(), out.pos}, [&](const Command& one) { receiver.apply(one); });
  }
  if (!receiver.has_ended()) refuse_stream("its last command is missing");
}

}  // namespace skep::volume_btrfs
