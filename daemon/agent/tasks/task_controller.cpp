// The state machine of one task. step() picks the handler for the current state, such as
// prepare_step(). Each handler does that state's work and makes at most one transition.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/task_controller.hpp"

#include <fmt/core.h>
#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <utility>

#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/validate.hpp"
#include "daemon/agent/containers/log_request.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/tasks/task_container.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {

using model::ConditionKind;
using model::TaskState;
using namespace asio::experimental::awaitable_operators;  // || on awaitables

namespace {

// The minimum time between two status reports about failed health checks. Each report is a write on
// every manager, and a check's output may differ every time.
constexpr std::chrono::seconds kProbeReportPauseMin{5};

// A program that ignores its reload signal for this long is stuck, and its task fails. It would
// otherwise keep its old files for ever, such as a certificate that will expire.
constexpr std::chrono::seconds kReloadsIgnoredMax{60};

std::string exit_error(const ProcessExit& exit) {
  if (exit.vanished) return "container disappeared";
  if (!exit.failure.empty()) return exit.failure;
  if (!exit.lost.empty()) return exit.lost;
  if (exit.exit_code == 0) return {};
  std::string text = fmt::format("task: non-zero exit ({})", exit.exit_code);
  if (exit.oom_killed) text += ": killed for lack of memory";
  return text;
}

// Whether `task` replaces the container `other`. That is so if `other` is in the same slot and is
// being stopped, or if it belongs to a removed service with the same name as the service of `task`.
// Service names are unique, so the same name with another id means a removed service.
bool is_predecessor(const Container& other, const model::Task& task, const OwnedContainers& owned) {
  const auto label = [&](const std::string& name) {
    const auto found = other.labels.find("com.docker.swarm." + name);
    return found == other.labels.end() ? "" : found->second;
  };
  if (label("service.name") != task.service_name) return false;
  if (label("service.id") != task.service.str()) return true;
  const auto owner = owned.find(other.id);
  return label("task.name").starts_with(task.service_name + "." + task.slot.str() + ".") &&
         (owner == owned.end() || !owner->second->is_wanted());
}

// The spec's mounts plus the image's volumes, which are known only once the container is prepared.
std::vector<model::Mount> mounts_of(const ContainerController& container) {
  return all_mounts(container.config(), container.config().spec.container.mounts,
                    parse_image_config(container.stored().image_config));
}

// Fails with `busy` while an old task that `task` replaces still runs and writes to the same mount.
// An old database, for example, may still be saving its data. The node must check this itself,
// because the managers don't wait for the old task in three cases: it was rejected, its node was
// declared down, or its service was removed.
Status await_predecessor(const model::Task& task, const std::vector<model::Mount>& mounts,
                         const NodeContext& node) {
  const auto is_written = [](const model::Mount& mount) {
    return !mount.source.empty() && !mount.read_only;
  };
  if (std::ranges::none_of(mounts, is_written)) return {};
  for (const std::shared_ptr<const Container>& other : node.table.list()) {
    if (other->state != ContainerState::running || !is_predecessor(*other, task, node.owned))
      continue;
    for (const ContainerMount& mount : other->mounts) {
      const std::string& source = mount.name.empty() ? mount.source : mount.name;
      if (!source.empty() && !mount.read_only &&
          std::ranges::count(mounts, source, &model::Mount::source))
        return fail(ErrorKind::busy, "waiting for " + other->name + ", which still uses " + source);
    }
  }
  return {};
}

std::vector<std::string> nonlocal_volumes(const model::ContainerSpec& spec,
                                          const Volumes& volumes) {
  std::vector<std::string> names;
  for (const model::Mount& mount : spec.mounts) {
    if (!model::may_be_local(mount)) continue;
    const Result<Volume> found = volumes.find(mount.source);
    if (!found) continue;
    model::Labels labels = mount.volume ? mount.volume->labels : model::Labels();
    labels.insert(found->labels.begin(), found->labels.end());
    const auto of_driver =
        found->scope == "global" ? model::Storage::shared : model::Storage::local;
    if (model::storage_of({found->driver, found->options}, labels, of_driver) !=
        model::Storage::local)
      names.push_back(mount.source);
  }
  return names;
}

// Returns the sources of the binds with data that are on a shared file system, such as NFS. A path that
// can't be checked counts as local, the safe guess: its data isn't assumed to exist on other nodes.
asio::awaitable<std::vector<std::string>> shared_binds(std::vector<model::Mount> mounts,
                                                       PathProbes& probes) {
  std::vector<std::string> shared;
  for (const model::Mount& mount : mounts) {
    if (!model::is_data_bind(mount)) continue;
    const std::string& path = mount.source;
    const Result<PathKind> kind = co_await probes.kind_of(path, PathQuestion::sharing);
    if (!kind) base::log_warning("agent", "bind source path " + path + ": " + kind.error().message);
    if (kind == PathKind::shared) shared.push_back(path);
  }
  co_return shared;
}

bool has_process(const model::TaskStatus& status) {
  return status.container && status.container->pid != 0;
}

ContainerController::Phase phase_of(const model::TaskStatus& status) {
  using Phase = ContainerController::Phase;
  if (status.state > TaskState::running) return Phase::ended;
  return status.state == TaskState::running || has_process(status) ? Phase::running
                                                                   : Phase::prepared;
}

}  // namespace

TaskController::TaskController(NodeContext& node, const Tasks& tasks, Report report,
                               StoredTask stored, bool adopted, TaskContainer container)
    : node_(node),
      tasks_(tasks),
      report_(std::move(report)),
      stored_(std::move(stored)),
      usable_(std::move(container.usable)),
      container_(node_, *this, stored_.container, std::move(container.config)) {
  // Reserve the task's host-mode ports at once. The message that assigns this task may also stop
  // its predecessor, and no other process must be able to take the ports in between.
  if (!unwanted()) node_.sandboxes.ports().keep(sandbox_of(stored_.assigned));
  if (adopted) return;
  // agent.db has no row for this task: either it is new, or the database was lost. So start from
  // the status that the managers have, which is later checked against the real container.
  stored_.status = stored_.assigned.task.status;
  const TaskState state = stored_.status.state;
  stored_.container.intended = state >= TaskState::preparing && state <= TaskState::running;
  // We have only the task status from the managers, which doesn't tell whether the container has
  // already run. Record the container as fully created, so that it isn't mistaken for one whose
  // creation was interrupted.
  if (stored_.container.intended && !was_prepared())
    stored_.status.container = model::ContainerStatus{container_.config().id, 0, 0};
  if (stored_.container.intended && stored_.status.health_checked) {
    stored_.container.health.emplace();
    if (state == TaskState::running)
      stored_.container.health->condition = health::Condition::healthy;
  }
  if (stored_.container.intended || stored_.status.reserves_addresses ||
      node_.sandboxes.knows(sandbox()))
    reserve_endpoints();
}

void TaskController::reserve_endpoints() {
  if (is_sidecar()) return;
  stored_.container.endpoints = node_.sandboxes.reserve(sandbox_of(stored_.assigned));
  stored_.status.reserves_addresses = !stored_.assigned.task.addresses.empty();
}

void TaskController::assign(const AssignedTask& assigned) {
  // The desired state never goes backwards, even if a stale leader says so.
  const TaskState desired = std::max(stored_.assigned.task.desired, assigned.task.desired);
  const bool same = listed_ && desired == stored_.assigned.task.desired;
  if ((assigned.files && !stored_.assigned.files) || awaits_volumes_)
    container_.changed().notify();  // the task may be waiting for its files or volumes
  if (assigned.spec->reloads() &&
      (assigned.task.spec_version != stored_.assigned.task.spec_version ||
       assigned.task.addresses != stored_.assigned.task.addresses)) {
    reload_due_ = true;
    container_.changed().notify();
  }
  if (assigned.task.spec_version != stored_.assigned.task.spec_version) {
    next_port_look_ = base::mono_time();  // it may have got another service's port
    container_.changed().notify();
  }
  if (assigned.service_labels != stored_.assigned.service_labels ||
      assigned.task.served_ports != stored_.assigned.task.served_ports) {
    ports_due_ = true;
    container_.changed().notify();
  }
  stored_.assigned = assigned;
  stored_.assigned.task.desired = desired;
  listed_ = true;
  if (same) return;
  if (unwanted()) node_.sandboxes.ports().free(sandbox());
  delay_.reset();
  if (const Status kept = node_.db->put(stored_); !kept) {
    base::log_error("agent", kept.error().message);
  }
  container_.changed().notify();
}

void TaskController::unlist() {
  if (!listed_) return;
  listed_ = false;
  node_.sandboxes.ports().free(sandbox());
  delay_.reset();
  container_.changed().notify();
}

void TaskController::interrupt() {
  if (!goes_on()) return;
  stored_.status.interrupted = true;
  publish_status();
  container_.changed().notify();
}

void TaskController::note_runtime_recovery() {
  if (!erased_) clear(ConditionKind::retrying);
}

ContainerOwner::Intent TaskController::intent() const {
  if (!listed_) return Intent::discard;
  return stored_.assigned.task.wanted() && !stored_.status.interrupted ? Intent::run : Intent::stop;
}

ImageNeed TaskController::image_need() const {
  const AssignedTask& assigned = stored_.assigned;
  return {.image = assigned.spec->container.image,
          .auth = registry_auth(assigned.spec->registry_auth),
          .deploy = assigned.task.service.str() + "/" + std::to_string(assigned.task.spec_version),
          .is_restart = assigned.task.made_for.restart};
}

Result<std::vector<SecretFile>> TaskController::secret_files() const {
  const model::TaskSpec& first = container_.config().spec;
  return task_files(stored_.assigned, (first.reloads() ? *stored_.assigned.spec : first).container,
                    template_context(stored_.assigned, node_.options));
}

Status TaskController::save_container() {
  // Once the container's endpoints are gone, tell the managers that they may reuse its addresses.
  if (stored_.container.endpoints.empty() &&
      std::exchange(stored_.status.reserves_addresses, false))
    publish_status();
  return node_.db->put(stored_);
}

asio::awaitable<void> TaskController::run() {
  recheck_owner();
  if (was_prepared()) container_.adopt(phase_of(stored_.status));
  if (!stored_.status.host_ports.empty()) show_host_ports();
  while (listed_) {
    if (has_ended() && !erased_ && stored_.assigned.task.desired >= TaskState::remove) {
      co_await erase();
    } else {
      co_await step();
    }
  }
  if (!erased_) co_await erase();
}

asio::awaitable<void> TaskController::step() {
  const TaskState state = stored_.status.state;
  if (erased_) {
    co_await container_.changed().changed();
  } else if (state > TaskState::running) {
    co_await ended_step();
  } else if (unwanted() || stored_.status.is_unhealthy()) {
    co_await shut_down_step();
  } else if (state < TaskState::accepted) {
    advance(TaskState::accepted, "accepted");
  } else if (state == TaskState::accepted) {
    advance(TaskState::preparing, "preparing");
  } else if (state == TaskState::preparing) {
    co_await prepare_step();
  } else if (state == TaskState::ready) {
    if (stored_.assigned.task.desired == TaskState::ready) {
      co_await container_.changed().changed();
    } else if (was_prepared()) {
      advance(TaskState::starting, "starting");
    } else {
      co_await prepare_step();
    }
  } else if (container_.exit()) {
    co_await look_at_folders();
    end_by_exit();
  } else if (state == TaskState::starting && !has_process(stored_.status)) {
    co_await start_step();
  } else if (state == TaskState::starting) {
    co_await starting_step();
  } else if (reload_due_ && stored_.assigned.spec->reloads() && stored_.assigned.files) {
    co_await reload_step();
  } else {
    co_await running_step();
  }
}

asio::awaitable<void> TaskController::prepare_step() {
  const Status prepared = co_await prepare();
  const std::vector<std::string> shared =
      co_await shared_binds(container_.config().spec.container.mounts, node_.paths);
  model::TaskStatus& status = stored_.status;
  status.local_address = bridge_address(stored_.container.endpoints);
  status.binds_files_only = container_.binds_files_only().value_or(status.binds_files_only);
  status.nonlocal_volumes = nonlocal_volumes(container_.config().spec.container, node_.volumes);
  std::ranges::copy(shared, std::back_inserter(status.nonlocal_volumes));
  if (was_prepared()) status.unwritten_folders = co_await look_at_anonymous_volumes();
  status.health_checked = stored_.container.health.has_value();
  if (!container_.refused_edits().empty())
    status.conditions.set({ConditionKind::edit_refused, container_.refused_edits()});
  recheck_owner();  // its exit may be why the preparation has failed
  if (unwanted()) co_return;
  if (prepared) {
    advance(TaskState::ready, "prepared");
  } else if (is_temporary(prepared.error().kind)) {
    report_retry(prepared.error());
    co_await pause();
  } else {
    end_as(TaskState::rejected, prepared.error().message,
           {.exhausted = prepared.error().kind == ErrorKind::exhausted});
  }
}

asio::awaitable<Status> TaskController::prepare() {
  if (!usable_) co_return usable_;
  if (must_yield_to_predecessor()) co_return co_await container_.prefetch();
  if (!stored_.assigned.task.volumes.empty()) {
    SKEP_CO_TRY(co_await container_.prefetch());
    SKEP_CO_TRY(co_await await_cluster_volumes());
  }
  if (is_sidecar()) {
    SKEP_CO_TRY(co_await container_.prefetch());
    SKEP_CO_TRY(join_owner());
  }
  reserve_endpoints();
  SKEP_CO_TRY(co_await container_.prepare());
  stored_.status.container = model::ContainerStatus{container_.config().id, 0, 0};
  co_return Status();
}

asio::awaitable<Status> TaskController::await_cluster_volumes() {
  while (!unwanted()) {
    Status granted;
    for (const model::TaskVolume& volume : stored_.assigned.task.volumes) {
      if (granted) granted = node_.volumes.cluster().assigned().check_grant(volume.name, id());
    }
    awaits_volumes_ = !granted;
    if (granted) co_return granted;
    report_retry(granted.error());
    co_await container_.changed().changed();
  }
  co_return fail(ErrorKind::cancelled, "it is not wanted any more");
}

bool TaskController::has_lost_a_volume() const {
  return std::ranges::any_of(stored_.assigned.task.volumes,
                             [this](const model::TaskVolume& volume) {
                               const model::VolumeAttachment* own =
                                   node_.volumes.cluster().assigned().own_attachment(volume.name);
                               return own && own->is_revoked();
                             });
}

bool TaskController::must_yield_to_predecessor() const {
  if (stored_.assigned.task.desired != TaskState::ready) return false;
  const auto old = tasks_.find(stored_.assigned.task.start_after);
  return is_sidecar() || model::has_fixed_address(*stored_.assigned.spec) ||
         (old != tasks_.end() && old->second->stored_.status.has_image_files) ||
         std::ranges::any_of(
             container_.config().spec.container.mounts, [this](const model::Mount& mount) {
               return node_.volumes.may_be_exclusive(mount) ||
                      (!mount.source.empty() && !model::files_image_of(mount).empty());
             });
}

bool TaskController::needs_attendance() const {
  return stored_.assigned.service_labels.contains(std::string(model::kAttendedLabel));
}

asio::awaitable<Status> TaskController::await_attendance() {
  const base::MonoTime limit = base::mono_time() + std::chrono::seconds(30);
  while (needs_attendance() && !container_.is_attended()) {
    if (unwanted() || base::mono_time() >= limit)
      co_return fail(ErrorKind::invalid, "no client has come to attend it");
    co_await container_.changed().changed_within(limit - base::mono_time());
  }
  co_return Status();
}

std::optional<FormerLog> TaskController::former_log() const {
  if (needs_attendance()) return std::nullopt;  // its client has seen the output
  const model::Task& task = stored_.assigned.task;
  const std::shared_ptr<const Container> row = node_.table.get(container_.config().id);
  const bool was_brief = row && row->finished_at - row->started_at < model::kRepeatedFailureWithin;
  return FormerLog{task.service, task.id, task.slot.number,
                   stored_.status.state == TaskState::failed && was_brief &&
                       task.made_for.restart && !task.is_first_failure};
}

// Opens the host-mode ports and starts the container. prepare() would be too early to open them,
// because the task that this one replaces may still be using them then.
asio::awaitable<Result<int64_t>> TaskController::start() {
  SKEP_CO_TRY(co_await await_attendance());
  SKEP_CO_TRY(await_predecessor(stored_.assigned.task, mounts_of(container_), node_));
  if (!stored_.assigned.spec->host_ports.empty() && stored_.status.host_ports.empty()) {
    SKEP_CO_TRY_ASSIGN(stored_.status.host_ports, co_await node_.sandboxes.ports().open(sandbox()));
    show_host_ports();
    publish_status();
  }
  co_return co_await container_.start();
}

void TaskController::show_host_ports() {
  node_.table.change(container_.config().id,
                     [this](Container& row) { row.host_ports = stored_.status.host_ports; });
}

asio::awaitable<void> TaskController::start_step() {
  const Result<int64_t> pid = co_await start();
  if (pid) {
    stored_.status.container = model::ContainerStatus{container_.config().id, *pid, 0};
    wake_sidecars();
    if (!stored_.status.health_checked) co_return;
    // Report the container's id and pid now: with a health check, RUNNING may be minutes away.
    stored_.status.conditions.clear(ConditionKind::retrying);
    publish_status();
  } else if (is_temporary(pid.error().kind)) {
    report_retry(pid.error());
    co_await pause();
  } else {
    end_as(TaskState::failed, pid.error().message);
  }
}

asio::awaitable<void> TaskController::starting_step() {
  co_await await_health();
  const std::string not_listening = co_await await_listening();
  // An update would go on at once if the first report of RUNNING didn't name a closed port.
  ports_due_ = true;
  if (goes_on()) co_await check_ports();
  if (!goes_on()) co_return;
  model::Conditions& conditions = stored_.status.conditions;
  if (!not_listening.empty()) {
    warn({ErrorKind::deadline, not_listening});
    if (!has_closed_ports()) conditions.set({ConditionKind::not_listening, not_listening});
    ports_due_ = true;
  }
  if (std::string warnings = container_.warnings(); !warnings.empty())
    conditions.set({ConditionKind::degraded, std::move(warnings)});
  conditions.clear(ConditionKind::probe_failed);
  advance(TaskState::running, "started");
  next_look_ =
      base::mono_time() + node_.options.folder_period / 3;  // its entrypoint may be writing
  wake_sidecars();
}

asio::awaitable<void> TaskController::running_step() {
  note_health();
  if (!goes_on()) co_return;
  std::optional<model::Nanoseconds> period;
  const auto check_within = [&](model::Nanoseconds time) {
    period = std::min(period.value_or(time), time);
  };
  if (needs_attendance() && !container_.is_attended()) {
    container_.note_failure("its client has left");
    if (const Status stopped = co_await container_.stop(); !stopped) warn(stopped.error());
  }
  if (observes_folders() && base::mono_time() >= next_look_) {
    if (co_await look_at_folders()) publish_status();
    co_return;  // the task's state may have changed meanwhile
  }
  if (!goes_on()) co_return;
  if (needs_attendance()) check_within(std::chrono::milliseconds(500));
  if (observes_folders()) check_within(next_look_ - base::mono_time());
  if (sends_logs(container_.config().spec)) {
    note_log_problem();
    check_within(node_.options.log_problem_period);
  }
  if (next_port_look_) check_within(*next_port_look_ - base::mono_time());
  if (ports_due_ || (next_port_look_ && base::mono_time() >= *next_port_look_)) {
    co_await check_ports();
  } else if (period) {
    co_await container_.changed().changed_within(*period);
  } else {
    co_await container_.changed().changed();
  }
}

asio::awaitable<void> TaskController::reload_step() {
  reload_due_ = false;
  const uint64_t version = stored_.assigned.task.spec_version;
  Status done = co_await node_.sandboxes.follow_addresses(sandbox_of(stored_.assigned));
  reserve_endpoints();
  warn_on_error(save_container(), "task " + id().str());
  // A network that can't be joined doesn't hold back the files.
  auto kind = ConditionKind::reload_failed;
  if (version != reloaded_version_) {
    const Result<ContainerController::Reload> reloaded = co_await container_.reload();
    const bool is_ignored = reloaded == ContainerController::Reload::ignored;
    if (!is_ignored) reloads_ignored_since_.reset();
    if (reloaded == ContainerController::Reload::accepted) {
      reloaded_version_ = version;
    } else if (is_ignored) {
      done = fail(ErrorKind::busy, "the program ignores its reload signal");
      if (!reloads_ignored_since_) reloads_ignored_since_ = base::mono_time();
      if (goes_on() && base::mono_time() - *reloads_ignored_since_ >= kReloadsIgnoredMax)
        set({ConditionKind::unhealthy, "unhealthy container: " + done.error().message});
    } else if (done && reloaded) {
      kind = ConditionKind::reload_rejected;
      done = fail(ErrorKind::invalid, "the program has rejected its new files");
    } else if (done) {
      done = fail(reloaded.error());
    }
  }
  if (!done && (std::exchange(reload_due_, true) || !goes_on())) co_return;
  model::Conditions conditions = stored_.status.conditions;
  conditions.clear(ConditionKind::reload_failed);
  conditions.clear(ConditionKind::reload_rejected);
  if (!done) conditions.set({kind, "can't apply a change: " + done.error().message});
  const bool is_newer =
      std::exchange(stored_.status.reloaded_version, reloaded_version_) != reloaded_version_;
  if (std::exchange(stored_.status.conditions, conditions) != conditions || is_newer)
    publish_status();
  if (done) {
    delay_.reset();
  } else {
    co_await pause();
  }
}

void TaskController::note_log_problem() {
  const std::string problem = container_.log_problem();
  if (problem.empty()) {
    clear(ConditionKind::logs_undelivered);
  } else if (set({ConditionKind::logs_undelivered, "log driver: " + problem})) {
    warn({ErrorKind::unavailable, "log driver: " + problem});
  }
}

bool TaskController::goes_on() const {
  return !container_.exit() && !unwanted() && !stored_.status.is_unhealthy();
}

void TaskController::note_health() {
  const std::optional<health::State>& checked = stored_.container.health;
  if (!checked || !goes_on()) return;
  const bool is_unhealthy = checked->condition == health::Condition::unhealthy;
  std::string failure = container_.probe_error();
  if (failure.empty() || is_unhealthy) failure = health::last_failure(*checked);
  if (is_unhealthy) {
    set({ConditionKind::unhealthy, "unhealthy container: " + failure});
  } else if (base::mono_time() >= next_probe_report_) {
    const auto kind = ConditionKind::probe_failed;
    if (failure.empty() ? clear(kind) : set({kind, failure}))
      next_probe_report_ = base::mono_time() + kProbeReportPauseMin;
  }
}

void TaskController::note_exit_code() {
  if (!container_.exit()) return;
  stored_.status.container =
      model::ContainerStatus{container_.config().id, 0, container_.exit()->exit_code};
}

void TaskController::end_by_exit() {
  interrupt_sidecars();
  note_exit_code();
  std::string error = exit_error(*container_.exit());
  // A start script or a supervisor may exit with 0 after the kernel has killed its server.
  const std::optional<model::RestartPolicy>& restart = stored_.assigned.spec->restart;
  if (error.empty() && container_.exit()->oom_killed && restart &&
      restart->condition == model::RestartCondition::on_failure &&
      model::starts_as_in_compose(stored_.assigned.service_labels))
    error = "a process was killed for lack of memory";
  if (error.empty()) {
    advance(TaskState::complete, "finished");
  } else {
    const ProcessExit ended = *container_.exit();
    model::ErrorCauses causes{.lost = !ended.lost.empty()};
    if (!ended.vanished && ended.failure.empty() && ended.lost.empty())
      causes = {.exit_code = ended.exit_code != 0, .out_of_memory = ended.oom_killed};
    end_as(TaskState::failed, error, causes);
  }
}

// Stops the container, after a delay in which all nodes' balancers learn that the task is leaving.
asio::awaitable<Status> TaskController::drain_and_stop() {
  // A task whose volume now belongs to another node is killed at once, so that it writes nothing
  // more.
  if (has_lost_a_volume()) {
    interrupt_sidecars();
    co_return co_await container_.stop("SIGKILL", model::Nanoseconds(0));
  }
  if (!std::exchange(drained_, true) && stored_.status.state == TaskState::running &&
      node_.networks.cluster.is_backend(stored_.assigned.task)) {
    const Result<model::Nanoseconds> time = model::drain_time(stored_.assigned.service_labels);
    if (!time) warn(time.error());
    model::Nanoseconds wait = time.value_or(model::Nanoseconds(0));
    // Limit an unhealthy task's drain time (the wait before it is stopped) to the default. A longer
    // time lets proxies that poll the API notice that a task is stopping. But the API shows an
    // unhealthy task as running until it has stopped, so waiting longer wouldn't help.
    if (stored_.status.is_unhealthy()) wait = std::min(wait, model::kDrainDefault);
    const auto end = base::mono_time() + wait;
    while (!container_.exit() && base::mono_time() < end)
      co_await container_.changed().changed_within(end - base::mono_time());
  }
  interrupt_sidecars();
  co_return co_await container_.stop();
}

asio::awaitable<void> TaskController::shut_down_step() {
  const Status stopped = co_await drain_and_stop();
  if (!stopped) {
    report_retry(stopped.error());
    co_await pause();
    co_return;
  }
  note_exit_code();
  co_await look_at_folders();
  // Unmount the volumes before reporting the stop, because that report lets the successor start. If
  // the unmount fails, ended_step() tries again.
  const Status handed_over = co_await container_.undo(Undo::hand_over);
  if (!handed_over) warn(handed_over.error());
  if (stored_.status.is_unhealthy()) {
    advance(TaskState::failed, stored_.status.message);
  } else {
    // Delay the cleanup: ending the runtime's helper processes would slow the replacement's start.
    constexpr std::chrono::seconds kReleaseDelay{3};
    release_at_ = base::mono_time() + kReleaseDelay;
    advance(TaskState::shutdown, "shutdown");
  }
}

// Releases the resources of a task that has ended. The task has been reported as ended, so neither
// its replacement nor an update waits for this.
asio::awaitable<void> TaskController::ended_step() {
  const TaskState desired = stored_.assigned.task.desired;
  const bool releases = base::mono_time() >= release_at_;
  Status done = co_await container_.undo(releases ? Undo::release : Undo::disconnect);
  // An ended task usually keeps its container. But remove the container if `docker ps` doesn't list
  // it, or if the task was rejected. Such a container would keep its volumes in use, and users
  // couldn't see what is using them.
  // The removal also ends the wait of a client that attends a task that couldn't start.
  const bool rejected =
      stored_.status.state == TaskState::rejected || (needs_attendance() && !container_.exit());
  if (container_.is_hidden() || (rejected && stored_.container.intended)) {
    done = co_await container_.undo(Undo::remove);
    if (done) done = save_container();
  }
  if (!done) warn(done.error());
  if (!listed_ || desired != stored_.assigned.task.desired) co_return;
  if (done && releases) {
    co_await container_.changed().changed();
  } else if (done) {
    co_await container_.changed().changed_within(release_at_ - base::mono_time());
  } else {
    co_await pause();
  }
}

asio::awaitable<void> TaskController::erase() {
  while (true) {
    const Status erased = co_await erase_once();
    if (erased) co_return;
    warn(erased.error().within("it can't be removed yet"));
    co_await pause();
  }
}

asio::awaitable<Status> TaskController::erase_once() {
  if (stored_.status.state <= TaskState::running) SKEP_CO_TRY(co_await drain_and_stop());
  SKEP_CO_TRY(co_await container_.undo(Undo::remove));
  SKEP_CO_TRY(co_await node_.db->disk().confirm(node_.db->remove(id())));
  erased_ = true;
  co_return Status();
}

void TaskController::end_as(TaskState state, std::string why, model::ErrorCauses causes) {
  stored_.status.conditions.set({ConditionKind::failed, std::move(why), causes});
  advance(state, stored_.status.message);
}

void TaskController::advance(TaskState state, std::string_view message) {
  if (state <= stored_.status.state) return;
  // The container of a task that received traffic has exited, but its network interfaces may still
  // exist. Report that in `reserves_addresses`: while that field is set, all nodes keep their
  // connections to the task open.
  if (state > TaskState::running && container_.exit() &&
      node_.networks.cluster.is_backend(stored_.assigned.task))
    stored_.status.reserves_addresses = !stored_.container.endpoints.empty();
  // Free the host-mode ports before reporting the task's end, which lets its successor start.
  if (state > TaskState::running && !stored_.assigned.spec->host_ports.empty()) {
    node_.sandboxes.ports().close(sandbox());
    stored_.status.host_ports.clear();
    show_host_ports();
  }
  stored_.status.state = state;
  stored_.status.message = message;
  std::erase_if(stored_.status.conditions.all, [&](const model::TaskCondition& one) {
    if (state > TaskState::running)
      return one.kind != ConditionKind::failed && one.kind != ConditionKind::unhealthy;
    return one.kind == ConditionKind::retrying || one.kind == ConditionKind::awaits_listener;
  });
  delay_.reset();
  publish_status();
}

void TaskController::report_retry(const Error& error) {
  if (stored_.status.is_unhealthy()) return warn(error);  // the status keeps the reason for its end
  std::string text = node_.runtime_status.error;
  if (text.empty() || error.kind != ErrorKind::unavailable) text = error.message;
  set({ConditionKind::retrying, std::move(text)});
}

bool TaskController::set(model::TaskCondition condition) {
  const bool changed = stored_.status.conditions.set(std::move(condition));
  if (changed) publish_status();
  return changed;
}

bool TaskController::clear(ConditionKind kind) {
  const bool changed = stored_.status.conditions.clear(kind);
  if (changed) publish_status();
  return changed;
}

void TaskController::warn(const Error& error) const {
  base::log_warning("agent", "task " + id().str() + ": " + error.message);
}

void TaskController::publish_status() {
  stored_.status.timestamp = node_.options.clock();
  if (const Status kept = node_.db->put_status(id(), stored_.status); !kept) {
    base::log_error("agent", "task " + id().str() + ": " + kept.error().message);
  }
  report_(TaskReport{id(), stored_.status});
}

asio::awaitable<void> TaskController::pause() {
  // Wait until the delay passes, the runtime recovers or the desired state changes.
  co_await (node_.runtime_recovered.changed_within(delay_.next()) ||
            container_.changed().changed());
}

}  // namespace skep::agent
