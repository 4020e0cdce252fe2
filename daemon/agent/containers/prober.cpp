// The FIFO is open for writing too, so it never ends and serves all probes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/prober.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <cstring>
#include <variant>

#include "core/model/duration.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

// For a killed probe. containerd waits 2 s for the output of its children.
constexpr std::chrono::seconds kKillWaitMax{3};
// A runtime that takes longer for a simple question is slow itself.
constexpr std::chrono::seconds kPromptAnswerMax{1};

}  // namespace

std::string probe_fifo_path(const AgentOptions& options, const std::string& container) {
  return container_files_folder(options, container) + "/health";
}

Prober::Prober(const asio::any_io_executor& loop, drivers::RuntimeDriver& runtime,
               const AgentOptions& options, const std::string& container,
               std::vector<std::string> argv)
    : runtime_(runtime),
      options_(options),
      request_{.id = container,
               .exec_id = sha256_hex("health check of " + container),
               .argv = std::move(argv)},
      fifo_(loop) {
  const std::string path = probe_fifo_path(options, container);
  const bool exists = mkfifo(path.c_str(), 0600) == 0 || errno == EEXIST;
  const int fd = exists ? open(path.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC) : -1;
  if (fd < 0) {
    base::log_warning("agent", "can't open " + path + ": " + std::strerror(errno));
    return;
  }
  fifo_.assign(fd);
  request_.stdout_fifo = request_.stderr_fifo = path;
}

asio::awaitable<Result<std::optional<std::string>>> Prober::start(int64_t pids_max) {
  using Reason = std::optional<std::string>;
  if (pids_max > 0) {
    // The kernel lets the runtime add a process beyond the limit, so the command could pass.
    // Without a number, the start shows what is wrong.
    const Result<int64_t> count = co_await runtime_.process_count(request_.id);
    if (count.value_or(0) >= pids_max)
      co_return Reason("the container is at its limit of " + std::to_string(pids_max) +
                       " processes");
  }
  const Status made = co_await runtime_.exec_create(request_);
  if (!made && made.error().kind == ErrorKind::not_found) co_return fail(made.error());
  Result<int64_t> pid = made.map([] { return int64_t{0}; });
  if (made) pid = co_await runtime_.exec_start(request_.id, request_.exec_id);
  // A start that hangs holds up the next create too.
  start_hangs_ = !pid && pid.error().kind == ErrorKind::deadline && (made || start_hangs_);
  if (pid) co_return Reason();
  if (start_hangs_) {
    // If the runtime answers other calls, the container is starved of memory or of processor time.
    const base::MonoTime asked_at = base::mono_time();
    SKEP_CO_TRY(co_await runtime_.process_count(request_.id));
    if (base::mono_time() - asked_at > kPromptAnswerMax) co_return fail(pid.error());
    co_return Reason("the container didn't start a process in time");
  }
  const ErrorKind kind = pid.error().kind;
  if (is_temporary(kind) || kind == ErrorKind::precondition || kind == ErrorKind::exhausted)
    co_return fail(pid.error());
  co_return Reason(pid.error().message);
}

asio::awaitable<Result<health::Probe>> Prober::probe(model::Nanoseconds timeout, int64_t pids_max) {
  if (std::exchange(outcome_unknown_, true)) co_await kill_probe();
  read_output();  // what the children of an earlier probe wrote
  output_.clear();
  health::Probe probe{.began_at = options_.clock(), .exit_code = health::kNoExitCode};
  SKEP_CO_TRY_ASSIGN(const std::optional<std::string> not_started, co_await start(pids_max));
  if (!not_started) {
    SKEP_CO_TRY_ASSIGN(const std::optional<int64_t> exit_code, co_await await_exit(timeout));
    if (!exit_code) {
      co_await kill_probe();
      probe.output = std::string(health::kFailureBegins) + "took longer than " +
                     model::format_duration(timeout) + (output_.empty() ? "" : ": ");
    }
    probe.exit_code = exit_code.value_or(health::kNoExitCode);
    probe.output += output_;
  } else {
    probe.output = std::string(health::kFailureBegins) + "can't start: " + *not_started;
  }
  probe.ended_at = options_.clock();
  outcome_unknown_ = probe.exit_code == health::kNoExitCode;
  co_return probe;
}

asio::awaitable<void> Prober::kill_probe() {
  // Both calls fail if there is no probe, which is the usual case.
  const Status killed = co_await runtime_.exec_kill(request_.id, request_.exec_id);
  const Result<std::optional<int64_t>> ended = co_await await_exit(kKillWaitMax);
  if (killed && ended && !*ended) {
    base::log_warning("agent", "container " + request_.id + ": its health check can't be killed");
  }
}

asio::awaitable<Result<std::optional<int64_t>>> Prober::await_exit(model::Nanoseconds limit) {
  using namespace asio::experimental::awaitable_operators;
  std::variant<Result<int64_t>, std::monostate> first =
      co_await (runtime_.exec_wait(request_.id, request_.exec_id) || read_for(limit));
  read_output();
  if (first.index() == 1) co_return std::optional<int64_t>();
  SKEP_CO_TRY_ASSIGN(const int64_t exit_code, std::get<0>(std::move(first)));
  co_return std::optional(exit_code);
}

asio::awaitable<void> Prober::read_for(model::Nanoseconds time) {
  using namespace asio::experimental::awaitable_operators;
  async::Signal never(fifo_.get_executor());
  co_await (never.changed_within(time) || keep_reading());
}

asio::awaitable<void> Prober::keep_reading() {
  // `||` goes on waiting for its other side if this one throws, as it does without a FIFO.
  while (true) {
    // Wait before each read, so that a probe with endless output can't starve the loop.
    co_await fifo_.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
    read_output();
  }
}

void Prober::read_output() {
  std::array<char, size_t{64} << 10> bytes;  // all that a FIFO holds
  const ssize_t count =
      fifo_.is_open() ? read(fifo_.native_handle(), bytes.data(), bytes.size()) : 0;
  if (count <= 0) return;
  output_.append(bytes.data(),
                 std::min(static_cast<size_t>(count), health::kOutputBytesMax - output_.size()));
}

}  // namespace skep::agent
