// The programs read and write the FIFO themselves, so no data passes through the driver.
// SPDX-License-Identifier: Apache-2.0
#include "streams.hpp"

#include <poll.h>
#include <sched.h>
#include <sys/mount.h>

#include "sdk/os/files.hpp"
#include "sdk/os/namespaces.hpp"
#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::volume_btrfs {
namespace {

using sdk::Failure;

constexpr std::chrono::milliseconds kCheckPeriod{50};
constexpr int kFifoBytes = 1 << 20;
constexpr size_t kErrorBytesMax = 300;
constexpr char kBaseName[] = ".base";  // no snapshot's name begins with a dot

Descriptor open_fifo(const fs::path& path, int mode) {
  Descriptor fifo(open(path.c_str(), mode | O_NONBLOCK | O_CLOEXEC));  // the host may have left
  check(fifo.get() >= 0, "open", path);
  fcntl(fifo.get(), F_SETPIPE_SZ, kFifoBytes);  // a failure costs only speed
  return fifo;
}

// The programs expect that.
void make_blocking(const Descriptor& fifo) {
  check(fcntl(fifo.get(), F_SETFL, 0) == 0, "set up", "the FIFO");
}

Uuid read_uuid(const Descriptor& fifo, const Transfer& transfer) {
  Uuid uuid{};
  for (size_t got = 0; got < uuid.size(); transfer.may_go_on()) {
    pollfd input{fifo.get(), POLLIN, 0};
    poll(&input, 1,
         kCheckPeriod.count());  // it doesn't report a writer that had left before the open
    const ssize_t count = read(fifo.get(), uuid.data() + got, uuid.size() - got);
    if (count < 0 && errno == EAGAIN) continue;
    if (count <= 0) throw Failure(SKEP_E_INVALID, "the stream ends before its data");
    got += static_cast<size_t>(count);
  }
  return uuid;
}

// Runs `command`, in the mount namespace that `confine` makes. If it fails, throws `code`.
void run(
    os::Command command, const Transfer& transfer, skep_status code,
    const std::function<void()>& confine = [] {}) {
  const Descriptor errors = os::must(os::memory_file());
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
  while (!child->wait_for(kCheckPeriod)) transfer.may_go_on();
  if (child->wait() == 0) return;
  const std::string text = os::must(os::read_up_to(errors.get(), kErrorBytesMax, "its errors", 0));
  throw Failure(
      code, "btrfs " + command.arguments[2] + " has failed: " + text.substr(0, text.find('\n')));
}

}  // namespace

void send_stream(const Transfer& transfer, const fs::path& snapshot) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_WRONLY);
  make_blocking(fifo);
  const Uuid base = transfer.base.empty() ? Uuid() : uuid_of(transfer.base);
  os::must(os::write_all(fifo.get(), std::string(base.begin(), base.end()), "the stream"));
  os::Command command{{"btrfs", "--quiet", "send", snapshot}, os::kNullDevice, fifo.get()};
  if (!transfer.base.empty())
    command.arguments.insert(command.arguments.end() - 1, {"-p", transfer.base});
  run(command, transfer, SKEP_E_INTERNAL);
}

fs::path receive_stream(const Transfer& transfer, const fs::path& scratch,
                        const std::string& name) {
  const Descriptor fifo = open_fifo(transfer.fifo, O_RDONLY);
  const Uuid base = read_uuid(fifo, transfer);
  make_blocking(fifo);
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
  // Without -m, it would keep a descriptor of the pool's root, and clone files of other volumes.
  run({{"btrfs", "--quiet", "receive", "-e", "--chroot", "-m", scratch, scratch},
       fifo.get(),
       os::kNullDevice},
      transfer, SKEP_E_INVALID, confine);
  if (!fs::is_directory(fs::symlink_status(scratch / name)))
    throw Failure(SKEP_E_INVALID, "the stream has no snapshot " + name);
  return scratch / name;
}

}  // namespace skep::volume_btrfs
