// skep-plugin-host runs one driver in its own process, to isolate its failures.
//
// skepd or `skep plugin` starts it, with a socket as descriptor 3 and the driver's file as
// descriptor 4. Standard output and error are a pipe that the parent reads line by line. It dies
// with its parent, by PR_SET_PDEATHSIG (see spawner.hpp) or on socket EOF. All resource limits are
// applied before the library is loaded, because loading runs constructors.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <malloc.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "lib/host/process/link.hpp"
#include "lib/host/process/memory_watch.hpp"
#include "lib/host/process/output.hpp"
#include "lib/host/process/server.hpp"
#include "lib/host/wire.hpp"

namespace {

using namespace skep;
using namespace skep::host;

constexpr int kHostSocket = 3;
constexpr int kDriverFile = 4;
constexpr int kArenasMax = 2;  // each malloc arena keeps free memory of its own

tl::unexpected<Error> failed(const std::string& what) {
  return fail(ErrorKind::internal, "init_failed: the helper process could not " + what + " (" +
                                       std::strerror(errno) + "); change the plugin's limits");
}

// Sets only the soft limit, so that a driver can lift it for the programs that it runs.
Status limit(int resource, const char* name, int64_t value) {
  rlimit bounds{};
  if (getrlimit(static_cast<__rlimit_resource>(resource), &bounds) != 0) return failed(name);
  const auto wanted = static_cast<rlim_t>(value);
  bounds.rlim_cur = std::min(wanted, bounds.rlim_max);
  if (setrlimit(static_cast<__rlimit_resource>(resource), &bounds) != 0) {
    return failed(std::string("limit its ") + name);
  }
  return {};
}

Status enter_cgroup(const std::string& folder) {
  const int file = open((folder + "/cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC);
  const bool entered = file >= 0 && write(file, "0", 1) == 1;
  const int number = errno;
  if (file >= 0) close(file);
  errno = number;
  if (!entered) return failed("enter the cgroup " + folder);
  return {};
}

Status apply_limits(const Hello& hello) {
  if (!hello.cgroup.empty()) SKEP_TRY(enter_cgroup(hello.cgroup));
  if (!hello.core_dump) SKEP_TRY(limit(RLIMIT_CORE, "core dumps", 0));
  if (hello.open_files > 0) SKEP_TRY(limit(RLIMIT_NOFILE, "open files", hello.open_files));
#ifndef SKEP_SANITIZED  // sanitizers multiply the memory that a driver needs
  if (hello.memory_bytes > 0 && !watch_memory(hello.memory_bytes))
    return failed("watch its memory");
#endif
  return {};
}

Result<std::unique_ptr<Instance>> load(const Hello& hello, HostLink& link) {
  SKEP_TRY(apply_limits(hello));
  const auto by = hello.load_path ? CheckedFile::LoadBy::path : CheckedFile::LoadBy::descriptor;
  return Instance::load(CheckedFile::adopt(hello.path, kDriverFile, by), hello.identity, link,
                        hello.shape);
}

[[noreturn]] void refuse(Output& output, const Error& error) {
  FrameHead head;
  head.kind = FrameKind::refused;
  head.code = static_cast<int32_t>(error.kind);
  output.send(head, {}, error.message);
  output.flush();
  _exit(0);
}

void tell_ready(Output& output, const Instance& instance) {
  const skep_plugin* descriptor = &instance.descriptor();
  Ready ready;
  ready.flags = descriptor->flags;
  if (SKEP_HAS(descriptor, skep_plugin, config_schema)) {
    ready.config_schema = descriptor->config_schema;
  }
  if (SKEP_HAS(descriptor, skep_plugin, options_schema)) {
    ready.options_schema = descriptor->options_schema;
  }
  for (const Interface& interface : interfaces()) {
    for (const Operation& operation : interface.operations) {
      if (instance.has(operation)) ready.present.push_back(&operation);
    }
  }
  FrameHead head;
  head.kind = FrameKind::ready;
  output.send(head, {}, to_body(ready));
}

// Sets up signals and output at startup. Returns false unless the parent process has passed in
// descriptor 3 (the socket to the parent) and descriptor 4 (the driver's library file).
bool settle() {
  // A parent that has died can't kill the driver's children, so this process does.
  static_cast<void>(std::signal(SIGRTMAX, [](int) { end_with_children(); }));
  prctl(PR_SET_PDEATHSIG, SIGRTMAX);
  static_cast<void>(std::signal(SIGPIPE, SIG_IGN));
  mallopt(M_ARENA_MAX, kArenasMax);
  // Make stdout line-buffered. On a pipe it would buffer 4 KiB, which a crash would lose.
  static_cast<void>(std::setvbuf(stdout, nullptr, _IOLBF, 0));
  // Programs that the driver starts inherit neither descriptor.
  return fcntl(kHostSocket, F_SETFD, FD_CLOEXEC) == 0 &&
         fcntl(kDriverFile, F_SETFD, FD_CLOEXEC) == 0;
}

}  // namespace

int main() {
  if (!settle()) {
    std::fputs("skep-plugin-host is started by skepd and by `skep plugin`, not by hand\n", stderr);
    return 2;
  }
  FrameReader reader(Side::host);
  Frame frame;
  receive_frame(kHostSocket, reader, frame);
  Hello hello;
  if (frame.head.kind != FrameKind::hello || !from_body(frame.rest, hello)) {
    std::fputs("skep-plugin-host: its host is of another version; install both together\n", stderr);
    return 2;
  }
  prctl(PR_SET_NAME, ("skep:" + hello.name).c_str());
  // `output` and `link` are leaked on purpose: the driver's threads may still use them while the
  // process exits.
  Output& output = *new Output(kHostSocket);
  HostLink& link = *new HostLink(output, hello.log_level);
  Result<std::unique_ptr<Instance>> instance = load(hello, link);
  if (!instance) refuse(output, instance.error());
  tell_ready(output, **instance);
  Server& server = *new Server(kHostSocket, std::move(reader), std::move(*instance), output, link);
  server.run();
}
