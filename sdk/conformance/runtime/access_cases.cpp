// The main process's streams, and a container's files.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "sdk/conformance/engine.hpp"
#include "sdk/conformance/runtime/runtime_kind.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::conformance {
namespace {

constexpr int kPacketPatienceMs = 10'000;

Descriptor connect_to_output(const std::string& path) {
  const Descriptor file(open(path.c_str(), O_PATH | O_CLOEXEC));
  Descriptor made(socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  fmt::format("/proc/self/fd/{}", file.get()).copy(address.sun_path, sizeof address.sun_path - 1);
  if (connect(made.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    made.reset();
  }
  return made;
}

// "STDOUT|STDERR", and a remark if the end doesn't come.
std::string packets_until_end(const Descriptor& output) {
  std::string streams[2];
  std::string packet(1 + (64 << 10), '\0');
  for (pollfd watched{output.get(), POLLIN, 0}; poll(&watched, 1, kPacketPatienceMs) > 0;) {
    const ssize_t got = read(output.get(), packet.data(), packet.size());
    if (got <= 0) return streams[0] + "|" + streams[1];
    streams[packet[0] == 2 ? 1 : 0].append(packet, 1, static_cast<size_t>(got - 1));
  }
  return streams[0] + "|" + streams[1] + " and no end";
}

Status attached_streams(Run& run) {
  const auto attach = [](std::string_view name) -> const host::Operation& {
    return *host::find_operation(SKEP_RUNTIME_ATTACH_1, name);
  };
  SKEP_TRY(runtime_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (!driver->has(attach("open"))) return run.skip("the driver has no attach");
  SKEP_TRY_ASSIGN(json request, container_request(run, 0, "echo first >&2; cat"));
  request["stdin_open"] = true;
  const std::string id = request.at("id").get<std::string>();
  const json name = {{"id", id}};
  SKEP_TRY(run.ok(driver->call(runtime("create"), request)));
  const Outcome points = driver->call(attach("open"), name);
  SKEP_TRY(run.ok(points));
  const Descriptor output = connect_to_output(points.reply.value("output", ""));
  Descriptor input(open(points.reply.value("stdin", "").c_str(), O_RDWR | O_CLOEXEC));
  SKEP_TRY(run.that(output && input, "a socket and a FIFO", described(points), points));
  SKEP_TRY(run.ok(driver->call(attach("resize"), {{"id", id}, {"rows", 24}, {"cols", 80}})));
  SKEP_TRY(run.ok(driver->call(runtime("start"), name)));
  SKEP_TRY(run.that(write(input.get(), "typed", 5) == 5, "a FIFO that takes input", "it doesn't"));
  input.reset();
  SKEP_TRY(run.ok(driver->call(attach("close_stdin"), name)));
  SKEP_TRY(run.ok(waited(*driver, id)));
  shutdown(output.get(), SHUT_WR);
  const std::string text = packets_until_end(output);
  SKEP_TRY(
      run.that(text == "typed|first\n", "its input, and what it wrote first", shortened(text)));
  SKEP_TRY(run.fails(driver->call(attach("open"), name), {SKEP_E_PRECONDITION}));
  return remove_container(run, *driver, id);
}

Status copied_files(Run& run) {
  const auto files = [](std::string_view name) -> const host::Operation& {
    return *host::find_operation(SKEP_RUNTIME_FILES_1, name);
  };
  SKEP_TRY(runtime_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (!driver->has(files("stat"))) return run.skip("the driver copies no files");
  SKEP_TRY_ASSIGN(
      const std::string id,
      run_container(run, *driver, 0, "echo four >/file; : >/marks/up; exec sleep 1000"));
  SKEP_TRY(await_mark(run, 0, "up"));
  const std::string link = marks(run, 0) + "/out";
  const std::string fifo = run.scratch() + "/archive";
  const bool made =
      symlink(run.scratch().c_str(), link.c_str()) == 0 && mkfifo(fifo.c_str(), 0600) == 0;
  SKEP_TRY(run.that(made, "a link and a FIFO in the kit's own folder", "they can't be made"));
  SKEP_TRY(run.fails(driver->call(files("stat"), {{"id", id}, {"path", "/marks/out/archive"}}),
                     {SKEP_E_NOTFOUND}));
  // The archive is small enough to wait in the FIFO.
  const Descriptor reader(open(fifo.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  Descriptor writer(open(fifo.c_str(), O_WRONLY | O_CLOEXEC));
  SKEP_TRY(run.ok(driver->call(files("read"), {{"id", id}, {"path", "/file"}, {"fifo", fifo}})));
  writer.reset();
  SKEP_TRY(run.ok(driver->call(runtime("stop"), {{"id", id}, {"grace_ms", 0}})));
  json stopped = {{"id", id}, {"path", "/bin"}, {"fifo", fifo}, {"mounts", json::array()}};
  SKEP_TRY(run.ok(driver->call(files("write"), stopped)));
  stopped["path"] = "/bin/file";
  stopped.erase("fifo");
  const Outcome seen = driver->call(files("stat"), stopped);
  SKEP_TRY(run.ok(seen));
  SKEP_TRY(run.that(seen.member("size") == 5, "a copy of 5 bytes", described(seen), seen));
  return remove_container(run, *driver, id);
}

}  // namespace

std::vector<Case> runtime_access_cases() {
  const Rule streams{"runtime.h attach.open", "a client gets all output from its connect on"};
  const Rule inside{"runtime.h files", "links are resolved in the container, running or not"};
  return {
      {"runtime.access.attach",
       "a client that attaches before the start has all streams",
       {streams},
       attached_streams},
      {"runtime.access.files",
       "a file is copied out and in, and no link leads outside",
       {inside},
       copied_files},
  };
}

}  // namespace skep::conformance
