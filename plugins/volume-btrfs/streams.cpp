// A program talks to a pipe, and the calling thread runs zstd between that pipe and the FIFO.
// SPDX-License-Identifier: Apache-2.0
#include "streams.hpp"

#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <zstd.h>

#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"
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
constexpr char kBaseName[] = ".base";  // no snapshot's name begins with a dot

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

// Returns false if the reader has left.
bool write_fully(const Descriptor& to, std::string_view bytes, const Transfer& transfer) {
  while (!bytes.empty()) {
    await(to, POLLOUT, transfer);
    const ssize_t count = write(to.get(), bytes.data(), bytes.size());
    if (count < 0 && errno == EPIPE) return false;
    check(count >= 0 || errno == EAGAIN, "write", "the stream");
    if (count > 0) bytes.remove_prefix(static_cast<size_t>(count));
  }
  return true;
}

// Passes `from` through `code` to `to`. That is one step of zstd, which gets an empty input at the end, and
// returns 0 when its frame is complete. Returns false if the input has ended sooner, or the reader has left.
bool pump(const Descriptor& from, const Descriptor& to, const Transfer& transfer,
          const std::function<size_t(ZSTD_outBuffer&, ZSTD_inBuffer&)>& code) {
  std::string input(kPieceBytes, '\0'), output(kPieceBytes, '\0');
  while (true) {
    ZSTD_inBuffer in{input.data(), read_some(from, input.data(), input.size(), transfer), 0};
    for (bool has_more = true; has_more;) {
      ZSTD_outBuffer out{output.data(), output.size(), 0};
      const size_t left = code(out, in);
      if (ZSTD_isError(left))
        throw Failure(SKEP_E_INVALID,
                      std::string("the stream is damaged: ") + ZSTD_getErrorName(left));
      if (!write_fully(to, {output.data(), out.pos}, transfer)) return false;
      if (left == 0) return true;
      has_more = in.pos < in.size || out.pos == out.size;
    }
    if (in.size == 0) return false;
  }
}

// Runs `command` in the mount namespace that `confine` makes, with a pipe as its `side`. `talk` gets the
// other end, and returns whether the whole stream has passed. If either fails, throws `code`.
void run(
    os::Command command, int os::Command::*side, const Transfer& transfer, skep_status code,
    const std::function<bool(const Descriptor&)>& talk,
    const std::function<void()>& confine = [] {}) {
  std::array<int, 2> ends{};
  check(pipe2(ends.data(), O_CLOEXEC) == 0, "create", "a pipe");
  Descriptor ours(ends[0]), theirs(ends[1]);
  if (side == &os::Command::input) std::swap(ours, theirs);
  check(fcntl(ours.get(), F_SETFL, O_NONBLOCK) == 0, "set up", "a pipe");
  fcntl(ours.get(), F_SETPIPE_SZ, kFifoBytes);
  const Descriptor errors = os::must(os::memory_file());
  command.input = command.output = os::kNullDevice;
  command.*side = theirs.get();
  command.errors = errors.get();
  command.own_session = true;  // so that SIGPIPE ends it
  std::optional<os::Child> child;
  os::on_new_thread([&] {
    confine();
    os::Result<os::Child> started = os::spawn(command);
    if (!started)
      throw Failure(SKEP_E_UNAVAILABLE, started.error().message() + "; install btrfs-progs");
    child.emplace(std::move(*started));
  });
  theirs.reset();
  const bool is_whole = talk(ours);
  ours.reset();
  while (!child->wait_for(kCheckPeriod)) transfer.may_go_on();
  if (child->wait() == 0 && is_whole) return;
  const std::string text = os::must(os::read_up_to(errors.get(), kErrorBytesMax, "its errors", 0));
  throw Failure(code, "btrfs " + command.arguments[2] + " has failed: " +
                          (text.empty() ? "the stream was cut" : text.substr(0, text.find('\n'))));
}

}  // namespace

void send_stream(const Transfer& transfer, const fs::path& snapshot) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_WRONLY);
  const Uuid base = transfer.base.empty() ? Uuid() : uuid_of(transfer.base);
  check(write_fully(fifo, std::string(base.begin(), base.end()), transfer), "write", "the stream");
  os::Command command{{"btrfs", "--quiet", "send", snapshot}};
  if (!transfer.base.empty())
    command.arguments.insert(command.arguments.end() - 1, {"-p", transfer.base});
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> zstd(ZSTD_createCCtx(),
                                                                  &ZSTD_freeCCtx);
  ZSTD_CCtx_setParameter(zstd.get(), ZSTD_c_compressionLevel, kLevel);
  const auto compress = [&](ZSTD_outBuffer& out, ZSTD_inBuffer& in) {
    const bool is_end = in.size == 0;
    const size_t left =
        ZSTD_compressStream2(zstd.get(), &out, &in, is_end ? ZSTD_e_end : ZSTD_e_continue);
    return is_end ? left : std::max<size_t>(left, 1);
  };
  run(command, &os::Command::output, transfer, SKEP_E_INTERNAL,
      [&](const Descriptor& pipe) { return pump(pipe, fifo, transfer, compress); });
}

fs::path receive_stream(const Transfer& transfer, const fs::path& scratch,
                        const std::string& name) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_RDONLY);
  Uuid base{};
  for (size_t got = 0, count = 0; got < base.size(); got += count) {
    count = read_some(fifo, base.data() + got, base.size() - got, transfer);
    if (count == 0) throw Failure(SKEP_E_INVALID, "the stream ends before its data");
  }
  if (!transfer.base.empty()) {
    snapshot_subvolume(transfer.base, scratch / kBaseName, Access::writable);
    pose_as_copy_of(scratch / kBaseName, base);
  }
  const auto confine = [&] {
    const char* const path = scratch.c_str();
    check(unshare(CLONE_NEWNS) == 0 &&
              mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0 &&
              mount(path, path, nullptr, MS_BIND, nullptr) == 0 &&
              mount(nullptr, path, nullptr, MS_REMOUNT | MS_BIND | MS_NODEV | MS_NOSUID | MS_NOEXEC,
                    nullptr) == 0,
          "confine", scratch);
  };
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> zstd(ZSTD_createDCtx(),
                                                                  &ZSTD_freeDCtx);
  ZSTD_DCtx_setParameter(zstd.get(), ZSTD_d_windowLogMax, kWindowLogMax);
  const auto decompress = [&](ZSTD_outBuffer& out, ZSTD_inBuffer& in) {
    return ZSTD_decompressStream(zstd.get(), &out, &in);
  };
  // Without -m, it would keep a descriptor of the pool's root, and clone files of other volumes.
  run(
      {{"btrfs", "--quiet", "receive", "-e", "--chroot", "-m", scratch, scratch}},
      &os::Command::input, transfer, SKEP_E_INVALID,
      [&](const Descriptor& pipe) { return pump(fifo, pipe, transfer, decompress); }, confine);
  if (!fs::is_directory(fs::symlink_status(scratch / name)))
    throw Failure(SKEP_E_INVALID, "the stream has no snapshot " + name);
  return scratch / name;
}

}  // namespace skep::volume_btrfs
