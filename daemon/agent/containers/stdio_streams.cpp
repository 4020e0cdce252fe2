// Connects clients to the standard streams of containers' main processes. Each client has a Link: a
// socket for output and a FIFO for input. skep/runtime.h describes their protocol.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/stdio_streams.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/log.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::agent {
namespace {

constexpr size_t kAttachedMax = 32;  // per container; a stalled one costs a socket's buffer
constexpr size_t kPacketBytes = 1 + (size_t{64} << 10);
// Closing the input is retried during an outage of the runtime. Otherwise a process that reads its
// input to the end would wait forever.
constexpr int kEndOfInputTriesMax = 120;
constexpr std::chrono::milliseconds kEndOfInputPause{500};

// Connects to the runtime's output socket through /proc/self/fd, because the socket's path may be
// too long for a socket address.
Result<Descriptor> dial_output(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_PATH | O_CLOEXEC));
  os::Result<Descriptor> made = os::connect_unix("/proc/self/fd/" + std::to_string(file.get()),
                                                 SOCK_SEQPACKET | SOCK_NONBLOCK);
  if (made) return std::move(*made);
  const bool ended = made.error().number == ECONNREFUSED || made.error().number == ENOENT;
  return fail(ended ? ErrorKind::precondition : ErrorKind::internal,
              "can't connect to " + path + ": " + made.error().reason());
}

}  // namespace

struct StdioStreams::Link {
  Link(const asio::any_io_executor& loop, std::string container, WithInput wanted)
      : id(std::move(container)), with_input(wanted), output(loop), input(loop) {}
  void give_up(const Error& error) {
    exited = true;
    if (!says_no_process(error)) error_text = error.message + "\r\n";
  }

  const std::string id;
  const WithInput with_input;
  asio::posix::stream_descriptor output;  // open once it is connected
  asio::posix::stream_descriptor input;
  bool input_ends = false;
  bool exited = false;  // the process has exited, or will never start
  std::string error_text;
};

class StdioStreams::Streams final : public ExecStreams {
 public:
  Streams(StdioStreams& owner, std::shared_ptr<Link> link)
      : owner_(owner), link_(std::move(link)) {}

  asio::awaitable<std::optional<Chunk>> read() override {
    co_await owner_.await_process(*link_);
    std::optional<Chunk> chunk;
    if (link_->output.is_open()) {
      const auto [error, count] = co_await link_->output.async_read_some(
          asio::buffer(packet_), asio::as_tuple(asio::use_awaitable));
      if (!error) chunk = Chunk{packet_[0] == 2, packet_.substr(1, count - 1)};
    } else if (!link_->error_text.empty()) {
      chunk = Chunk{true, std::exchange(link_->error_text, std::string())};
    }
    co_return chunk;
  }

  asio::awaitable<Status> write(std::string bytes) override {
    co_await owner_.await_process(*link_);
    if (!link_->input.is_open()) co_return Status();
    const auto [error, count] = co_await asio::async_write(link_->input, asio::buffer(bytes),
                                                           asio::as_tuple(asio::use_awaitable));
    if (error) co_return fail(ErrorKind::internal, "writing to the process: " + error.message());
    co_return Status();
  }

  asio::awaitable<void> close_input() override {
    link_->input_ends = true;
    co_await owner_.end_input(*link_);
  }

 private:
  StdioStreams& owner_;
  const std::shared_ptr<Link> link_;
  std::string packet_ = std::string(kPacketBytes, '\0');
};

std::vector<std::shared_ptr<StdioStreams::Link>> StdioStreams::links_of(const std::string& id) {
  std::erase_if(links_, [](const std::weak_ptr<Link>& link) { return link.expired(); });
  std::vector<std::shared_ptr<Link>> found;
  for (const std::weak_ptr<Link>& link : links_) {
    if (link.lock()->id == id) found.push_back(link.lock());
  }
  return found;
}

asio::awaitable<Result<std::unique_ptr<ExecStreams>>> StdioStreams::attach(std::string id,
                                                                           WithInput input) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  if (links_of(id).size() >= kAttachedMax) {
    co_return fail(ErrorKind::exhausted,
                   std::to_string(kAttachedMax) +
                       " clients are attached, which is the limit; detach one first");
  }
  const auto link = std::make_shared<Link>(loop, id, input);
  links_.push_back(link);
  const Status connected = co_await connect(*link);
  if (!connected && !says_no_process(connected.error())) {
    // If the container hasn't started and the error is temporary, let the client wait. A failed
    // attach would make `docker run --rm` leave its container behind.
    const std::shared_ptr<const Container> row = table_.get(id);
    if (!row || row->has_process() || !is_temporary(connected.error().kind))
      co_return fail(connected.error());
  }
  co_return std::unique_ptr<ExecStreams>(std::make_unique<Streams>(*this, link));
}

asio::awaitable<Status> StdioStreams::connect(Link& link) {
  const Result<drivers::AttachPoints> points = co_await runtime_.attach_open(link.id);
  if (link.output.is_open()) co_return Status();  // another call was faster
  if (!points) co_return fail(points.error());
  SKEP_CO_TRY_ASSIGN(Descriptor output, dial_output(points->output));
  if (link.with_input == WithInput::yes && !points->stdin_fifo.empty()) {
    SKEP_CO_TRY(mark_input_taken(link.id));
    // Opened for reading too, so that open() and write() work even if the runtime hasn't opened its
    // end.
    const int input = ::open(points->stdin_fifo.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (input < 0) co_return fail_errno(points->stdin_fifo);
    link.input.assign(input);
  }
  link.output.assign(output.release());
  if (link.exited) ::shutdown(link.output.native_handle(), SHUT_WR);
  if (link.input_ends) co_await end_input(link);
  co_return Status();
}

asio::awaitable<void> StdioStreams::await_process(Link& link) {
  while (!link.output.is_open() && !link.exited) {
    const std::shared_ptr<const Container> row = table_.get(link.id);
    if (!row) co_return;
    if (!row->has_process()) {
      co_await table_.changed(link.id);
      continue;
    }
    const Status connected = co_await connect(link);
    if (!connected) link.give_up(connected.error());
  }
}

std::string StdioStreams::input_mark(const std::string& id) const {
  return container_files_folder(options_, id) + "/input-taken";
}

Status StdioStreams::mark_input_taken(const std::string& id) const {
  const std::shared_ptr<const Container> row = table_.get(id);
  if (!row || !row->has_input_once()) return {};
  const std::string path = input_mark(id);
  const Descriptor mark(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!mark) return fail_errno(path);
  return {};
}

asio::awaitable<void> StdioStreams::end_abandoned_input(std::string id) {
  if (::access(input_mark(id).c_str(), F_OK) != 0) co_return;
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  const auto link = std::make_shared<Link>(loop, std::move(id), WithInput::yes);
  links_.push_back(link);  // so that it learns of the exit
  co_await send_end_of_input(*link);
}

asio::awaitable<void> StdioStreams::end_input(Link& link) {
  if (!link.input.is_open()) co_return;
  link.input.close();
  co_await send_end_of_input(link);
}

asio::awaitable<void> StdioStreams::send_end_of_input(const Link& link) {
  async::Signal never(co_await asio::this_coro::executor);
  // Stop retrying once the process exits, or we could close the stdin of a restarted container.
  for (int tries = 1; !link.exited; ++tries) {
    const Status closed = co_await runtime_.attach_close_stdin(link.id);
    // `cancelled` needs no retry: it means that the container's output ended during the call.
    if (closed || closed.error().kind == ErrorKind::cancelled || says_no_process(closed.error()))
      co_return;
    if (!is_temporary(closed.error().kind) || tries == kEndOfInputTriesMax) {
      base::log_warning("agent",
                        "the input of " + link.id + " stays open: " + closed.error().message);
      co_return;
    }
    co_await never.changed_within(kEndOfInputPause);
  }
}

asio::awaitable<Status> StdioStreams::resize(std::string id, uint16_t rows, uint16_t columns) {
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(id));
  if (!row->spec.tty) co_return Status();
  if (row->has_process()) {
    const Status done = co_await runtime_.attach_resize(id, rows, columns);
    if (done || !says_no_process(done.error())) co_return done;
  }
  std::erase_if(sizes_, [this](const auto& size) { return !table_.get(size.first); });
  sizes_[id] = std::pair(rows, columns);
  co_return Status();
}

asio::awaitable<void> StdioStreams::before_start(std::string id) {
  const std::vector<std::shared_ptr<Link>> links = links_of(id);
  const auto has_input = [](const auto& link) { return link->input.is_open() && !link->exited; };
  // A marker file tells a restarted skepd that a client was attached to the container's stdin. If
  // no client is attached to stdin now, remove any marker left from the container's previous run.
  if (std::ranges::none_of(links, has_input)) ::unlink(input_mark(id).c_str());
  for (const std::shared_ptr<Link>& link : links) {
    if (link->output.is_open() || link->exited) continue;
    const Status connected = co_await connect(*link);
    if (!connected) link->give_up(connected.error());
  }
  const auto size = sizes_.extract(id);
  if (size.empty()) co_return;
  // A failed resize is only logged, because it affects only the terminal's layout.
  const Status sized =
      co_await runtime_.attach_resize(id, size.mapped().first, size.mapped().second);
  if (!sized) base::log_debug("agent", "container " + id + ": " + sized.error().message);
}

void StdioStreams::note_exit(const std::string& id) {
  for (const std::shared_ptr<Link>& link : links_of(id)) {
    link->exited = true;
    if (link->output.is_open()) ::shutdown(link->output.native_handle(), SHUT_WR);
  }
}

}  // namespace skep::agent
