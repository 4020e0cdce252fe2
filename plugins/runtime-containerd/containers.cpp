// Runs, inspects and removes containers. Creation is in container_create.cpp.
//
// containerd may have a container's record but no task (process) for it: its shim died, the machine
// rebooted, it was created with "files_only", or release() freed its shim. Such a container is
// reported as stopped. Unless release() saved its exit status, it is "lost", with exit code 255.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/containers.hpp"

#include <google/protobuf/empty.pb.h>
#include <signal.h>

#include <algorithm>
#include <fstream>
#include <limits>
#include <sstream>
#include <system_error>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/snapshots/v1/snapshots.pb.h"
#include "github.com/containerd/containerd/api/services/tasks/v1/tasks.pb.h"
#include "runtime-containerd/bind_sources.hpp"
#include "runtime-containerd/cgroup.hpp"
#include "runtime-containerd/oci_spec.hpp"
#include "runtime-containerd/orphans.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/files.hpp"

namespace skep::containerd {

namespace containers = ::containerd::services::containers::v1;
namespace fs = std::filesystem;
namespace snapshots = ::containerd::services::snapshots::v1;
namespace tasks = ::containerd::services::tasks::v1;
namespace types = ::containerd::v1::types;
using google::protobuf::Empty;
using sdk::Failure;
using sdk::json;

namespace {

constexpr int kLostExitCode = 255;
constexpr int kKillTimeoutMs = 15'000;  // from SIGKILL to exit; longer means a stuck kernel

const char* state_name(types::Status status) {
  switch (status) {
    case types::CREATED:
      return "created";
    case types::RUNNING:
      return "running";
    case types::PAUSED:
    case types::PAUSING:
      return "paused";
    default:
      return "stopped";
  }
}

// Whether a call timed out. containerd and the shim share our deadline, so they may time out first
// and report it with their own message, sometimes under the code "unknown".
bool ran_out_of_time(const RpcStatus& status) {
  return status.code == RpcCode::deadline_exceeded || shows(status.message, Symptom::timed_out);
}

Failure still_running(const std::string& id) {
  return Failure(SKEP_E_PRECONDITION,
                 "container " + id + " is running: stop it first, or use force");
}

// A request that sends SIGKILL to all of the container's processes.
tasks::KillRequest kill_all(const std::string& id) {
  auto request = for_task<tasks::KillRequest>(id);
  request.set_signal(SIGKILL);
  request.set_all(true);
  return request;
}

json ended(const std::string& cgroup, uint32_t exit_code, const google::protobuf::Timestamp& at) {
  return {{"exit_code", exit_code},
          {"finished_at", is_set(at) ? rfc3339(at) : now_rfc3339()},
          {"oom_killed", was_oom_killed(cgroup)}};
}

// Kills the process that sends a container's log to a log server, if it is still running after the
// container has exited. Its pid is found through the file lock that it holds
// (log_forward/main.cpp).
void kill_forwarder(const json& request) {
  const json log = request.value("log", json::object());
  if (!log.contains("forward")) return;
  const std::string path = log.value("dir", std::string()) + "/lock";
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  struct flock lock {};
  lock.l_type = F_RDLCK;
  if (fcntl(file.get(), F_GETLK, &lock) == 0 && lock.l_pid > 0) kill(lock.l_pid, SIGKILL);
}

// Identifies this boot of the machine: the boot id plus PID 1's start time, because a machine that
// is itself a container shares its host's boot id. Empty if either can't be read.
std::string machine_boot_id() {
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  const std::string stat = os::read_or_empty("/proc/1/stat");
  // In /proc/1/stat the process name is in parentheses and may contain any character, so search for
  // the last ')'. The start time is the 20th field after it.
  const size_t name_end = stat.rfind(')');
  std::istringstream fields(name_end == std::string::npos ? "" : stat.substr(name_end + 1));
  std::string started;
  for (int i = 0; i < 20; ++i) fields >> started;
  return boot.empty() || started.empty() ? "" : boot + "/" + started;
}

}  // namespace

Containers::Containers(Rpc& rpc, const Config& config, Leases& leases, ImageStore& images,
                       Monitor& monitor)
    : rpc_(rpc), config_(config), leases_(leases), images_(images), monitor_(monitor) {}

std::optional<ContainerRecord> Containers::find_record(const std::string& id) {
  containers::GetContainerRequest request;
  request.set_id(id);
  auto found = rpc_.call_if_exists<containers::GetContainerResponse>("Containers/Get", request);
  if (!found || !is_ours(found->container(), config_.node)) return std::nullopt;
  return std::move(*found->mutable_container());
}

ContainerRecord Containers::record(const std::string& id) {
  if (std::optional<ContainerRecord> found = find_record(id)) return std::move(*found);
  throw no_such_container(id);
}

fs::path Containers::start_file(const std::string& id) const {
  return config_.data_dir / "started" / id;
}

fs::path Containers::exit_file(const std::string& id) const {
  return start_file(id + ".exit");
}

json Containers::saved_exit(const std::string& id) const {
  json saved = json::parse(std::ifstream(exit_file(id)), nullptr, false);
  return saved.is_object() ? saved : json();
}

fs::path Containers::pins_folder(const std::string& id) const {
  return config_.data_dir / "subpaths" / id;
}

std::string Containers::lost_reason(const std::string& id) const {
  std::ifstream in(start_file(id));
  std::string started_at;
  std::string life;
  in >> started_at >> life;
  const std::string now = machine_boot_id();
  if (life.empty() || now.empty()) {
    return "the node was restarted, or the container's shim was killed, while the task ran";
  }
  if (life != now) return "the node was restarted while the task ran";
  return "the container's shim was killed while the task ran";
}

std::string Containers::started_at(const std::string& id) const {
  std::ifstream in(start_file(id));
  std::string time;
  in >> time;
  return time;
}

json Containers::start(const json& request) {
  const std::string id = id_of(request);
  record(id);
  const auto over = [&id] {
    return Failure(SKEP_E_PRECONDITION,
                   "container " + id + " has ended and can't be started again");
  };
  const std::optional<ProcessRecord> before = process_of(id);
  if (!before) {
    const json saved = saved_exit(id);
    if (saved.is_null() || started_at(id).empty()) throw over();
    return {{"pid", saved.at("pid")}, {"started_at", started_at(id)}};
  }
  const ProcessRecord& process = *before;
  if (process.status() != types::CREATED) {
    // An earlier call has started the container, but its reply may have been lost in a driver
    // crash. Reply again, even if the container has exited since: wait() reports the exit.
    const std::string time = started_at(id);
    if (process.status() == types::STOPPED && time.empty()) throw over();
    return {{"pid", process.pid()}, {"started_at", time.empty() ? now_rfc3339() : time}};
  }
  // Record the time before the call, so that a short-lived process never appears to exit before it
  // started, and a retry after a crash gets the same reply.
  const std::string now = now_rfc3339();
  std::error_code ignored;  // without the file started_at is absent later on, which is allowed
  fs::create_directories(config_.data_dir / "started", ignored);
  (void)os::write_file(start_file(id), now + " " + machine_boot_id() + "\n");
  auto started = rpc_.begin<tasks::StartResponse>("Tasks/Start", for_task<tasks::StartRequest>(id),
                                                  {.timeout_ms = kTaskTimeoutMs});
  const RpcStatus status = started.status();
  const bool unknown =
      status.code == RpcCode::unavailable || status.code == RpcCode::deadline_exceeded;
  if (!status.ok() && !unknown) fs::remove(start_file(id), ignored);
  const std::string text = useful_part(status.message);
  throw_if_bad_command(text);
  throw_if_failed(status);
  return {{"pid", started.reply().pid()}, {"started_at", now}};
}

// Answers the pending driver call `held` when the container's main process exits. On timeout, calls
// `on_timeout` instead.
void Containers::await_end(PendingCallPtr held, const std::string& id, int timeout_ms,
                           std::function<void()> on_timeout) {
  const CallHandlePtr handle = rpc_.async<tasks::WaitResponse>(
      "Tasks/Wait", for_task<tasks::WaitRequest>(id), {.timeout_ms = timeout_ms},
      [held, on_timeout = std::move(on_timeout)](RpcStatus status, tasks::WaitResponse&) {
        if (ran_out_of_time(status) && on_timeout) return on_timeout();
        if (status.ok() || status.code == RpcCode::not_found) return held->reply(json::object());
        held->fail(status);
      });
  held->on_abandon([handle] { handle->cancel(); });
}

void Containers::wait(PendingCallPtr held) {
  const std::string id = id_of(held->request());
  const std::string cgroup = cgroup_path(request_of(record(id)));
  const CallHandlePtr handle = rpc_.async<tasks::WaitResponse>(
      "Tasks/Wait", for_task<tasks::WaitRequest>(id), {.timeout_ms = 0},
      [this, held, id, cgroup](RpcStatus status, tasks::WaitResponse& reply) {
        if (const json saved = saved_exit(id); !saved.is_null())
          return held->reply(saved.at("exit"));
        if (status.ok()) return held->reply(ended(cgroup, reply.exit_status(), reply.exited_at()));
        if (status.code != RpcCode::not_found) return held->fail(status);
        // containerd has no task for this container: either the container was removed meanwhile, or
        // its shim has died. Look up the container to tell which.
        containers::GetContainerRequest get;
        get.set_id(id);
        rpc_.async<containers::GetContainerResponse>(
            "Containers/Get", get, {},
            [this, held, id, cgroup](RpcStatus found, containers::GetContainerResponse&) {
              if (found.code == RpcCode::not_found) {
                return held->fail(SKEP_E_NOTFOUND, no_such_container(id).what());
              }
              if (!found.ok()) return held->fail(found);
              json end = ended(cgroup, kLostExitCode, google::protobuf::Timestamp());
              end["lost"] = lost_reason(id);
              held->reply(end);
            });
      });
  held->on_abandon([handle] { handle->cancel(); });
}

void Containers::kill_then_await(PendingCallPtr held, const std::string& id) {
  rpc_.async<Empty>("Tasks/Kill", kill_all(id), {}, [this, held, id](RpcStatus, Empty&) {
    await_end(held, id, kKillTimeoutMs,
              [held] { held->fail(SKEP_E_DEADLINE, "the container did not end after SIGKILL"); });
  });
}

void Containers::stop(PendingCallPtr held) {
  const json& request = held->request();
  const std::string id = id_of(request);
  const int grace_ms = static_cast<int>(std::clamp<int64_t>(
      request.value("grace_ms", int64_t{10'000}), 0, std::numeric_limits<int>::max()));
  const std::optional<ContainerRecord> known = find_record(id);
  if (!known) return held->reply(json::object());
  std::string signal_text = request.value("signal", std::string());
  const auto recorded = known->labels().find(kStopSignalLabel);
  if (signal_text.empty() && recorded != known->labels().end()) signal_text = recorded->second;
  const uint32_t signal_number = parse_signal(signal_text.empty() ? "SIGTERM" : signal_text);
  const TaskState state = task_state(id);
  if (state == TaskState::none || state == TaskState::stopped) return held->reply(json::object());
  if (state == TaskState::paused) set_paused(id, false);
  if (state == TaskState::created) {
    // The container never started. Remove any start time saved by a driver that crashed in start().
    std::error_code ignored;
    fs::remove(start_file(id), ignored);
  }
  // Kill a container that hasn't started right away: it runs no program that could handle the stop
  // signal.
  if (state == TaskState::created || grace_ms == 0) return kill_then_await(held, id);
  auto kill = for_task<tasks::KillRequest>(id);
  kill.set_signal(signal_number);
  rpc_.async<Empty>("Tasks/Kill", kill, {}, [this, held, id, grace_ms](RpcStatus sent, Empty&) {
    if (sent.code == RpcCode::unavailable) return held->fail(sent);
    await_end(held, id, grace_ms, [this, held, id] { kill_then_await(held, id); });
  });
}

json Containers::signal(const json& request) {
  const std::string id = id_of(request);
  const uint32_t number = parse_signal(text_of(request, "signal"));
  // This call throws unless the container is running or paused. Without it, containerd would also
  // signal a container in the state "created", which would then exit without ever having started.
  live_state(id);
  auto kill = for_task<tasks::KillRequest>(id);
  kill.set_signal(number);
  const RpcStatus status = rpc_.begin<Empty>("Tasks/Kill", kill).status();
  if (status.code == RpcCode::not_found || status.code == RpcCode::failed_precondition) {
    throw not_running(id);
  }
  throw_if_failed(status);
  return json::object();
}

std::optional<ProcessRecord> Containers::process_of(const std::string& id,
                                                    const std::string& exec_id) {
  auto get = for_task<tasks::GetRequest>(id);
  get.set_exec_id(exec_id);
  const auto task = rpc_.call_if_exists<tasks::GetResponse>("Tasks/Get", get);
  if (!task) return std::nullopt;
  return task->process();
}

uint32_t Containers::live_pid(const std::string& id) {
  const std::optional<ProcessRecord> process = process_of(id);
  return process && process->status() != types::STOPPED ? process->pid() : 0;
}

Containers::TaskState Containers::task_state(const std::string& id) {
  const std::optional<ProcessRecord> process = process_of(id);
  if (!process) return TaskState::none;
  const types::Status state = process->status();
  if (state == types::CREATED) return TaskState::created;
  if (state == types::STOPPED) return TaskState::stopped;
  return state == types::PAUSED || state == types::PAUSING ? TaskState::paused : TaskState::running;
}

Containers::TaskState Containers::live_state(const std::string& id) {
  record(id);
  const TaskState state = task_state(id);
  if (state != TaskState::running && state != TaskState::paused) throw not_running(id);
  return state;
}

void Containers::set_paused(const std::string& id, bool paused) {
  // PauseTaskRequest has the same fields as ResumeTaskRequest.
  const auto call = [&] {
    rpc_.call<Empty>(paused ? "Tasks/Pause" : "Tasks/Resume",
                     for_task<tasks::PauseTaskRequest>(id));
  };
  try {
    call();
  } catch (const Failure&) {
    if (paused || task_state(id) != TaskState::paused) throw;
    // If another program has thawed the container, runc refuses to resume it, and containerd calls it
    // paused for ever. Freezing it again makes the two agree.
    const std::string cgroup = cgroup_path(request_of(record(id)));
    if (!set_frozen(cgroup, /*frozen=*/true)) throw;
    try {
      call();
    } catch (const Failure&) {
      set_frozen(cgroup, /*frozen=*/false);
      throw;
    }
  }
}

json Containers::pause(const json& request) {
  const std::string id = id_of(request);
  const bool paused = request.at("paused").get<bool>();
  std::unique_lock alone(pause_lock(id), std::defer_lock);
  if (paused && !alone.try_lock_for(std::chrono::seconds(5)))
    throw Failure(SKEP_E_UNAVAILABLE, "can't pause container " + id + " while an exec is starting");
  if (paused != (live_state(id) == TaskState::paused)) set_paused(id, paused);
  return json::object();
}

json Containers::update(const json& request) {
  const std::string id = id_of(request);
  json limits = cgroup_limits(request.at("resources"));
  if (!limits.contains("pids")) limits["pids"] = {{"limit", -1}};
  live_state(id);
  auto change = for_task<tasks::UpdateTaskRequest>(id);
  change.mutable_resources()->set_type_url(
      "types.containerd.io/opencontainers/runtime-spec/1/LinuxResources");
  change.mutable_resources()->set_value(limits.dump());
  const RpcStatus status = rpc_.begin<Empty>("Tasks/Update", change).status();
  const std::string text = useful_part(status.message);
  if (shows(text, Symptom::bad_setting)) throw Failure(SKEP_E_INVALID, text);
  throw_if_failed(status);
  return json::object();
}

json Containers::release(const json& request) {
  const ContainerRecord known = record(id_of(request));
  const std::string& id = known.id();
  const json wanted = request_of(known);
  const std::optional<ProcessRecord> process = process_of(id);
  const bool has_exited = process && process->status() == types::STOPPED;
  if (process && !has_exited && process->status() != types::CREATED) throw still_running(id);
  if (wanted.value("keep_files", false)) {
    end_process(id, wanted);
    return json::object();
  }
  if (has_exited) {
    const json saved = {
        {"pid", process->pid()},
        {"exit", ended(cgroup_path(wanted), process->exit_status(), process->exited_at())}};
    fs::create_directories(exit_file(id).parent_path());
    if (!os::replace_file(exit_file(id), saved.dump(), {.sync = false}))
      throw Failure(SKEP_E_INTERNAL, "can't write " + exit_file(id).string());
  }
  free_process(id, wanted);
  return json::object();
}

void Containers::free_process(const std::string& id, const json& request) {
  delete_task(id);
  await_cleanup({id});  // if task creation was interrupted
  remove_cgroup(cgroup_path(request));
  remove_runc_state(config_, id);
}

void Containers::end_process(const std::string& id, const json& request) {
  free_process(id, request);
  kill_forwarder(request);
  std::error_code ignored;
  for (const fs::path& file : {start_file(id), exit_file(id), exit_file(id).concat(".new")})
    fs::remove(file, ignored);
}

void Containers::delete_task(const std::string& id) {
  const TaskState state = task_state(id);
  if (state == TaskState::paused) set_paused(id, false);
  // Kill the container's process even if it was only created and never started. If it has already
  // stopped, skip the kill, which would run runc for nothing.
  if (state != TaskState::stopped && state != TaskState::none) {
    const RpcStatus sent = rpc_.begin<Empty>("Tasks/Kill", kill_all(id)).status();
    if (sent.code == RpcCode::unavailable) throw_if_failed(sent);
    auto waited = rpc_.begin<tasks::WaitResponse>("Tasks/Wait", for_task<tasks::WaitRequest>(id),
                                                  {.timeout_ms = kKillTimeoutMs});
    if (ran_out_of_time(waited.status())) {
      throw Failure(SKEP_E_DEADLINE, "container " + id + " did not end after SIGKILL");
    }
  }
  rpc_.call_if_exists<tasks::DeleteResponse>("Tasks/Delete", for_task<tasks::DeleteTaskRequest>(id),
                                             {.timeout_ms = kTaskTimeoutMs});
}

// Deletes the containerd snapshot `id`, if any. Returns false, and keeps it, if it isn't ours.
bool Containers::delete_own_snapshot(const std::string& id) {
  const auto found = rpc_.call_if_exists<snapshots::StatSnapshotResponse>(
      "Snapshots/Stat", for_snapshot<snapshots::StatSnapshotRequest>(config_.snapshotter, id));
  if (!found) return true;
  const auto label = found->info().labels().find(kNodeLabel);
  if (label == found->info().labels().end() || label->second != config_.node) return false;
  delete_snapshot(id);
  return true;
}

void Containers::delete_snapshot(const std::string& id) {
  unpin_subpaths(pins_folder(id));  // first: after a crash, only the snapshot leads to these mounts
  fs::remove_all(streams_folder(id));
  rpc_.call_if_exists<Empty>(
      "Snapshots/Remove", for_snapshot<snapshots::RemoveSnapshotRequest>(config_.snapshotter, id));
}

json Containers::remove(const json& request) {
  const std::string id = id_of(request);
  const bool force = request.value("force", false);
  const std::optional<ContainerRecord> known = find_record(id);
  if (!known) {
    // containerd has no such container. But a create() that crashed early may have left a
    // containerd lease and a snapshot, so remove those.
    if (leases_.end_for_container(id)) delete_own_snapshot(id);
    return json::object();
  }
  if (!force) {
    const TaskState state = task_state(id);
    if (state == TaskState::running || state == TaskState::paused) throw still_running(id);
  }
  end_process(id, request_of(*known));
  delete_snapshot(id);
  // Delete containerd's record of the container last: after a crash, a retry needs the record to
  // find what else to remove.
  containers::DeleteContainerRequest over;
  over.set_id(id);
  rpc_.call_if_exists<Empty>("Containers/Delete", over);
  monitor_.disown(id);
  return json::object();
}

json Containers::describe(const ContainerRecord& record, const ProcessRecord* process) const {
  const json request = request_of(record);
  const json spec = json::parse(record.spec().value(), nullptr, false);
  const json main = spec.is_object() ? spec.value("process", json::object()) : json::object();
  const json user = main.value("user", json::object());
  const auto image_id = record.labels().find(kImageIdLabel);
  // Leave out the init program's two arguments (container_create.cpp), as Docker does.
  json argv = main.value("args", json::array());
  if (argv.size() > 2 && argv.front() == "/sbin/docker-init")
    argv.erase(argv.begin(), argv.begin() + 2);
  json out = {{"id", record.id()},
              {"spec", request},
              {"image", record.image()},
              {"image_id", image_id == record.labels().end() ? "" : image_id->second},
              {"state", process ? state_name(process->status()) : "stopped"},
              {"created_at", rfc3339(record.created_at())},
              {"process",
               {{"argv", argv},
                {"env", main.value("env", json::array())},
                {"working_dir", main.value("cwd", std::string("/"))},
                {"user", std::to_string(user.value("uid", 0U)) + ":" +
                             std::to_string(user.value("gid", 0U))}}}};
  const std::string time = started_at(record.id());
  const bool was_started = process == nullptr || process->status() != types::CREATED;
  if (was_started && !time.empty()) out["started_at"] = time;
  if (process == nullptr) {
    out["exit_code"] = kLostExitCode;
    if (const json saved = saved_exit(record.id()); !saved.is_null()) out.update(saved.at("exit"));
    return out;
  }
  if (process->status() == types::STOPPED) {
    const json end = ended(cgroup_path(request), process->exit_status(), process->exited_at());
    out.update(end);
  } else if (process->pid() != 0) {
    out["pid"] = process->pid();
  }
  return out;
}

json Containers::inspect(const json& request) {
  const std::string id = id_of(request);
  auto asked = rpc_.begin<tasks::GetResponse>("Tasks/Get", for_task<tasks::GetRequest>(id));
  const ContainerRecord known = record(id);
  const auto task = asked.unless(RpcCode::not_found);
  json reply = describe(known, task ? &task->process() : nullptr);
  if (!request.value("size", false)) return reply;
  const auto usage =
      for_snapshot<snapshots::UsageRequest>(known.snapshotter(), known.snapshot_key());
  reply["size_bytes"] = rpc_.call<snapshots::UsageResponse>("Snapshots/Usage", usage).size();
  return reply;
}

json Containers::list() {
  std::vector<ContainerRecord> records;
  containers::ListContainersRequest request;
  request.add_filters("labels.\"io.skep.node\"==" + filter_quoted(config_.node));
  // List containerd's containers before its tasks (their processes). A container created between
  // the two calls is then merely omitted. In the opposite order it would seem to have lost its
  // task.
  rpc_.read_stream("Containers/ListStream", request, [&records](std::string_view bytes) {
    containers::ListContainerMessage message;
    if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      records.push_back(std::move(*message.mutable_container()));
    }
  });
  const auto tasks_now =
      rpc_.call<tasks::ListTasksResponse>("Tasks/List", tasks::ListTasksRequest());
  std::map<std::string, const types::Process*> by_id;
  for (const types::Process& process : tasks_now.tasks()) by_id[process.id()] = &process;
  json all = json::array();
  for (const ContainerRecord& record : records) {
    const auto process = by_id.find(record.id());
    {
      const std::lock_guard lock(mutex_);
      if (process == by_id.end() && creating_.contains(record.id())) continue;
    }
    all.push_back(describe(record, process == by_id.end() ? nullptr : process->second));
  }
  return {{"containers", all}};
}

json Containers::stats(const json& request) {
  const json ids = request.value("ids", json());
  if (!ids.is_array()) throw Failure(SKEP_E_INVALID, "ids: not a list");
  json all = json::array();
  for (const json& id : ids) {
    const std::optional<ContainerRecord> known = find_record(id.get<std::string>());
    if (!known) continue;
    if (const auto usage = read_usage(cgroup_path(request_of(*known)))) {
      all.push_back({{"id", id},
                     {"memory_bytes", usage->memory_bytes},
                     {"cpu_ns", usage->cpu_ns},
                     {"pids", usage->pids}});
    }
  }
  return {{"stats", all}};
}

void Containers::restore(const std::string& id) {
  record(id);
  monitor_.own(id);
}

std::vector<std::string> Containers::own_snapshots() {
  std::vector<std::string> keys;
  snapshots::ListSnapshotsRequest request;
  request.set_snapshotter(config_.snapshotter);
  request.add_filters("labels.\"io.skep.node\"==" + filter_quoted(config_.node));
  rpc_.read_stream("Snapshots/List", request, [&keys](std::string_view bytes) {
    snapshots::ListSnapshotsResponse part;
    if (!part.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return;
    for (const auto& info : part.info()) keys.push_back(info.name());
  });
  return keys;
}

std::shared_ptr<const std::set<std::string>> Containers::claim(
    const std::vector<std::string>& ids) {
  const auto claimed = std::make_shared<std::set<std::string>>();
  const auto release = [this, claimed](const void*) {
    const std::lock_guard lock(mutex_);
    for (const std::string& id : *claimed) claimed_.extract(id);
    claim_ended_.notify_all();
  };
  std::shared_ptr<const std::set<std::string>> result(claimed.get(), release);
  const std::lock_guard lock(mutex_);
  for (const std::string& id : ids) {
    if (!creating_.contains(id) && claimed->insert(id).second) claimed_.insert(id);
  }
  return result;
}

// Removes the snapshots and containerd leases that interrupted create() calls have left behind.
// claim() leaves out the ids that a create() is still working on: that call cleans up for itself.
void Containers::clean_up(bool may_wait) {
  const Leases::Remains remains = leases_.remains();
  const auto interrupted = claim(remains.containers);
  if (!may_wait &&
      has_orphans(config_, *interrupted, [this](const auto& id) { return has_task(id); })) {
    throw Failure(SKEP_E_UNAVAILABLE, "containerd is still undoing an interrupted create");
  }
  await_cleanup(*interrupted);
  const auto snapshots = claim(own_snapshots());
  std::set<std::string> orphans = *snapshots;
  const json listed = list();  // named, or the loop would iterate over part of a dead temporary
  for (const json& one : listed.at("containers")) orphans.erase(one.at("id").get<std::string>());
  for (const std::string& key : orphans) delete_snapshot(key);
  leases_.end_all(remains.leases);
}

}  // namespace skep::containerd
