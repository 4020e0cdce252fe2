// Watches the socket to a driver's process, and handles each way in which the process can end.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/driver_process.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/base/clock.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

// How long a cancelled call may overrun its deadline before the driver's process is killed.
constexpr std::chrono::milliseconds kOverdueTimer{500};

// How long to wait for a killed process to exit before abandoning it.
constexpr std::chrono::milliseconds kKillTimeout{2'000};

bool is_unbounded(const host::Operation& operation) {
  return operation.effect == host::Effect::waits || operation.effect == host::Effect::streams;
}

}  // namespace

DriverProcess::DriverProcess(asio::any_io_executor loop, std::shared_ptr<CallTable> table,
                             OnLost on_lost)
    : loop_(loop),
      table_(std::move(table)),
      on_lost_(std::move(on_lost)),
      dying_(loop),
      changed_(loop) {}

DriverProcess::~DriverProcess() {
  detach();
}

Result<std::shared_ptr<DriverProcess>> DriverProcess::begin(
    asio::any_io_executor loop, const host::CheckedFile& file, const host::PluginIdentity& identity,
    const host::HelperOptions& options, std::shared_ptr<CallTable> table, OnLost on_lost) {
  const std::shared_ptr<DriverProcess> process(
      new DriverProcess(std::move(loop), std::move(table), std::move(on_lost)));
  SKEP_TRY_ASSIGN(std::unique_ptr<host::Helper> helper,
                  host::Helper::spawn(file, identity, options, *process));
  process->attach(std::move(helper));
  return process;
}

void DriverProcess::attach(std::unique_ptr<host::Helper> helper) {
  helper_ = std::move(helper);
  socket_.emplace(loop_, helper_->descriptor());
  watch();
}

// Stops watching the socket. `helper_` owns the descriptor, so it is released instead of closed.
void DriverProcess::detach() {
  if (!socket_) return;
  static_cast<void>(socket_->release());
  socket_.reset();
}

void DriverProcess::watch() {
  socket_->async_wait(asio::posix::stream_descriptor::wait_read,
                      [self = shared_from_this()](const boost::system::error_code& stopped) {
                        if (stopped || self->lost_) return;
                        self->helper_->step();
                        if (!self->lost_) self->watch();
                      });
}

asio::awaitable<void> DriverProcess::change(base::MonoTime until) {
  return changed_.changed_within(until - base::mono_time());
}

asio::awaitable<Status> DriverProcess::wait_until_ready(std::chrono::milliseconds timeout) {
  const std::shared_ptr<DriverProcess> self = shared_from_this();  // for the coroutine's life
  const auto until = base::mono_time() + timeout;
  while (!ready_ && !refused_ && !lost_ && base::mono_time() < until) co_await change(until);
  if (refused_) co_return fail(*refused_);
  if (ready_) co_return Status();
  if (!lost_) {
    kill(
        fmt::format("init_timed_out: {} did not come up within {} s; look for its lines in the log",
                    table_->log.name(), timeout.count() / 1000));
    co_return fail(ErrorKind::plugin_lost, kill_reason_);
  }
  co_return fail(ErrorKind::plugin_lost, how_);
}

void DriverProcess::start(std::shared_ptr<PendingCall> call) {
  if (lost_) {
    table_->finish(call->number, fail(ErrorKind::plugin_lost,
                                      "driver " + table_->log.name() + " was lost: " + how_));
    return;
  }
  const uint64_t number = call->number;
  in_flight_.emplace(number, InFlight{call, nullptr});
  helper_->call(*call->operation, number, call->key, call->deadline_ms, call->request);
}

void DriverProcess::give_up(uint64_t number) {
  const auto found = in_flight_.find(number);
  if (found == in_flight_.end() || lost_) return;
  helper_->cancel(number);
  const PendingCall& call = *found->second.call;
  if (call.deadline_ms == kNoDeadline || is_unbounded(*call.operation)) return;
  const base::MonoTime deadline{std::chrono::milliseconds(call.deadline_ms)};
  auto timer = std::make_unique<asio::steady_timer>(
      loop_, std::max(deadline, base::mono_time()) + kOverdueTimer);
  // The callback checks that the call is still unanswered before it kills the process. If skepd's
  // event loop was blocked for a while, the timer may fire even though the reply has just been
  // read.
  timer->async_wait([self = weak_from_this(), number, name = std::string(call.operation->name)](
                        const boost::system::error_code& stopped) {
    const std::shared_ptr<DriverProcess> process = self.lock();
    if (stopped || !process || process->lost_ || !process->in_flight_.contains(number)) return;
    process->kill(fmt::format(
        "killed, because it did not finish {} within half a second of its deadline", name));
  });
  found->second.overdue_timer = std::move(timer);
}

void DriverProcess::set_log_level(int32_t level) {
  if (lost_) return;
  helper_->set_log_level(level);
}

pid_t DriverProcess::pid() const {
  return lost_ ? 0 : helper_->pid();
}

asio::awaitable<void> DriverProcess::quiet(std::chrono::milliseconds timeout) {
  const std::shared_ptr<DriverProcess> self = shared_from_this();
  const auto until = base::mono_time() + timeout;
  const auto working = [this] {
    return std::any_of(in_flight_.begin(), in_flight_.end(), [](const auto& entry) {
      return !is_unbounded(*entry.second.call->operation);
    });
  };
  while (!lost_ && working() && base::mono_time() < until) co_await change(until);
}

asio::awaitable<void> DriverProcess::end(std::string reason, std::chrono::milliseconds timeout) {
  const std::shared_ptr<DriverProcess> self = shared_from_this();
  on_lost_ = nullptr;
  if (lost_) co_return;
  end_calls(reason);
  kill_reason_ = std::move(reason);
  ending_ = true;
  helper_->end();
  const auto until = base::mono_time() + timeout;
  while (!lost_ && base::mono_time() < until) co_await change(until);
  if (!lost_) kill(kill_reason_);
  while (!lost_) co_await changed_.changed();
}

void DriverProcess::kill(std::string reason) {
  if (lost_) return;
  kill_reason_ = std::move(reason);
  helper_->kill();
  dying_.expires_after(kKillTimeout);
  dying_.async_wait([self = weak_from_this()](const boost::system::error_code& stopped) {
    const std::shared_ptr<DriverProcess> process = self.lock();
    if (process && !stopped && !process->lost_) process->abandon();
  });
}

// Gives up on a killed process that doesn't exit, and fails its calls. It is reaped elsewhere.
void DriverProcess::abandon() {
  table_->log.line(
      0, SKEP_LOG_ERROR,
      fmt::format("process {} was killed, but does not exit; it is left behind", helper_->pid()));
  lost("was killed, but does not exit");
  helper_.reset();
}

void DriverProcess::drop() {
  on_lost_ = nullptr;
  lost_ = true;
  how_ = "it was ended";
  in_flight_.clear();
  detach();
  changed_.notify();
  helper_.reset();
}

void DriverProcess::ready(const std::vector<const host::Operation*>& present,
                          std::string_view config_schema, std::string_view options_schema,
                          uint32_t flags) {
  ready_ = true;
  present_ = present;
  facts_ = {true, std::string(config_schema), std::string(options_schema), flags};
  changed_.notify();
}

void DriverProcess::refused(Error reason) {
  refused_ = std::move(reason);
  changed_.notify();
}

void DriverProcess::completed(uint64_t number, skep_status status, std::string_view reply,
                              std::string_view error) {
  if (ending_) return;  // caller already notified
  in_flight_.erase(number);
  table_->complete(number, status, reply, error);
  changed_.notify();
}

void DriverProcess::emitted(uint64_t number, std::string_view item) {
  if (!ending_) table_->emit(number, item);
}

void DriverProcess::logged(uint64_t number, int32_t level, std::string_view message) {
  table_->log.line(number, level, message);
}

void DriverProcess::printed(std::string_view line) {
  table_->log.line(0, SKEP_LOG_WARNING, fmt::format("stderr: {}", line));
}

void DriverProcess::metric(std::string_view name, int64_t value, bool set) {
  table_->note_metric(name, value, set);
}

void DriverProcess::end_calls(const std::string& how) {
  for (const auto& [number, entry] : in_flight_) {
    table_->finish(number, fail(ErrorKind::plugin_lost,
                                fmt::format("driver {} was lost during {}: {}", table_->log.name(),
                                            entry.call->operation->name, how)));
  }
  in_flight_.clear();
}

void DriverProcess::lost(std::string_view how) {
  lost_ = true;
  how_ = kill_reason_.empty() ? std::string(how) : kill_reason_;
  detach();
  end_calls(how_);
  changed_.notify();
  if (!on_lost_) return;
  asio::post(loop_,
             [self = shared_from_this(), told = std::exchange(on_lost_, nullptr)] { told(self); });
}

}  // namespace skep::drivers
