// Starts a driver's process, and restarts it when it dies.
//
// Two coroutines can replace the process, one at a time: keep_trying() after it has died, and
// reload(). After every await, each checks whether the other or stop() has intervened.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/supervisor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>

#include "core/rules/plugins.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/driver_setup.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;
using std::chrono::milliseconds;

constexpr milliseconds kInitTimeout{10'000};  // for a new process to load the library
constexpr milliseconds kIdleTimeout{10'000};  // for calls to end before the objects move
constexpr milliseconds kExitTimeout{2'000};   // for a process to destroy its instance and exit
constexpr size_t kWaitingMax = 4096;          // calls that wait for a driver to come back

// `may_forget`: no process serves the driver, so a forced removal of the volume can't delete its data.
std::string failure_text(const DriverProcess::FailedObject& failed, bool may_forget) {
  const std::string& id = failed.object.id;
  if (failed.error.kind == ErrorKind::precondition)
    return "it can't take over " + id + ": " + failed.error.message;
  return fmt::format(
      "it doesn't find the existing volume {} ({}); check its settings{}", id, failed.error.message,
      may_forget
          ? ", or if the data is really gone, run `skep volume rm --force " + id + "` on this node"
          : "");
}

}  // namespace

Supervisor::Supervisor(asio::any_io_executor loop, PluginConfig config, PluginEnvironment place,
                       std::shared_ptr<CallTable> table, std::function<void()> changed)
    : loop_(loop),
      place_(std::move(place)),
      table_(std::move(table)),
      changed_(std::move(changed)),
      config_(std::move(config)),
      pause_(loop),
      first_start_(loop) {}

Supervisor::~Supervisor() {
  stop();
}

void Supervisor::begin(host::CheckedFile file, host::PluginIdentity identity) {
  program_ = std::make_shared<const Program>(
      Program{std::move(config_), std::move(file), std::move(identity)});
  set_state(RunState::restarting, fmt::format("driver {} is being started", table_->log.name()));
  try_in(milliseconds(0));
}

asio::awaitable<Status> Supervisor::await_first_start(std::optional<base::MonoTime> until) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  const auto last = until.value_or(base::MonoTime::max());
  while (!settled_ && !stopped_ && base::mono_time() < last) {
    co_await first_start_.changed_within(last - base::mono_time());
  }
  awaited_ = false;
  if (refusal_) co_return fail(*refusal_);
  if (!settled_ && stopped_) co_return fail(ErrorKind::cancelled, "the plugin is being stopped");
  co_return Status();
}

// Records the outcome of the driver's first start, and wakes await_first_start(). `refusal` is set
// if the driver's library or configuration was rejected; the start is then never retried.
void Supervisor::settle(std::optional<Error> refusal) {
  if (settled_) return;
  settled_ = true;
  refusal_ = std::move(refusal);
  first_start_.notify();
}

asio::awaitable<Result<Supervisor::ProcessPtr>> Supervisor::bring_up(ProgramPtr program) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  host::HelperOptions options;
  options.program = place_.helper;
  options.name = program->config.name;
  options.limits = program->config.limits;
  options.log_level = table_->log.level();
  options.debug = program->config.debug;
  DriverProcess::OnLost lost = [weak = weak_from_this()](const ProcessPtr& process) {
    if (const std::shared_ptr<Supervisor> there = weak.lock()) there->on_lost(process);
  };
  ++starts_;
  SKEP_CO_TRY_ASSIGN(const ProcessPtr process,
                     DriverProcess::begin(loop_, program->file, program->identity, options, table_,
                                          std::move(lost)));
  std::erase_if(processes_, [](const auto& old) { return old.expired(); });
  processes_.push_back(process);
  Status ready = co_await process->wait_until_ready(kInitTimeout);
  if (ready) {
    if (!facts_.known) facts_ = process->facts();
    std::string schema = process->facts().config_schema;
    ready = co_await configure_driver(process, table_, program->config, place_, std::move(schema));
  }
  if (stopped_) co_return fail(ErrorKind::cancelled, "the plugin is being stopped");
  if (!ready) {
    // Starting or configuring failed. The process may be hung rather than dead, so end it.
    co_await process->end("it was not configured", kExitTimeout);
    co_return fail(ready.error());
  }
  co_return process;
}

// Tells a new driver process which objects exist, as listed by the callback `source_`. Starts over
// if that callback is replaced meanwhile. Also checks that the process is still alive, because
// on_lost() ignores the death of a process that isn't serving calls yet.
asio::awaitable<Status> Supervisor::restore(ProcessPtr process) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  uint64_t asked = 0;
  while (source_ && asked != source_number_) {
    asked = source_number_;
    RestorePlan plan = source_();
    const OnRestored told = plan.told ? while_source_current(asked, std::move(plan.told)) : nullptr;
    const auto objects = std::make_shared<std::map<std::string, RestorePlan::Object>>();
    for (const RestorePlan::Object& object : plan.objects) objects->emplace(object.id, object);
    plan.told = [told, process, objects](const std::string& id, const Status& outcome) {
      process->failed_objects.erase(id);
      if (!outcome &&
          (outcome.error().kind == ErrorKind::precondition ||
           (outcome.error().kind == ErrorKind::not_found && objects->at(id).holds_data)))
        process->failed_objects.insert({id, {objects->at(id), outcome.error()}});
      if (told) told(id, outcome);
    };
    SKEP_CO_TRY(co_await restore_objects(process, table_, std::move(plan)));
  }
  if (process->is_lost()) co_return fail(ErrorKind::plugin_lost, process->how());
  co_return Status();
}

// `told` is a callback, supplied by a RestoreSource, that gets the result for each object that the
// driver restores. Returns a wrapper that stops calling `told` once that source, identified by
// `number`, is replaced or forgotten. Whatever `told` captures may be destroyed by then.
Supervisor::OnRestored Supervisor::while_source_current(uint64_t number, OnRestored told) {
  return [weak = weak_from_this(), number, told = std::move(told)](const std::string& id,
                                                                   const Status& outcome) {
    const std::shared_ptr<Supervisor> there = weak.lock();
    if (there && there->source_ && there->source_number_ == number) told(id, outcome);
  };
}

// Fails if the new process `fresh` can't restore an object that the running process `old` can. If `old`
// is null or doesn't answer, an object counts as working unless the last serving process failed to restore it.
asio::awaitable<Status> Supervisor::check_objects(ProcessPtr fresh, ProcessPtr old) {
  for (const auto& [id, failed] : fresh->failed_objects) {
    bool works = false;
    RestorePlan question{.objects = {failed.object},
                         .told = [&](const std::string&, const Status& outcome) {
                           works = outcome || (outcome.error().kind != ErrorKind::not_found &&
                                               outcome.error().kind != ErrorKind::precondition);
                         }};
    const bool has_answered =
        old && (co_await restore_objects(old, table_, std::move(question))).has_value();
    if (has_answered ? !works : failed_objects_.contains(id) || !failed.is_suspect()) continue;
    co_return fail(ErrorKind::precondition,
                   failure_text(failed, !old && state_ == RunState::unhealthy));
  }
  co_return Status();
}

void Supervisor::try_in(milliseconds wait) {
  if (trying_ || stopped_) return;
  trying_ = true;
  async::spawn(loop_, keep_trying(wait), shared_from_this());
}

asio::awaitable<void> Supervisor::keep_trying(milliseconds wait) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  while (!stopped_) {
    if (wait.count() > 0) {
      pause_.expires_after(wait);
      co_await pause_.async_wait(asio::as_tuple(asio::use_awaitable));
    }
    if (stopped_ || reloading_ || process_) break;
    const bool done = co_await try_once();
    settle({});
    if (done) break;
    wait = next_wait_;
  }
  trying_ = false;
  settle({});
  // The attempts above to start the driver's process stop when a reload begins, because the reload
  // starts a process itself. If that reload has failed by now, there is still no process, so
  // schedule another attempt.
  if (!process_ && !reloading_ && !refusal_) try_in(next_wait_);
}

asio::awaitable<bool> Supervisor::try_once() {
  const Result<ProcessPtr> up = co_await async::catching(bring_up(program_));
  Status done = up ? Status() : Status(fail(up.error()));
  if (up) done = co_await async::catching(restore(*up));
  if (stopped_) co_return true;
  if (up && (reloading_ || process_)) {
    co_await (*up)->end("a reload replaced it", kExitTimeout);
    co_return true;
  }
  if (done) {
    serve(*up);
    co_return true;
  }
  if (up) (*up)->drop();
  // Ignore this failed start of the driver if a reload is replacing it, or has already done so.
  if (reloading_ || process_) co_return true;
  if (!up && !settled_ && awaited_ && !is_loss(up.error())) {
    settle(up.error());
    co_return true;
  }
  note_loss(done.error().message, milliseconds(0));
  co_return false;
}

void Supervisor::on_lost(const ProcessPtr& process) {
  if (process != process_ || stopped_) return;
  process_.reset();
  gate_closed_ = true;
  note_loss(process->how(),
            std::chrono::duration_cast<milliseconds>(base::mono_time() - served_since_));
  if (!reloading_) try_in(next_wait_);
}

void Supervisor::note_loss(const std::string& how, milliseconds uptime) {
  next_wait_ = policy_.lost(base::mono_time(), uptime);
  last_loss_ = how;
  const std::string& name = table_->log.name();
  if (policy_.open()) {
    const size_t losses = std::min(policy_.losses(base::mono_time()), RestartPolicy::kLossesMax);
    set_state(RunState::unhealthy,
              fmt::format("driver {} is unhealthy: lost {} times in 2 minutes, the last time: {}",
                          name, losses, how));
    refuse_waiting();
  } else {
    set_state(RunState::restarting, fmt::format("driver {} is being restarted: {}", name, how));
  }
  table_->log.line(0, SKEP_LOG_ERROR,
                   fmt::format("{}; next start in {} ms", reason_, next_wait_.count()));
}

void Supervisor::serve(ProcessPtr process, bool exchanged) {
  process_ = std::move(process);
  process_->set_log_level(table_->log.level());  // it may have been changed meanwhile
  facts_ = process_->facts();
  present_ = process_->present();
  served_since_ = base::mono_time();
  unrestored_.clear();
  policy_.served();
  failed_objects_ = process_->failed_objects;
  set_state(RunState::serving, "");
  if (starts_ > 1) {
    table_->log.line(
        0, SKEP_LOG_INFO,
        fmt::format("version {} is serving {}, as process {}", program_->identity.version,
                    exchanged ? "after a reload" : "again", process_->pid()));
  }
  open_gate();
}

// Sends the queued calls to the driver's process. If that process failed to restore its objects,
// kills the process instead. Does nothing while a reload or a restore is in progress; both call
// resume() when they finish.
void Supervisor::resume() {
  if (!process_ || stopped_ || exchanging_ || restoring_ == process_) return;
  if (unrestored_.empty()) {
    open_gate();
  } else {
    process_->kill("killed, because it did not restore its objects: " + unrestored_);
  }
}

void Supervisor::open_gate() {
  gate_closed_ = false;
  for (std::shared_ptr<PendingCall>& call : std::exchange(waiting_, {})) start(std::move(call));
}

void Supervisor::refuse_waiting() {
  for (const std::shared_ptr<PendingCall>& call : std::exchange(waiting_, {})) {
    table_->finish(call->number, fail(ErrorKind::unavailable, reason_));
  }
}

void Supervisor::set_state(RunState state, std::string reason) {
  const bool other = state != state_;
  state_ = state;
  reason_ = std::move(reason);
  if (other && changed_) changed_();
}

void Supervisor::start(std::shared_ptr<PendingCall> call) {
  if (stopped_) {
    table_->finish(call->number, fail(ErrorKind::cancelled, "the driver is being stopped"));
  } else if (state_ == RunState::unhealthy) {
    table_->finish(call->number, fail(ErrorKind::unavailable, reason_));
  } else if (process_ && !gate_closed_ && !process_->is_lost()) {
    process_->start(std::move(call));
  } else if (waiting_.size() >= kWaitingMax) {
    table_->finish(
        call->number,
        fail(ErrorKind::unavailable,
             fmt::format("{} calls are already waiting for driver {}, which is the limit",
                         kWaitingMax, table_->log.name())));
  } else {
    waiting_.push_back(std::move(call));
  }
}

void Supervisor::give_up(uint64_t number) {
  const auto found = std::find_if(waiting_.begin(), waiting_.end(),
                                  [&](const auto& call) { return call->number == number; });
  if (found != waiting_.end()) {
    waiting_.erase(found);
    table_->finish(number, fail(ErrorKind::cancelled, "the call was never started"));
  } else if (process_) {
    process_->give_up(number);
  }
}

bool Supervisor::has(const host::Operation& operation) const {
  // A loaded library reports which operations it implements. Before that, and for interfaces that
  // skepd doesn't know, rely on the list of interfaces in its ELF note.
  if (!present_.empty() && host::find_interface(operation.interface) != nullptr) {
    return std::any_of(present_.begin(), present_.end(),
                       [&](const auto* present) { return *present == operation; });
  }
  const std::vector<std::string>& all = program_->identity.interfaces;
  return std::find(all.begin(), all.end(), operation.interface) != all.end();
}

RunReport Supervisor::report() const {
  const auto suspect = std::ranges::find_if(
      failed_objects_, [](const auto& one) { return one.second.is_suspect(); });
  return {.state = state_,
          .reason = reason_,
          .pid = process_ ? process_->pid() : 0,
          .restarts = starts_ == 0 ? 0 : starts_ - 1,
          .recent_losses = policy_.losses(base::mono_time()),
          .last_loss = last_loss_,
          .reloads = reloads_,
          .refusal = suspect == failed_objects_.end()
                         ? ""
                         : failure_text(suspect->second, /*may_forget=*/true)};
}

void Supervisor::set_log_level(int32_t level) {
  table_->log.set_level(level);
  if (process_) process_->set_log_level(level);
}

asio::awaitable<Status> Supervisor::restore_from(RestoreSource source) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  source_ = std::move(source);
  ++source_number_;
  const ProcessPtr process = process_;
  // The driver isn't running. When it restarts, it will be told about the objects that the callback
  // `source_` lists.
  if (!process) co_return fail(ErrorKind::unavailable, reason_);
  if (gate_closed_) {
    co_return fail(ErrorKind::unavailable,
                   fmt::format("driver {} {}", table_->log.name(),
                               exchanging_ ? "is being reloaded" : "is restoring its objects"));
  }
  gate_closed_ = true;
  restoring_ = process;
  const Status done = co_await restore(process);
  if (restoring_ == process) restoring_.reset();
  if (process_ != process) co_return done;
  failed_objects_ = process->failed_objects;
  if (!done) unrestored_ = done.error().message;
  resume();
  co_return done;
}

// A driver process that starts after this gets neither `restore` nor `restore_done` calls.
void Supervisor::forget_source() {
  source_ = nullptr;
}

asio::awaitable<Status> Supervisor::reload(PluginConfig fresh) {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  const std::string name = table_->log.name();
  if (stopped_) co_return fail(ErrorKind::cancelled, "the plugin is being stopped");
  if (reloading_) {
    co_return fail(ErrorKind::busy,
                   "plugin " + name + " is being reloaded already; try again when that has ended");
  }
  SKEP_CO_TRY_ASSIGN(host::CheckedFile file, open_file(fresh));
  SKEP_CO_TRY_ASSIGN(host::PluginIdentity identity, host::read_note(file));
  if (identity.id != program_->identity.id ||
      model::driver_kind(identity.interfaces) !=
          model::driver_kind(program_->identity.interfaces)) {
    co_return fail(ErrorKind::conflict, "the file of plugin " + name +
                                            " is another plugin now, or of another kind: "
                                            "that needs a restart of skepd");
  }
  const auto program = std::make_shared<const Program>(
      Program{std::move(fresh), std::move(file), std::move(identity)});
  reloading_ = true;
  ++reloads_;
  pause_.cancel();
  const Result<ProcessPtr> up = co_await bring_up(program);
  Status done = up ? Status() : Status(fail(up.error()));
  if (up) done = co_await exchange(*up, program);
  if (!done) {
    table_->log.line(
        0, SKEP_LOG_ERROR,
        "version " + program->identity.version + " hasn't taken over: " + done.error().message);
  }
  reloading_ = false;
  if (!process_) try_in(next_wait_);
  co_return done;
}

asio::awaitable<Status> Supervisor::exchange(ProcessPtr fresh, ProgramPtr program) {
  exchanging_ = true;
  gate_closed_ = true;
  const ProcessPtr old = process_;
  if (old) co_await old->quiet(kIdleTimeout);
  Status moved = co_await restore(fresh);
  if (moved && !program->config.is_fallback) moved = co_await check_objects(fresh, old);
  exchanging_ = false;
  if (stopped_) co_return fail(ErrorKind::cancelled, "the plugin is being stopped");
  if (!moved) {
    resume();
    co_await fresh->end("it could not take over", kExitTimeout);
    co_return moved;
  }
  program_ = program;
  policy_.reset();
  serve(fresh, /*exchanged=*/true);
  if (old) co_await old->end("the plugin was reloaded", kExitTimeout);
  co_return Status();
}

asio::awaitable<void> Supervisor::end() {
  const std::shared_ptr<Supervisor> self = shared_from_this();
  const ProcessPtr process = process_;
  if (process) co_await shut_down_driver(process, table_);
  stopped_ = true;
  pause_.cancel();
  if (process) co_await process->end("the node is stopping", kExitTimeout);
}

void Supervisor::stop() {
  stopped_ = true;
  changed_ = nullptr;
  pause_.cancel();
  first_start_.notify();
  source_ = nullptr;
  waiting_.clear();
  table_->cancel_all();
  for (const std::weak_ptr<DriverProcess>& weak : processes_) {
    if (const ProcessPtr process = weak.lock()) process->drop();
  }
  processes_.clear();
  process_.reset();
  if (program_) {  // frees the copy of the file, because a removed plugin's object stays
    program_ = std::make_shared<const Program>(
        Program{program_->config, host::CheckedFile::adopt("", -1, {}), program_->identity});
  }
  set_state(RunState::ended, "the plugin was stopped");
}

}  // namespace skep::drivers
