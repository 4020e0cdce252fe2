// Runs exec processes in containers. User names are looked up in the running container's root file
// system, so users added to /etc/passwd since its start are found. A process that fails to start is
// deleted from containerd immediately, because no caller would wait for it.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/exec.hpp"

#include <google/protobuf/empty.pb.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/tasks/v1/tasks.pb.h"
#include "runtime-containerd/oci_spec.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"
#include "runtime-containerd/user.hpp"
#include "schema_fields.hpp"
#include "sdk/os/files.hpp"

namespace skep::containerd {

namespace tasks = ::containerd::services::tasks::v1;
namespace types = ::containerd::v1::types;
using google::protobuf::Empty;
using sdk::Failure;
using sdk::json;

namespace {

constexpr const char* kProcessTypeUrl = "types.containerd.io/opencontainers/runtime-spec/1/Process";
constexpr size_t kKnownMax = 4096;  // bounds the execs that skepd never waits for

template <class Request>
Request for_process(const json& request) {
  auto message = for_task<Request>(id_of(request));
  message.set_exec_id(id_of(request, "exec_id"));
  return message;
}

bool asks_the_same_process(const json& one, const json& other) {
  return std::ranges::all_of(kExecFields, [&](const char* field) {
    return one.value(field, json()) == other.value(field, json());
  });
}

// Whether `pid` leads a process group in the container. The cgroup is checked because the pid may
// be from another PID namespace than the driver's.
bool leads_group_in(pid_t pid, const std::string& container) {
  if (pid <= 1 || getpgid(pid) != pid) return false;
  const std::string cgroups = os::read_or_empty("/proc/" + std::to_string(pid) + "/cgroup");
  return cgroups.find(container) != std::string::npos;
}

void throw_unless_running(const RpcStatus& status, const std::string& id) {
  if (status.code == RpcCode::failed_precondition || status.code == RpcCode::not_found) {
    throw not_running(id);
  }
  throw_if_failed(status);
}

}  // namespace

std::optional<Execs::Known> Execs::known(const std::string& exec_id) {
  const std::lock_guard lock(mutex_);
  const auto found = known_.find(exec_id);
  return found == known_.end() ? std::nullopt : std::optional(found->second);
}

void Execs::remember(const std::string& exec_id, Known process) {
  const std::lock_guard lock(mutex_);
  if (known_.size() >= kKnownMax) known_.clear();
  known_[exec_id] = std::move(process);
}

void Execs::forget(const std::string& exec_id) {
  const std::lock_guard lock(mutex_);
  known_.erase(exec_id);
}

std::optional<ProcessRecord> Execs::at_containerd(const json& request) {
  return containers_.process_of(id_of(request), id_of(request, "exec_id"));
}

json Execs::create(const json& request) {
  const std::string id = id_of(request);
  const std::string exec_id = id_of(request, "exec_id");
  if (const std::optional<Known> before = known(exec_id)) {
    if (asks_the_same_process(before->request, request)) return json::object();
    throw Failure(SKEP_E_EXISTS, "process " + exec_id + " exists with other arguments");
  }
  auto task = rpc_.begin<tasks::GetResponse>("Tasks/Get", for_task<tasks::GetRequest>(id));
  const ContainerRecord record = containers_.record(id);
  throw_unless_running(task.status(), id);
  const types::Process& main = task.reply().process();
  if (main.status() != types::RUNNING) throw not_running(id);
  const json spec = json::parse(record.spec().value());
  User user;
  const json& own = spec.at("process").at("user");
  if (const std::string text = request.value("user", std::string()); !text.empty()) {
    user = resolve_user(text, {}, {"/proc/" + std::to_string(main.pid()) + "/root"});
  } else {
    user.uid = own.value("uid", 0U);
    user.gid = own.value("gid", 0U);
    user.groups = own.value("additionalGids", std::vector<uint32_t>());
  }
  auto exec = for_process<tasks::ExecProcessRequest>(request);
  const bool tty = request.value("tty", false);
  exec.set_stdin(request.value("stdin", std::string()));
  exec.set_stdout(request.value("stdout", std::string()));
  if (!tty) exec.set_stderr(request.value("stderr", std::string()));
  // containerd's shim needs both stdout and stderr as soon as any stream is set.
  if (!exec.stdin().empty() || !exec.stdout().empty() || !exec.stderr().empty()) {
    if (exec.stdout().empty()) exec.set_stdout("/dev/null");
    if (exec.stderr().empty() && !tty) exec.set_stderr("/dev/null");
  }
  exec.set_terminal(tty);
  exec.mutable_spec()->set_type_url(kProcessTypeUrl);
  exec.mutable_spec()->set_value(exec_process(request, spec, user).dump());
  const auto make = [&] { return rpc_.begin<Empty>("Tasks/Exec", exec).status(); };
  RpcStatus status = make();
  bool started = false;
  if (status.code == RpcCode::already_exists) {
    // The exec was created by a driver that has since been killed. If its process hasn't started,
    // recreate the exec with this request's arguments. Otherwise it is too late to change them.
    const std::optional<ProcessRecord> earlier = at_containerd(request);
    started = earlier && earlier->status() != types::CREATED;
    if (!started) {
      rpc_.call_if_exists<tasks::DeleteResponse>("Tasks/DeleteProcess",
                                                 for_process<tasks::DeleteProcessRequest>(request));
      status = make();
    }
  }
  if (!started) throw_unless_running(status, id);
  remember(exec_id, {request, started, 0, 0});
  return json::object();
}

json Execs::start(const json& request) {
  const auto start = for_process<tasks::StartRequest>(request);
  std::optional<Known> process = known(start.exec_id());
  if (!process || process->started) {
    // This may be a retry, as when a driver crash lost the reply. If containerd has already started
    // the process, return its pid instead of starting it again.
    const std::optional<ProcessRecord> there = at_containerd(request);
    if (there && there->status() != types::CREATED) return {{"pid", there->pid()}};
  }
  std::shared_lock no_pause(containers_.pause_lock(start.container_id()));
  auto started = rpc_.begin<tasks::StartResponse>("Tasks/Start", start);
  const RpcStatus status = started.status();
  no_pause.unlock();
  if (!status.ok()) {
    forget(start.exec_id());
    rpc_.async<tasks::DeleteResponse>("Tasks/DeleteProcess",
                                      for_process<tasks::DeleteProcessRequest>(request), {},
                                      [](RpcStatus, tasks::DeleteResponse&) {});
    const std::string text = useful_part(status.message);
    if (shows(text, Symptom::paused)) throw not_running(start.container_id());
    if (shows(text, Symptom::missing_program)) throw Failure(SKEP_E_NOTFOUND, text);
    if (shows(text, Symptom::not_executable) || shows(text, Symptom::bad_setting))
      throw Failure(SKEP_E_INVALID, text);
    throw_if_failed({status.code, text});
  }
  {
    const std::lock_guard lock(mutex_);
    const auto remembered = known_.find(start.exec_id());
    if (remembered != known_.end()) {
      remembered->second.started = true;
      process = remembered->second;  // with any size set meanwhile
    }
  }
  if (process && process->rows > 0) {
    resize({{"id", start.container_id()},
            {"exec_id", start.exec_id()},
            {"rows", process->rows},
            {"cols", process->cols}});
  }
  return {{"pid", started.reply().pid()}};
}

json Execs::resize(const json& request) {
  auto message = for_process<tasks::ResizePtyRequest>(request);
  message.set_width(request.at("cols").get<uint32_t>());
  message.set_height(request.at("rows").get<uint32_t>());
  {
    const std::lock_guard lock(mutex_);
    const auto process = known_.find(message.exec_id());
    if (process != known_.end() && !process->second.started) {
      process->second.rows = message.height();
      process->second.cols = message.width();
      return json::object();
    }
  }
  rpc_.call<Empty>("Tasks/ResizePty", message);
  return json::object();
}

void Execs::wait(PendingCallPtr held) {
  const auto wait = for_process<tasks::WaitRequest>(held->request());
  const CallHandlePtr handle = rpc_.async<tasks::WaitResponse>(
      "Tasks/Wait", wait, {.timeout_ms = 0},
      [this, held](RpcStatus status, tasks::WaitResponse& reply) {
        // If containerd doesn't know the exec, the exec vanished when its container stopped. Forget
        // it, because its id may be reused after the container restarts.
        if (status.code == RpcCode::not_found) forget(id_of(held->request(), "exec_id"));
        if (!status.ok()) return held->fail(status);
        // Reply only after containerd has deleted the process, because that deletion waits until
        // all of the process's output has reached the FIFOs.
        const json answer = {{"exit_code", reply.exit_status()}};
        const auto over = for_process<tasks::DeleteProcessRequest>(held->request());
        forget(over.exec_id());
        rpc_.async<tasks::DeleteResponse>(
            "Tasks/DeleteProcess", over, {},
            [held, answer](RpcStatus, tasks::DeleteResponse&) { held->reply(answer); });
      });
  held->on_abandon([handle] { handle->cancel(); });
}

json Execs::close_stdin(const json& request) {
  auto message = for_process<tasks::CloseIORequest>(request);
  message.set_stdin(true);
  rpc_.call_if_exists<Empty>("Tasks/CloseIO", message);  // the process may have exited
  return json::object();
}

json Execs::signal(const json& request) {
  auto message = for_process<tasks::KillRequest>(request);
  message.set_signal(parse_signal(text_of(request, "signal")));
  if (request.value("group", false)) {
    // containerd can't signal a process group, so do it here. runc gives each exec its own group.
    const std::optional<ProcessRecord> there = at_containerd(request);
    const auto pid =
        static_cast<pid_t>(there && there->status() == types::RUNNING ? there->pid() : 0);
    if (leads_group_in(pid, message.container_id()) &&
        kill(-pid, static_cast<int>(message.signal())) == 0) {
      return json::object();
    }
  }
  auto sent = rpc_.begin<Empty>("Tasks/Kill", message);
  throw_unless_running(sent.status(), message.container_id());
  return json::object();
}

}  // namespace skep::containerd
