// step() makes the decisions. Each *_step does one state's work and makes at most one transition.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/task_controller.hpp"

#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <functional>
#include <set>
#include <tuple>
#include <utility>
#include <variant>

#include "core/model/time_text.hpp"
#include "core/model/validate.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/containers/resolv_conf.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/temporary_errors.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

namespace asio = boost::asio;
using model::TaskState;
using namespace asio::experimental::awaitable_operators;  // && and || on awaitables

namespace {

// How long to wait for the exit notification after stop() returns.
constexpr std::chrono::seconds kExitEventWaitMax{2};
// Interval for polling whether a task is listening, or still sending. Doubles each time.
constexpr std::chrono::milliseconds kListenPauseFirst{5};
constexpr std::chrono::milliseconds kListenPauseMax{200};

std::string exit_error(const TaskExit& exit) {
  if (exit.vanished) return "container disappeared";
  if (!exit.lost.empty()) return exit.lost;
  if (exit.exit_code == 0) return {};
  std::string text = "task: non-zero exit (" + std::to_string(exit.exit_code) + ")";
  if (exit.oom_killed) text += ": killed for lack of memory";
  return text;
}

Error unwanted_error() {
  return {ErrorKind::cancelled, "the task is not wanted any more"};
}

}  // namespace

TaskController::TaskController(TaskContext& context, StoredTask stored, bool adopted)
    : context_(context),
      stored_(std::move(stored)),
      container_id_(container_id_of(stored_.assigned.task.id)),
      name_(stored_.assigned.task.id.str()),
      adopted_(adopted),
      changed_(context.loop),
      removed_(context.loop) {
  if (!adopted_) {
    // If our database was lost, the managers may know more. Start from their status and verify it.
    stored_.status = stored_.assigned.task.status;
    const TaskState state = stored_.status.state;
    if (state >= TaskState::preparing && state <= TaskState::running) {
      adopted_ = true;
      stored_.container_intended = true;
      // Its progress is unknown and it may have run, so don't treat it as half-created.
      if (!was_prepared()) stored_.status.container = model::ContainerStatus{container_id_, 0, 0};
    }
    if (adopted_ || stored_.status.holds_addresses || context_.networks.knows(id()))
      reserve_endpoints();
  }
}

void TaskController::reserve_endpoints() {
  stored_.endpoints = context_.networks.reserve(stored_.assigned);
  stored_.status.holds_addresses = !stored_.assigned.task.addresses.empty();
}

void TaskController::assign(const AssignedTask& assigned) {
  // The desired state never goes backwards, even if a stale leader says so.
  const TaskState desired = std::max(stored_.assigned.task.desired, assigned.task.desired);
  const bool same = listed_ && desired == stored_.assigned.task.desired;
  stored_.assigned = assigned;
  stored_.assigned.task.desired = desired;
  listed_ = true;
  if (same) return;
  delay_ = std::chrono::milliseconds(0);
  if (const Status kept = context_.db.put(stored_); !kept) {
    base::log_error("agent", kept.error().message);
  }
  changed_.notify();
}

void TaskController::unlist() {
  if (!listed_) return;
  listed_ = false;
  delay_ = std::chrono::milliseconds(0);
  changed_.notify();
}

bool TaskController::unwanted() const {
  return !listed_ || !stored_.assigned.task.wanted();
}

void TaskController::show_known_container() {
  if (!stored_.container_intended || !was_prepared()) return;
  Container row = shown_container();
  if (stored_.status.state <= TaskState::running) {
    row.networks = context_.networks.shown(stored_.endpoints);
  }
  context_.table.put(std::move(row));
  shown_ = true;
}

asio::awaitable<void> TaskController::run() {
  if (adopted_) {
    show_known_container();
    if (stored_.status.state == TaskState::running) begin_watch();
    if (stored_.status.state > TaskState::running && shown_) {
      describing_ = true;
      context_.background.start(describe());
    }
  }
  while (listed_) {
    const bool ended = stored_.status.state > TaskState::running;
    if (ended && !erased_ && stored_.assigned.task.desired >= TaskState::remove) {
      co_await erase();
    } else {
      co_await step();
    }
  }
  if (!erased_) co_await erase();
}

asio::awaitable<void> TaskController::step() {
  const TaskState state = stored_.status.state;
  if (state > TaskState::running) {
    co_await ended_step();
  } else if (unwanted()) {
    co_await shut_down_step();
  } else if (state < TaskState::accepted) {
    advance(TaskState::accepted, "accepted", "");
  } else if (state == TaskState::accepted) {
    advance(TaskState::preparing, "preparing", "");
  } else if (state == TaskState::preparing) {
    co_await prepare_step();
  } else if (state == TaskState::ready) {
    if (stored_.assigned.task.desired == TaskState::ready) {
      co_await changed_.changed();
    } else if (was_prepared()) {
      advance(TaskState::starting, "starting", "");
    } else {
      co_await prepare_step();
    }
  } else if (state == TaskState::starting) {
    co_await start_step();
  } else {
    co_await running_step();
  }
}

asio::awaitable<void> TaskController::prepare_step() {
  const Status prepared = co_await prepare();
  if (unwanted()) co_return;
  if (prepared) {
    advance(TaskState::ready, "prepared", "");
  } else if (is_temporary(prepared.error().kind)) {
    trouble(prepared.error());
    co_await pause();
  } else {
    advance(TaskState::rejected, stored_.status.message, prepared.error().message);
  }
}

asio::awaitable<Status> TaskController::prepare() {
  const AssignedTask& assigned = stored_.assigned;
  // Reject a bad name before creating anything.
  SKEP_CO_TRY(model::validate_image_reference("image", assigned.spec->container.image));
  if (must_leave_volumes_to_predecessor()) {
    SKEP_CO_TRY(co_await check_sources());
    co_return co_await ensure_image();
  }
  reserve_endpoints();
  stored_.container_intended = true;
  SKEP_CO_TRY(context_.db.put(stored_));
  const ContainerFiles files{container_files_folder(context_.options, container_id_)};
  const ResolvConf resolv =
      task_resolv_conf(*assigned.spec, read_node_resolver(context_.networks.has_resolver()));
  SKEP_CO_TRY(
      write_container_files(files, *assigned.spec, container_hostname(assigned), resolv.text));
  if (resolv.uses_resolver) SKEP_CO_TRY(context_.networks.use_resolver(id()));
  SKEP_CO_TRY(co_await context_.networks.open(id()));
  // Attach the network while the runtime unpacks and sets up. The two are independent.
  std::tuple<Status, Status> both = co_await (attach() && make_container());
  SKEP_CO_TRY(std::move(std::get<1>(both)));
  SKEP_CO_TRY(std::move(std::get<0>(both)));
  const std::vector<ContainerNetwork> networks = context_.networks.shown(stored_.endpoints);
  // Programs advertise their hostname's address to peers, so use the first overlay's, if any.
  const std::string& address = networks[networks.size() > 1 ? 1 : 0].address;
  SKEP_CO_TRY(rewrite_hosts(files, stored_.assigned.spec->container,
                            container_hostname(stored_.assigned), address,
                            networks.front().gateway));
  SKEP_CO_TRY(context_.db.put(stored_));
  Container row = shown_container();
  row.created_at = context_.options.clock();
  row.networks = networks;
  if (!shown_) context_.table.publish(row, "create", {});
  context_.table.put(std::move(row));
  shown_ = true;
  stored_.status.container = model::ContainerStatus{container_id_, 0, 0};
  co_return Status();
}

bool TaskController::must_leave_volumes_to_predecessor() const {
  return stored_.assigned.task.desired == TaskState::ready &&
         std::ranges::any_of(stored_.assigned.spec->container.mounts,
                             [this](const model::Mount& mount) {
                               return context_.volumes.may_be_exclusive(mount);
                             });
}

asio::awaitable<Status> TaskController::attach() {
  SKEP_CO_TRY_ASSIGN(stored_.endpoints, co_await context_.networks.attach(id()));
  stored_.status.local_address = context_.networks.local_address(stored_.endpoints);
  co_return Status();
}

asio::awaitable<Status> TaskController::make_container() {
  SKEP_CO_TRY(co_await ensure_image());
  drivers::ContainerRequest request =
      container_request(stored_.assigned, context_.options, context_.networks.namespace_path(id()));
  SKEP_CO_TRY_ASSIGN(std::vector<drivers::ContainerMount> wanted, co_await mounts());
  put_mounts(std::move(wanted), &request);
  request.spec.image = image_->reference;
  Result<drivers::CreatedContainer> made = co_await create(request);
  if (!made && made.error().kind == ErrorKind::not_found) {
    image_.reset();  // it was removed meanwhile
    SKEP_CO_TRY(co_await ensure_image());
    made = co_await create(request);
  }
  if (!made) co_return fail(std::move(made).error());
  stored_.container_handle = made->handle;
  co_return Status();
}

asio::awaitable<Result<drivers::CreatedContainer>> TaskController::create(
    const drivers::ContainerRequest& request) {
  std::variant<Result<drivers::CreatedContainer>, std::monostate> first =
      co_await (context_.runtime.create(request) || stop_wanted());
  if (first.index() == 1) co_return fail(unwanted_error());
  co_return std::get<0>(std::move(first));
}

asio::awaitable<Result<std::vector<drivers::ContainerMount>>> TaskController::mounts() {
  const std::vector<model::Mount> wanted = with_image_volumes(
      stored_.assigned.spec->container.mounts, parse_image_config(stored_.image_config));
  SKEP_CO_TRY(co_await check_sources());
  std::vector<drivers::ContainerMount> all;
  for (const model::Mount& mount : wanted) {
    drivers::ContainerMount made = runtime_mount(mount);
    if (mount.type == model::MountType::volume) {
      SKEP_CO_TRY_ASSIGN(PublishedVolume volume,
                         co_await context_.volumes.publish(container_id_, mount));
      made.source = std::move(volume.path);
      made.volume = std::move(volume.name);
      made.populate = !mount.volume || !mount.volume->no_copy;
    }
    all.push_back(std::move(made));
  }
  co_return all;
}

asio::awaitable<Status> TaskController::check_sources() {
  // Copy the shared_ptr: assign() may replace the spec meanwhile.
  const std::shared_ptr<const model::TaskSpec> spec = stored_.assigned.spec;
  std::set<PathKind> writable;
  for (const model::Mount& mount : spec->container.mounts) {
    if (mount.type != model::MountType::bind) continue;
    const Result<PathKind> there = co_await context_.paths.kind_of(mount.source);
    if (!there) co_return fail(there.error().within("bind source path " + mount.source));
    if (!mount.read_only) writable.insert(*there);
    if (*there != PathKind::missing) continue;
    co_return fail(
        ErrorKind::invalid,
        "invalid mount config for type \"bind\": bind source path does not exist: " + mount.source);
  }
  stored_.status.binds_files_only = !writable.empty() && !writable.contains(PathKind::folder);
  co_return Status();
}

Container TaskController::shown_container() const {
  const ImageConfig image = parse_image_config(stored_.image_config);
  Container row = container_record(stored_.assigned, image, context_.options);
  row.mounts =
      context_.volumes.shown_mounts(container_id_, with_image_volumes(row.spec.mounts, image));
  return row;
}

asio::awaitable<Status> TaskController::ensure_image() {
  if (image_) co_return Status();
  const AssignedTask& assigned = stored_.assigned;
  ImageNeed need;
  need.image = assigned.spec->container.image;
  need.auth = registry_auth(assigned.spec->registry_auth);
  need.deploy = assigned.task.service.str() + "/" + std::to_string(assigned.task.spec_version);
  // A task that had its image before skepd restarted has asked the registry already.
  need.is_restart = assigned.task.is_restart || !stored_.image_config.empty();
  std::variant<Result<TaskImage>, std::monostate> first =
      co_await (context_.images.ensure(std::move(need)) || stop_wanted());
  if (first.index() == 1) co_return fail(unwanted_error());
  SKEP_CO_TRY_ASSIGN(TaskImage image, std::get<0>(std::move(first)));
  SKEP_CO_TRY(validate_image_config(parse_image_config(image.config_json)));
  stored_.image_config = image.config_json;
  image_ = std::move(image);
  co_return Status();
}

std::string TaskController::warnings() const {
  const bool unchecked = parse_image_config(stored_.image_config).has_health_check;
  std::string text = context_.volumes.ignored_options(stored_.assigned.spec->container.mounts);
  for (const std::string& more :
       {image_ ? image_->warning : std::string(),
        std::string(unchecked ? "the image's HEALTHCHECK is not run" : "")}) {
    if (!more.empty()) text += (text.empty() ? "" : "; ") + more;
  }
  return text;
}

asio::awaitable<void> TaskController::stop_wanted() {
  while (!unwanted()) co_await changed_.changed();
}

asio::awaitable<void> TaskController::start_step() {
  const Result<drivers::StartedContainer> started = co_await context_.runtime.start(container_id_);
  if (started) {
    stored_.status.container = model::ContainerStatus{container_id_, started->pid, 0};
    const model::WallTime at = model::time_or_unset(started->started_at);
    const int64_t pid = started->pid;
    const model::WallTime now = context_.options.clock();
    context_.table.change(container_id_, [at, pid, now](Container& row) {
      row.state = ContainerState::running;
      row.pid = pid;
      row.started_at = at ? at : now;
    });
    if (const auto row = context_.table.get(container_id_))
      context_.table.publish(*row, "start", {});
    begin_watch();
    co_await await_listening();
    if (unwanted()) co_return;
    if (exit_) {
      end_by_exit();
    } else {
      // The error is the only text that `service ps` shows.
      advance(TaskState::running, "started", warnings());
    }
  } else if (is_temporary(started.error().kind)) {
    trouble(started.error());
    co_await pause();
  } else if (started.error().kind == ErrorKind::not_found) {
    advance(TaskState::failed, stored_.status.message, "container disappeared");
  } else {
    const std::string reason = "starting container failed: " + started.error().message;
    context_.table.change(container_id_, [&reason](Container& row) { row.error = reason; });
    advance(TaskState::failed, stored_.status.message, reason);
  }
}

asio::awaitable<void> TaskController::await_listening() {
  const auto limit = base::mono_time() + context_.options.listen_wait_max;
  std::chrono::milliseconds pause = kListenPauseFirst;
  while (!exit_ && !unwanted() && base::mono_time() < limit) {
    const Result<bool> listens = co_await context_.networks.listens(stored_.assigned.task);
    if (!listens) base::log_warning("agent", "task " + name_ + ": " + listens.error().message);
    if (listens.value_or(true)) co_return;
    co_await changed_.changed_within(pause);
    pause = std::min(pause * 2, kListenPauseMax);
  }
}

// The transaction that stops a task also withdraws it. This wait lets all nodes catch up.
asio::awaitable<void> TaskController::drain() {
  if (std::exchange(drained_, true) || stored_.status.state != TaskState::running) co_return;
  if (!context_.networks.is_backend(stored_.assigned.task)) co_return;
  const Result<model::Nanoseconds> time = model::drain_time(stored_.assigned.service_labels);
  if (!time) base::log_warning("agent", "task " + name_ + ": " + time.error().message);
  const auto end = base::mono_time() + time.value_or(model::Nanoseconds(0));
  while (!exit_ && base::mono_time() < end) {
    co_await changed_.changed_within(end - base::mono_time());
  }
}

void TaskController::begin_watch() {
  if (watching_) return;
  watching_ = true;
  context_.background.start(watch());
}

asio::awaitable<void> TaskController::watch() {
  std::chrono::milliseconds delay = context_.options.retry_first;
  while (!co_await watch_once()) {
    co_await background_pause(delay);
    delay = std::min(delay * 2, context_.options.retry_max);
  }
  watching_ = false;
  changed_.notify();
}

asio::awaitable<bool> TaskController::watch_once() {
  TaskExit exit;
  const Result<drivers::ContainerState> state = co_await context_.runtime.inspect(container_id_);
  if (!state) {
    if (state.error().kind != ErrorKind::not_found) co_return false;
    exit.vanished = true;
    note_exit(exit);
    co_return true;
  }
  if (state->state == drivers::ContainerState::State::created) {
    // It was running before, so a reboot must have ended its process.
    exit.vanished = true;
    note_exit(exit);
    co_return true;
  }
  context_.table.change(container_id_, [&state](Container& row) { apply_state(*state, &row); });
  const Result<drivers::ContainerExit> end = co_await context_.runtime.wait(container_id_);
  if (!end) {
    if (end.error().kind != ErrorKind::not_found) co_return false;
    exit.vanished = true;
  } else {
    exit.exit_code = end->exit_code;
    exit.oom_killed = end->oom_killed;
    exit.lost = end->lost;
    exit.finished_at = model::time_or_unset(end->finished_at);
  }
  note_exit(exit);
  co_return true;
}

void TaskController::note_exit(TaskExit exit) {
  if (!exit.finished_at) exit.finished_at = context_.options.clock();
  exit_ = exit;
  context_.table.change(container_id_, [&exit](Container& row) {
    row.state = exit.vanished ? ContainerState::dead : ContainerState::exited;
    row.pid = 0;
    row.exit_code = exit.exit_code;
    row.oom_killed = exit.oom_killed;
    row.finished_at = exit.finished_at;
    row.networks.clear();
  });
  const auto row = context_.table.get(container_id_);
  if (!row) return;
  model::Labels more;
  more["exitCode"] = std::to_string(exit.exit_code);
  context_.table.publish(*row, "die", std::move(more));
}

asio::awaitable<void> TaskController::describe() {
  std::chrono::milliseconds delay = context_.options.retry_first;
  while (true) {
    const Result<drivers::ContainerState> state = co_await context_.runtime.inspect(container_id_);
    if (state) {
      context_.table.change(container_id_, [&state](Container& row) { apply_state(*state, &row); });
      break;
    }
    if (state.error().kind == ErrorKind::not_found) {
      context_.table.erase(container_id_);
      break;
    }
    co_await background_pause(delay);
    delay = std::min(delay * 2, context_.options.retry_max);
  }
  describing_ = false;
  changed_.notify();
}

asio::awaitable<void> TaskController::background_pause(std::chrono::milliseconds delay) {
  co_await (context_.runtime_recovered.changed_within(delay) || removed_.changed());
}

asio::awaitable<void> TaskController::running_step() {
  begin_watch();
  while (!exit_ && !unwanted()) co_await changed_.changed();
  if (!unwanted()) end_by_exit();
}

void TaskController::end_by_exit() {
  if (!stored_.status.container) stored_.status.container = model::ContainerStatus{container_id_};
  stored_.status.container->exit_code = exit_->exit_code;
  stored_.status.container->pid = 0;
  const std::string error = exit_error(*exit_);
  if (error.empty()) {
    advance(TaskState::complete, "finished", "");
  } else {
    advance(TaskState::failed, stored_.status.message, error);
  }
}

asio::awaitable<Status> TaskController::stop_container() {
  if (!stored_.container_intended) co_return Status();
  co_await drain();
  // Copy the shared_ptr: assign() may replace the spec meanwhile.
  const std::shared_ptr<const model::TaskSpec> task = stored_.assigned.spec;
  const model::ContainerSpec& spec = task->container;
  if (const auto row = context_.table.get(container_id_);
      row && row->state == ContainerState::running) {
    context_.table.publish(*row, "kill", {});
  }
  Status stopped =
      co_await context_.runtime.stop(container_id_, spec.stop_signal, stop_grace_ms(spec));
  if (!stopped && stopped.error().kind == ErrorKind::invalid) {
    // The runtime doesn't recognize the service's or image's stop signal.
    stopped = co_await context_.runtime.stop(container_id_, "SIGTERM", stop_grace_ms(spec));
  }
  if (!stopped && stopped.error().kind != ErrorKind::not_found) co_return stopped;
  const auto limit = base::mono_time() + kExitEventWaitMax;
  while (watching_ && !exit_ && base::mono_time() < limit) {
    co_await changed_.changed_within(kExitEventWaitMax);
  }
  if (const auto row = context_.table.get(container_id_); row && exit_) {
    context_.table.publish(*row, "stop", {});
  }
  co_return Status();
}

asio::awaitable<void> TaskController::shut_down_step() {
  const Status stopped = co_await stop_container();
  if (!stopped) {
    trouble(stopped.error());
    co_await pause();
    co_return;
  }
  if (exit_ && stored_.status.container) {
    stored_.status.container->exit_code = exit_->exit_code;
    stored_.status.container->pid = 0;
  }
  // The successor starts on this report, so its volumes must be free by then. After a failure,
  // ended_step() tries again.
  co_await unmount_volumes();
  advance(TaskState::shutdown, "shutdown", "");
}

asio::awaitable<void> TaskController::unmount_volumes() {
  const Status done = co_await context_.volumes.unmount(container_id_);
  if (!done) base::log_warning("agent", "task " + name_ + ": " + done.error().message);
  unmounted_ = done.has_value();
}

asio::awaitable<void> TaskController::ended_step() {
  if (!stored_.endpoints.empty() && !erased_) {
    const Status released = co_await release_network();
    if (!released) {
      base::log_warning("agent", "task " + name_ + ": " + released.error().message);
      co_await pause();
    }
    co_return;
  }
  if (has_unseen_container()) {
    const Status dropped = co_await drop_container();
    if (!dropped) {
      base::log_warning("agent", "task " + name_ + ": " + dropped.error().message);
      co_await pause();
    }
    co_return;
  }
  if (!unmounted_) {
    co_await unmount_volumes();
    if (!unmounted_) co_await pause();
    co_return;
  }
  co_await changed_.changed();
}

bool TaskController::has_unseen_container() const {
  if (erased_ || !stored_.container_intended || describing_) return false;
  return stored_.status.state == TaskState::rejected || !context_.table.get(container_id_);
}

asio::awaitable<Status> TaskController::drop_container() {
  const Status removed = co_await context_.runtime.remove(container_id_, /*force=*/true);
  if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  SKEP_CO_TRY(co_await context_.volumes.release(container_id_));
  if (const auto row = context_.table.get(container_id_)) {
    context_.table.erase(container_id_);
    context_.table.publish(*row, "destroy", {});
  }
  stored_.container_intended = false;
  stored_.container_handle.clear();
  co_return context_.db.put(stored_);
}

// The task has been reported as ended, so neither its replacement nor an update waits for this.
asio::awaitable<void> TaskController::await_sent() {
  const auto limit = base::mono_time() + context_.options.linger_max;
  std::chrono::milliseconds pause = kListenPauseFirst;
  while (listed_ && base::mono_time() < limit) {
    const Result<bool> sending = co_await context_.networks.is_sending(id());
    if (!sending) base::log_warning("agent", "task " + name_ + ": " + sending.error().message);
    if (!sending.value_or(false)) co_return;
    co_await changed_.changed_within(pause);
    pause = std::min(pause * 2, kListenPauseMax);
  }
}

asio::awaitable<Status> TaskController::release_network() {
  co_await await_sent();
  SKEP_CO_TRY(co_await context_.networks.release(id()));
  stored_.endpoints.clear();
  // The managers may now reuse its addresses.
  if (std::exchange(stored_.status.holds_addresses, false)) publish_status();
  co_return context_.db.put(stored_);
}

asio::awaitable<void> TaskController::erase() {
  while (true) {
    const Status erased = co_await erase_once();
    if (erased) co_return;
    base::log_warning("agent",
                      "task " + name_ + " can't be removed yet: " + erased.error().message);
    co_await pause();
  }
}

asio::awaitable<Status> TaskController::erase_once() {
  if (stored_.status.state <= TaskState::running) SKEP_CO_TRY(co_await stop_container());
  if (stored_.container_intended) {
    const Status removed = co_await context_.runtime.remove(container_id_, /*force=*/true);
    if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  }
  // Release both the network and the volumes, even if one's driver is unavailable.
  Status detached;
  if (!stored_.endpoints.empty()) detached = co_await release_network();
  SKEP_CO_TRY(co_await context_.volumes.release(container_id_));
  SKEP_CO_TRY(std::move(detached));
  const std::string files = container_files_folder(context_.options, container_id_);
  const std::string logs = container_log_folder(context_.options, container_id_);
  std::function<Status()> remove_folders = [files, logs]() -> Status {
    SKEP_TRY(remove_folder(files));
    return remove_folder(logs);
  };
  SKEP_CO_TRY(co_await context_.disk.run(std::move(remove_folders)));
  SKEP_CO_TRY(context_.db.remove(stored_.assigned.task.id));
  // Background work must not outlive this object. The removal above ends its waits.
  removed_.notify();
  while (watching_ || describing_) co_await changed_.changed();
  if (const auto row = context_.table.get(container_id_)) {
    context_.table.erase(container_id_);
    context_.table.publish(*row, "destroy", {});
  }
  erased_ = true;
  co_return Status();
}

void TaskController::advance(TaskState state, std::string_view message, std::string error) {
  if (state <= stored_.status.state) return;
  // This keeps the task's connections on all nodes until release_network().
  if (state > TaskState::running && exit_ && context_.networks.is_backend(stored_.assigned.task))
    stored_.status.holds_addresses = !stored_.endpoints.empty();
  stored_.status.state = state;
  stored_.status.message = message;
  stored_.status.error = std::move(error);
  delay_ = std::chrono::milliseconds(0);
  publish_status();
}

void TaskController::trouble(const Error& error) {
  std::string text = context_.runtime_problem();
  if (text.empty() || error.kind != ErrorKind::unavailable) text = error.message;
  if (text == stored_.status.error) return;
  stored_.status.error = std::move(text);
  publish_status();
}

void TaskController::publish_status() {
  stored_.status.timestamp = context_.options.clock();
  if (const Status kept = context_.db.put_status(stored_.assigned.task.id, stored_.status); !kept) {
    base::log_error("agent", "task " + name_ + ": " + kept.error().message);
  }
  context_.report(TaskReport{stored_.assigned.task.id, stored_.status});
}

asio::awaitable<void> TaskController::pause() {
  delay_ = delay_.count() == 0 ? context_.options.retry_first
                               : std::min(delay_ * 2, context_.options.retry_max);
  // Wait until the delay passes, the runtime recovers or the desired state changes.
  co_await (context_.runtime_recovered.changed_within(delay_) || changed_.changed());
}

}  // namespace skep::agent
