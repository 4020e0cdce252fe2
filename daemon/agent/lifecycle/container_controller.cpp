// Sets up, starts, stops and removes one container. The public methods come first, then two
// background coroutines: watch() waits for the exit, and describe() inspects an exited container.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/lifecycle/container_controller.hpp"

#include <fcntl.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <tuple>
#include <utility>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/redaction.hpp"
#include "daemon/agent/containers/log_reader.hpp"
#include "daemon/agent/containers/log_request.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {

using namespace asio::experimental::awaitable_operators;  // && and || on awaitables

namespace {

// How long to wait for the exit notification after the runtime's stop has returned.
constexpr std::chrono::seconds kExitEventWaitMax{2};
constexpr int64_t kUnknownExitCode = 255;  // as in Docker

// Runs `first` and `second` concurrently to completion. If both fail, returns the error of `first`.
asio::awaitable<Status> both(asio::awaitable<Status> first, asio::awaitable<Status> second) {
  std::tuple<Status, Status> done = co_await (std::move(first) && std::move(second));
  SKEP_CO_TRY(std::move(std::get<0>(done)));
  co_return std::get<1>(std::move(done));
}

// Whether the process has a handler for the signal now. True if /proc doesn't tell.
bool catches_signal(int64_t pid, uint32_t signal) {
  constexpr std::string_view kField = "\nSigCgt:\t";
  const std::string status = os::read_or_empty("/proc/" + std::to_string(pid) + "/status");
  const size_t at = status.find(kField);
  if (at == std::string::npos) return true;
  std::string_view mask = std::string_view(status).substr(at + kField.size());
  return ((model::take_number<uint64_t>(mask, 16).value_or(0) >> (signal - 1)) & 1) != 0;
}

// The children of the container's main process `pid`, as folders of the container's own /proc.
std::set<std::string> main_process_children(int64_t pid) {
  const auto processes = std::filesystem::path("/proc") / std::to_string(pid) / "root" / "proc";
  std::set<std::string> children;
  std::error_code gone;
  for (std::filesystem::directory_iterator at(processes, gone), end; !gone && at != end;
       at.increment(gone)) {
    if (os::read_or_empty(at->path() / "status").find("\nPPid:\t1\n") != std::string::npos)
      children.insert(at->path());
  }
  return children;
}

// Whether the process, a folder of /proc, has made its event loop.
bool has_event_loop(const std::string& process) {
  std::error_code gone, closed;
  for (std::filesystem::directory_iterator at(process + "/fd", gone), end; !gone && at != end;
       at.increment(gone)) {
    if (std::filesystem::read_symlink(at->path(), closed) == "anon_inode:[eventpoll]") return true;
  }
  return false;
}

}  // namespace

ContainerController::ContainerController(NodeContext& node, ContainerOwner& owner,
                                         StoredContainer& stored, ContainerConfig config)
    : node_(node),
      shared_{node, owner, stored, std::move(config), async::Signal(node.loop)},
      id_(shared_.config.id),
      removed_(node.loop) {
  for (MakeStep* make : kContainerSteps) steps_.push_back(make(shared_));
  node_.owned[id_] = this;
}

ContainerController::~ContainerController() {
  node_.owned.erase(id_);
}

void ContainerController::adopt(Phase phase) {
  if (!stored().intended) return;
  Container row = new_row();
  if (phase != Phase::ended && !row.standalone)
    row.networks = node_.networks.shown(stored().endpoints);
  node_.table.put(std::move(row));
  shown_ = true;
  if (phase == Phase::running) begin_watch();
  describing_ = phase == Phase::ended;
  if (describing_) node_.background.start(describe());
}

asio::awaitable<Status> ContainerController::prefetch() {
  for (const auto& step : steps_) SKEP_CO_TRY(co_await step->prefetch());
  co_return Status();
}

asio::awaitable<Status> ContainerController::prepare_steps() {
  shared_.stored.intended = true;
  // If the disk hangs for this long, a task is rejected, so that another node can run it.
  constexpr std::chrono::seconds kDiskWaitMax{30};
  const async::DiskQueue& disk = node_.db->disk();
  SKEP_CO_TRY(
      co_await disk.confirm(shared_.owner.save_container(), base::mono_time() + kDiskWaitMax));
  shared_.mounts.clear();
  SKEP_CO_TRY(co_await prepare_from(0));
  co_return co_await disk.confirm(shared_.owner.save_container());
}

asio::awaitable<Status> ContainerController::create() {
  shared_.create_only = true;
  SKEP_CO_TRY(co_await prepare_steps());
  SKEP_CO_TRY_ASSIGN(const drivers::ContainerState state, co_await node_.runtime.inspect(id_));
  Container row = new_row();
  apply_process(state, &row);
  shown_ = true;
  node_.table.publish(row, "create", {});
  node_.table.put(std::move(row));
  co_return Status();
}

asio::awaitable<Status> ContainerController::prepare() {
  shared_.create_only = false;
  SKEP_CO_TRY(co_await prepare_steps());
  if (config().keeps_files) {
    exit_.reset();
    oom_announced_ = false;
    node_.table.change(id_, [this](Container& shown) { shown.health = stored().health; });
    co_return Status();
  }
  Container row = new_row();
  row.created_at = node_.options.clock();
  row.networks = node_.networks.shown(stored().endpoints);
  if (!std::exchange(shown_, true)) node_.table.publish(row, "create", {});
  node_.table.put(std::move(row));
  co_return Status();
}

asio::awaitable<Status> ContainerController::prepare_from(size_t step) {
  if (step == steps_.size()) co_return Status();
  SKEP_CO_TRY(co_await steps_[step]->prepare());
  co_return co_await both(prepare_from(step + 1), steps_[step]->prepare_concurrently());
}

asio::awaitable<Result<int64_t>> ContainerController::start() {
  co_await node_.db->disk().caught_up();  // the next skepd must know that it may have started
  for (const auto& ask : node_.options.before_start) {
    if (const auto row = node_.table.get(id_)) SKEP_CO_TRY(co_await ask(row));
  }
  co_await node_.stdio.before_start(id_);
  const Result<drivers::StartedContainer> started = co_await node_.runtime.start(id_);
  if (!started) {
    Error error = started.error();  // it may quote the command
    error.message = model::Redactor(config().spec.container)(error.message);
    if (is_temporary(error.kind)) co_return fail(error);
    if (error.kind == ErrorKind::not_found) co_return fail(error.kind, "container disappeared");
    const Error reason = error.within("starting container failed");
    node_.table.change(id_, [&reason](Container& row) { row.error = reason.message; });
    co_return fail(reason);
  }
  if (started->pid <= 0) co_return fail(ErrorKind::internal, "the runtime driver returned no PID");
  const model::WallTime at = model::time_or_unset(started->started_at);
  node_.table.change(id_, [&](Container& row) {
    row.state = ContainerState::running;
    row.pid = started->pid;
    row.exit_code = 0;
    row.oom_killed = false;
    row.started_at = at ? at : node_.options.clock();
  });
  publish("start");
  begin_watch();
  co_return started->pid;
}

asio::awaitable<Result<ContainerController::Reload>> ContainerController::reload() {
  constexpr std::chrono::milliseconds kHandlerPause{20};
  constexpr std::chrono::seconds kHandlerWaitMax{5};
  constexpr std::chrono::seconds kLoadWaitMax{60};
  for (const auto& step : steps_) SKEP_CO_TRY(co_await step->reload());
  // A program may ignore the signal while it is starting or reloading, as HAProxy does. It would
  // then keep the files that it has read before this change.
  const uint32_t signal = config().spec.reload_signal;
  SKEP_CO_TRY_ASSIGN(const drivers::ContainerState state, co_await node_.runtime.inspect(id_));
  const auto limit = base::mono_time() + kHandlerWaitMax;
  while (!catches_signal(state.pid, signal)) {
    if (base::mono_time() > limit) co_return Reload::ignored;
    co_await changed().changed_within(kHandlerPause);
  }
  const std::set<std::string> workers = main_process_children(state.pid);
  // The open file belongs to the present address space, and so reads as empty after an exec.
  std::ifstream maps("/proc/" + std::to_string(state.pid) + "/maps");
  SKEP_CO_TRY(co_await node_.runtime.signal(id_, std::to_string(signal)));
  // The program has accepted the files once a new worker waits for events. It is still reading them
  // while it has no handler, or in a new worker, as HAProxy does from 3.1 on. It then gets more time.
  const base::MonoTime sent = base::mono_time();
  for (bool overdue = false; !overdue;) {
    co_await changed().changed_within(kHandlerPause);
    const auto waited = base::mono_time() - sent;
    bool is_reading = !catches_signal(state.pid, signal);
    for (const std::string& child : main_process_children(state.pid)) {
      if (workers.contains(child)) continue;
      if (has_event_loop(child)) co_return Reload::accepted;
      is_reading = true;
    }
    overdue = waited > (is_reading ? kLoadWaitMax : kHandlerWaitMax);
  }
  co_return maps.peek() == std::ifstream::traits_type::eof() ? Reload::rejected : Reload::ignored;
}

asio::awaitable<Status> ContainerController::stop(std::string signal,
                                                  std::optional<model::Nanoseconds> grace) {
  if (!stored().intended) co_return Status();
  const model::ContainerSpec& spec = config().spec.container;
  if (signal.empty()) signal = spec.stop_signal;
  const int64_t grace_ms = grace ? *grace / std::chrono::milliseconds(1) : stop_grace_ms(spec);
  if (const auto row = node_.table.get(id_); row && row->pid != 0)
    publish("kill", {{"signal", signal.empty() ? "SIGTERM" : signal}});
  Status stopped = co_await node_.runtime.stop(id_, signal, grace_ms);
  if (!stopped && stopped.error().kind == ErrorKind::invalid) {
    // The runtime doesn't recognize the stop signal that the service or image asks for, so fall
    // back to SIGTERM.
    stopped = co_await node_.runtime.stop(id_, "SIGTERM", grace_ms);
  }
  if (!stopped && stopped.error().kind != ErrorKind::not_found) co_return stopped;
  const auto limit = base::mono_time() + kExitEventWaitMax;
  while (watching_ && !exit_ && base::mono_time() < limit) {
    co_await changed().changed_within(kExitEventWaitMax);
  }
  if (exit_) publish("stop");
  co_return Status();
}

asio::awaitable<Status> ContainerController::undo(Undo extent) {
  // The runtime forgets how the container ended, so that must be recorded first.
  if (extent >= Undo::release) co_await node_.db->disk().caught_up();
  if (extent < Undo::remove) co_return co_await undo_from(0, extent);
  if (stored().intended) {
    const Status removed = co_await node_.runtime.remove(id_, /*force=*/true);
    if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  }
  SKEP_CO_TRY(co_await undo_from(0, extent));
  // Wait for the coroutines that watch and describe the container, since they use this object. They
  // finish soon, now that the container is removed.
  removed_.notify();
  while (watching_ || describing_) co_await changed().changed();
  if (const auto row = node_.table.get(id_)) {
    node_.table.erase(id_);
    node_.table.publish(*row, "destroy", {});
  }
  shared_.stored.intended = false;
  shared_.stored.handle.clear();
  co_return Status();
}

asio::awaitable<Status> ContainerController::undo_from(size_t step, Undo extent) {
  if (step == steps_.size()) co_return Status();
  co_return co_await both(undo_from(step + 1, extent), steps_[step]->undo(extent));
}

std::shared_ptr<void> ContainerController::attend() {
  std::shared_ptr<void> token = attendance_.lock();
  if (!token) attendance_ = token = std::make_shared<char>();
  changed().notify();
  return token;
}

bool ContainerController::is_hidden() const {
  return stored().intended && !describing_ && !node_.table.get(id_);
}

std::string ContainerController::log_problem() {
  async::DiskQueue& disk = node_.db->disk();
  const auto fresh = std::make_shared<std::string>();
  const auto read = [fresh, logs = container_log_folder(node_.options, id_)] {
    *fresh = read_log_problem(logs);
    return Status();
  };
  if (!disk.is_behind() && disk.submit(read) && !disk.is_behind()) log_problem_ = *fresh;
  return log_problem_;
}

std::string ContainerController::warnings() const {
  std::string text;
  for (const auto& step : steps_) {
    const std::string more = step->warning();
    if (!more.empty()) model::append_item(text, "; ", more);
  }
  return text;
}

Container ContainerController::new_row() const {
  const ImageConfig image = parse_image_config(stored().image_config);
  Container row = container_record(config(), image);
  row.health = stored().health;
  if (row.log_driver.name != "none") {
    row.log_path = current_log_file(container_log_folder(node_.options, id_));
  }
  if (config().network_of.empty())
    row.namespace_path = node_.sandboxes.namespace_path(config().sandbox);
  row.mounts = node_.volumes.shown_mounts(id_, all_mounts(config(), row.spec.mounts, image));
  shared_.owner.complete_row(row);
  return row;
}

// Copies the runtime's state into the ContainerTable. For a stopped standalone container, copies
// only settings such as argv, because its stored state is more accurate than the runtime's.
void ContainerController::show_state(const drivers::ContainerState& state) {
  using State = drivers::ContainerState::State;
  const bool runs = state.state == State::running || state.state == State::paused;
  const auto apply = runs || !config().keeps_files ? &apply_state : &apply_process;
  node_.table.change(id_, [&](Container& row) { apply(state, &row); });
}

void ContainerController::publish(std::string action, model::Labels more) {
  const std::shared_ptr<const Container> row = node_.table.get(id_);
  if (row) node_.table.publish(*row, std::move(action), std::move(more));
}

void ContainerController::note_oom() {
  if (exit_) return;  // the exit came first, and note_exit() has published the event
  oom_announced_ = true;
  publish("oom");
}

void ContainerController::begin_watch() {
  if (!std::exchange(watching_, true)) node_.background.start(watch());
}

asio::awaitable<void> ContainerController::watch() {
  Backoff backoff(node_.options.retry_first, node_.options.retry_max);
  std::optional<ProcessExit> exit = co_await watch_once();
  while (!exit) {
    co_await background_pause(backoff.next());
    exit = co_await watch_once();
  }
  note_exit(std::move(*exit));
  watching_ = false;
  changed().notify();
}

asio::awaitable<std::optional<ProcessExit>> ContainerController::watch_once() {
  const ProcessExit vanished{.vanished = true};
  const auto after = [&vanished](const Error& error) {
    return error.kind == ErrorKind::not_found ? std::optional(vanished) : std::nullopt;
  };
  // If skepd died while a health probe was starting, the runtime is blocked until someone opens the
  // probe's output FIFO, and answers no call about the container. Open the FIFO to unblock it.
  const Descriptor probe_output(
      open(probe_fifo_path(node_.options, id_).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  const Result<drivers::ContainerState> state = co_await node_.runtime.inspect(id_);
  if (!state) co_return after(state.error());
  // This container has been started. If the runtime reports it as merely `created`, a reboot must
  // have ended its process.
  if (state->state == drivers::ContainerState::State::created) co_return vanished;
  show_state(*state);
  const Result<drivers::ContainerExit> end = co_await wait_and_monitor();
  if (!end) co_return after(end.error());
  const ProcessExit exit{.exit_code = end->exit_code,
                         .oom_killed = end->oom_killed,
                         .lost = end->lost,
                         .finished_at = model::time_or_unset(end->finished_at)};
  co_return exit;
}

// Waits for the exit, and runs the health check meanwhile. An outage of the runtime ends both.
asio::awaitable<Result<drivers::ContainerExit>> ContainerController::wait_and_monitor() {
  if (!stored().health) co_return co_await node_.runtime.wait(id_);
  std::variant<Result<drivers::ContainerExit>, std::monostate> first =
      co_await (node_.runtime.wait(id_) || monitor_health(shared_));
  co_return std::get<0>(std::move(first));
}

void ContainerController::note_exit(ProcessExit exit) {
  if (exit.vanished && config().keeps_files) exit = {.exit_code = kUnknownExitCode};
  if (!exit.finished_at) exit.finished_at = node_.options.clock();
  exit.oom_killed |= oom_announced_;  // the runtime may have lost the count with the cgroup
  exit.failure = std::exchange(failure_, {});
  exit_ = exit;
  node_.stdio.note_exit(id_);
  node_.table.change(id_, [&exit](Container& row) {
    row.state = exit.vanished ? ContainerState::dead : ContainerState::exited;
    row.pid = 0;
    row.exit_code = exit.exit_code;
    row.oom_killed = exit.oom_killed;
    row.finished_at = exit.finished_at;
    if (!row.standalone) row.networks.clear();
  });
  if (exit.oom_killed && !oom_announced_) publish("oom");
  publish("die", {{"exitCode", std::to_string(exit.exit_code)}});
}

asio::awaitable<void> ContainerController::describe() {
  Backoff backoff(node_.options.retry_first, node_.options.retry_max);
  Result<drivers::ContainerState> state = co_await node_.runtime.inspect(id_);
  while (!state && state.error().kind != ErrorKind::not_found) {
    co_await background_pause(backoff.next());
    state = co_await node_.runtime.inspect(id_);
  }
  if (state) {
    show_state(*state);
  } else if (!config().keeps_files) {
    node_.table.erase(id_);
  }
  describing_ = false;
  changed().notify();
}

asio::awaitable<void> ContainerController::background_pause(std::chrono::milliseconds delay) {
  co_await (node_.runtime_recovered.changed_within(delay) || removed_.changed());
}

}  // namespace skep::agent
