// Sets up the standard streams of a container's main process, and implements skep.runtime.attach/1.
//
// Output always goes to the logger process skep-log, which serves attached clients on a socket.
// Input is a FIFO that containerd's shim reads and keeps open. So both survive a restart of skepd.
//
// The shim usually starts skep-log itself, but in that mode it provides no stdin without a
// terminal. For a process with stdin and no terminal, all three streams are FIFOs, and the driver
// starts skep-log. It exits when the last writer closes, so a create that fails or crashes leaves
// no logger behind.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <google/protobuf/empty.pb.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/tasks/v1/tasks.pb.h"
#include "runtime-containerd/child.hpp"
#include "runtime-containerd/containers.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/urls.hpp"

namespace skep::containerd {

namespace fs = std::filesystem;
namespace tasks = ::containerd::services::tasks::v1;
using google::protobuf::Empty;
using sdk::Failure;
using sdk::json;

namespace {

std::string new_fifo(const fs::path& path) {
  if (mkfifo(path.c_str(), 0600) == 0) return path.string();
  throw Failure(SKEP_E_INTERNAL, "can't make " + path.string() + ": " + std::strerror(errno));
}

// Starts the logger process skep-log, which reads the container's stdout and stderr from the two
// `fifos`. Returns the FIFOs' write ends.
std::vector<Descriptor> start_logger(std::vector<std::string> arguments,
                                     const std::vector<std::string>& fifos) {
  std::vector<Descriptor> readers;
  std::vector<Descriptor> writers;
  for (const std::string& path : fifos) {
    writers.emplace_back(open(path.c_str(), O_RDWR | O_CLOEXEC));
    if (writers.back()) readers.emplace_back(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  }
  int ends[2];
  if (readers.size() != 2 || pipe2(ends, O_CLOEXEC) != 0) {
    throw Failure(SKEP_E_INTERNAL, std::string("can't start skep-log: ") + std::strerror(errno));
  }
  const Descriptor ready(ends[0]);
  Descriptor told(ends[1]);
  arguments.insert(arguments.end(), {"detach", "1"});
  const pid_t child = spawn_program(arguments, {readers[0].get(), readers[1].get(), told.get()});
  told.reset();
  while (waitpid(child, nullptr, 0) < 0 && errno == EINTR) {
  }
  char byte = 0;
  while (read(ready.get(), &byte, 1) < 0 && errno == EINTR) {
  }
  return writers;
}

}  // namespace

fs::path Containers::streams_folder(const std::string& id) const {
  return config_.data_dir / "streams" / id;
}

Containers::Streams Containers::open_streams(const json& request) const {
  const fs::path folder = streams_folder(id_of(request));
  Streams streams;
  streams.root_lock = lock_root(folder);
  for (const char* name : {"stdin", "stdout", "stderr", "output"}) fs::remove(folder / name);
  std::vector<std::string> arguments = log_arguments(request);
  if (arguments.empty()) return streams;
  arguments.insert(arguments.end(), {"streams", folder.string()});
  const bool tty = request.value("tty", false);
  if (request.value("stdin_open", false)) streams.in = new_fifo(folder / "stdin");
  if (!streams.in.empty() && !tty) {
    streams.out = new_fifo(folder / "stdout");
    streams.err = new_fifo(folder / "stderr");
    arguments.insert(arguments.begin(), config_.log_program.string());
    streams.writers = start_logger(arguments, {streams.out, streams.err});
    return streams;
  }
  streams.out = "binary://";
  for (const auto& part : config_.log_program.relative_path())
    streams.out += "/" + os::url_escape(part);
  for (size_t i = 0; i < arguments.size(); i += 2) {
    streams.out += (i == 0 ? "?" : "&") + arguments[i] + "=" + os::url_escape(arguments[i + 1]);
  }
  if (!tty) streams.err = streams.out;
  return streams;
}

json Containers::attach(const json& request) {
  const std::string id = id_of(request);
  record(id);
  if (live_pid(id) == 0) throw not_running(id);
  const fs::path folder = streams_folder(id);
  if (!fs::exists(folder / "output")) {
    throw Failure(SKEP_E_UNIMPLEMENTED,
                  "container " + id + " has no socket to attach to: it was created without a log");
  }
  json reply = {{"output", (folder / "output").string()}};
  if (fs::exists(folder / "stdin")) reply["stdin"] = (folder / "stdin").string();
  return reply;
}

json Containers::resize(const json& request) {
  auto message = for_task<tasks::ResizePtyRequest>(id_of(request));
  message.set_width(request.at("cols").get<uint32_t>());
  message.set_height(request.at("rows").get<uint32_t>());
  record(message.container_id());
  if (live_pid(message.container_id()) == 0) throw not_running(message.container_id());
  rpc_.call<Empty>("Tasks/ResizePty", message);
  return json::object();
}

json Containers::close_stdin(const json& request) {
  auto message = for_task<tasks::CloseIORequest>(id_of(request));
  message.set_stdin(true);
  record(message.container_id());
  rpc_.call_if_exists<Empty>("Tasks/CloseIO", message);  // the process may have exited
  return json::object();
}

}  // namespace skep::containerd
