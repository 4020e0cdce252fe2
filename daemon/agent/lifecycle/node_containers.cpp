// Implements Containers: lookups use the table in memory, actions go to the runtime driver.
//
// It never changes a task. When a user stops, kills or removes a container, the task's controller
// sees the exit and reports it, and the managers decide what follows.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <deque>
#include <filesystem>
#include <map>
#include <system_error>
#include <utility>

#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/redaction.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/containers/exec_streams.hpp"
#include "daemon/agent/containers/former_logs.hpp"
#include "daemon/agent/containers/log_reader.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/agent/node_context.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

constexpr size_t kExecsMax = 1024;  // kept for inspection; the oldest finished one is evicted
constexpr size_t kExecBytesMax = 256 << 10;
constexpr int64_t kExitMissing = 127;
constexpr int64_t kExitNotExecutable = 126;
constexpr int64_t kExitUnknown = 137;  // the container or runtime was lost while the process ran
// How long a removal waits for the release of the container's volumes, and how often it looks.
constexpr std::chrono::seconds kReleaseWaitMax{5};
constexpr std::chrono::milliseconds kReleasePollInterval{10};
// How long an exec waits for the end of a copy's pause. Most last under a second.
constexpr std::chrono::seconds kPauseWaitMax{60};

drivers::ExecRequest exec_request(const std::string& exec_id, const ExecConfig& config) {
  drivers::ExecRequest request;
  request.id = config.container_id;
  request.exec_id = exec_id;
  request.argv = config.argv;
  request.env = config.env;
  request.user = config.user;
  request.working_dir = config.working_dir;
  request.tty = config.tty;
  request.privileged = config.privileged;
  request.rows = config.rows;
  request.cols = config.columns;
  return request;
}

tl::unexpected<Error> not_running(const std::string& id) {
  return fail(ErrorKind::conflict, "container " + id + " is not running");
}

tl::unexpected<Error> no_such_exec(std::string_view id) {
  return fail(ErrorKind::not_found, "No such exec instance: " + std::string(id));
}

// Whether this is a task that starts as in Compose (skep.startup), which task_container() reads.
bool is_for_one_machine(const ContainerConfig& config) {
  return config.start_time == health::StartTime::unlimited;
}

class NodeContainers final : public Containers {
 public:
  explicit NodeContainers(NodeContext& node) : node_(node) {
    // Exec processes outlive the agent, and would block if nobody read their output.
    for (const std::filesystem::path& folder : entries_of(node_.options.run_dir + "/exec"))
      node_.background.start(discard_output(reopen_output(node_.loop, folder.string())));
  }

  std::vector<std::shared_ptr<const Container>> list() const override { return node_.table.list(); }

  Result<std::shared_ptr<const Container>> find(std::string_view reference) const override {
    const auto found = node_.table.find(reference);
    if (found || found.error().kind != ErrorKind::not_found) return found;
    // A Compose service's `container_name` stands for its task, if only one is running.
    if (reference.starts_with('/')) reference.remove_prefix(1);
    std::vector<std::shared_ptr<const Container>> named = node_.table.list();
    // It must not capture what was meant for a service of that name.
    const auto is_of_service = [&](const auto& one) {
      return model::label_value(one->labels, "com.docker.swarm.service.name") == reference;
    };
    const bool is_service = std::ranges::any_of(named, is_of_service);
    std::erase_if(named, [&](const std::shared_ptr<const Container>& one) {
      const auto label = one->labels.find(model::kContainerNameLabel);
      return one->standalone || !one->has_process() || label == one->labels.end() ||
             label->second != reference || (is_service && !is_of_service(one));
    });
    return named.size() == 1 ? named.front() : found;
  }

  asio::awaitable<Result<bool>> stop(std::string id, std::string signal,
                                     std::optional<model::Nanoseconds> grace) override {
    SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, node_.table.find(id));
    if (!row->has_process()) co_return false;
    if (signal.empty()) signal = row->spec.stop_signal;
    const int64_t grace_ms =
        grace ? std::chrono::duration_cast<std::chrono::milliseconds>(*grace).count()
              : stop_grace_ms(row->spec);
    node_.table.publish(*row, "kill", {{"signal", signal.empty() ? "SIGTERM" : signal}});
    // Most servers exit with 0 on their stop signal. A service that was written for one machine
    // would then be done for good, since `docker start` can't start a task again.
    const auto note_failure = [&](const char* reason) {
      const auto owner = node_.owned.find(row->id);
      if (owner != node_.owned.end() && is_for_one_machine(owner->second->config()))
        owner->second->note_failure(reason);
    };
    note_failure("a user has stopped its container");
    const Status stopped = co_await node_.runtime.stop(row->id, signal, grace_ms);
    if (!stopped) note_failure("");
    SKEP_CO_TRY(stopped);
    node_.table.publish(*row, "stop", {});
    co_return true;
  }

  asio::awaitable<Status> kill(std::string id, std::string signal) override {
    SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, node_.table.find(id));
    if (!row->has_process()) co_return not_running(row->id);
    if (signal.empty()) signal = "SIGKILL";
    const Status sent = co_await node_.runtime.signal(row->id, signal);
    if (!sent && says_no_process(sent.error())) co_return not_running(row->id);
    if (!sent) co_return sent;
    node_.table.publish(*row, "kill", {{"signal", signal}});
    co_return Status();
  }

  asio::awaitable<Status> remove(std::string id, bool force) override {
    SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, node_.table.find(id));
    if (row->has_process() && !force) co_return fail(still_runs(row->name));
    const Status removed = co_await node_.runtime.remove(row->id, force);
    if (!removed && removed.error().kind == ErrorKind::precondition) {
      co_return fail(still_runs(row->name));
    }
    if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
    if (node_.table.get(row->id)) {
      node_.table.erase(row->id);
      node_.table.publish(*row, "destroy", {});
    }
    if (row->state != ContainerState::created) co_await await_release(row->id);
    co_return Status();
  }

  asio::awaitable<Result<int64_t>> wait(std::string id, WaitCondition condition) override {
    const auto owner = node_.owned.find(id);
    const auto attendance = owner == node_.owned.end() ? nullptr : owner->second->attend();
    SKEP_CO_TRY_ASSIGN(std::shared_ptr<const Container> row, node_.table.find(id));
    const std::string full = row->id;
    const auto done = [condition, first = row->finished_at](const Container& now) {
      switch (condition) {
        case WaitCondition::not_running:
          return !now.has_process();  // includes never started, as in Docker
        case WaitCondition::next_exit:
          return now.finished_at > first;
        case WaitCondition::removed:
          return false;
      }
      return false;
    };
    while (!done(*row)) {
      co_await node_.table.changed(full);
      const std::shared_ptr<const Container> now = node_.table.get(full);
      if (!now) break;
      row = now;
    }
    co_return row->exit_code;
  }

  asio::awaitable<Status> logs(std::string id, LogQuery query, LogSink sink) override {
    SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, node_.table.find(id));
    const std::string full = row->id;
    LogSource source;
    source.folder = container_log_folder(node_.options, full);
    source.ended = [this, full] {
      const std::shared_ptr<const Container> now = node_.table.get(full);
      return !now || now->state == ContainerState::exited || now->state == ContainerState::dead;
    };
    source.change = [this, full] { return node_.table.changed(full); };
    source.watches = watches_;
    source.disk = &log_disk_;
    co_return co_await read_log(std::move(source), query, std::move(sink));
  }

  asio::awaitable<Result<std::vector<FormerLog>>> former_logs(model::ServiceId service) override {
    const auto found = std::make_shared<std::vector<FormerLog>>();
    std::function<Status()> list = [found, service, folder = node_.options.data_dir] {
      *found = list_former_logs(folder, service);
      return Status();
    };
    SKEP_CO_TRY(co_await log_disk_.run(std::move(list)));
    co_return std::move(*found);
  }

  asio::awaitable<Status> read_former(FormerLog log, LogQuery query, LogSink sink) override {
    query.follow = false;
    LogSource source{.folder = log.folder, .ended = [] { return true; }, .disk = &log_disk_};
    co_return co_await read_log(std::move(source), std::move(query), std::move(sink));
  }

  // An exec is an additional process in a container. A command that can't be started still gets an
  // exit code, as in a shell: 127 if it isn't found, 126 if it can't be executed.
  Result<std::string> exec_create(ExecConfig config) override {
    SKEP_TRY_ASSIGN(const std::shared_ptr<const Container> row,
                    node_.table.find(config.container_id));
    if (!row->takes_exec()) return not_running(row->id);
    if (config.argv.empty()) return fail(ErrorKind::invalid, "No exec command specified");
    size_t bytes = config.user.size() + config.working_dir.size();
    for (const auto* list : {&config.argv, &config.env}) {
      for (const std::string& argument : *list) bytes += sizeof argument + argument.size();
    }
    if (bytes > kExecBytesMax)
      return fail(ErrorKind::too_large,
                  "an exec's command and environment are over 256 KiB; send the data to its input");
    const auto label = row->labels.find("com.docker.swarm.node.id");
    const auto node =
        label == row->labels.end() ? std::nullopt : model::NodeId::parse(label->second);
    SKEP_TRY_ASSIGN(std::string id, new_exec_id(node.value_or(model::NodeId())));
    SKEP_TRY(forget_old_execs());
    config.container_id = row->id;
    model::Redactor redactor(row->spec);
    model::ContainerSpec command;
    command.env = config.env;
    command.args = config.argv;
    redactor.add_all(command);
    config.shown_argv = config.argv;
    redactor.apply(config.shown_argv);
    auto exec = std::make_shared<ExecProgress>(node_.loop);
    exec->state.config = std::move(config);
    node_.table.publish(*row, "exec_create: " + model::join(exec->state.config.shown_argv, " "),
                        {{"execID", id}});
    execs_.emplace(id, std::move(exec));
    exec_order_.push_back(id);
    return id;
  }

  Result<ExecState> exec_inspect(std::string_view exec_id) const override {
    const auto at = execs_.find(exec_id);
    if (at == execs_.end()) return no_such_exec(exec_id);
    return at->second->state;
  }

  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> exec_start(std::string exec_id) override {
    const auto at = execs_.find(exec_id);
    if (at == execs_.end()) co_return no_such_exec(exec_id);
    const std::shared_ptr<ExecProgress> exec = at->second;
    if (exec->state.started) {
      co_return fail(ErrorKind::conflict, "exec " + exec_id + " was started already");
    }
    exec->state.started = true;
    Result<std::unique_ptr<FifoExecStreams>> streams = FifoExecStreams::make(
        node_.loop, node_.runtime, node_.options.run_dir + "/exec/" + exec_id, exec_id, exec);
    if (!streams) {
      exec->state.exit_code = kExitNotExecutable;
      co_return fail(std::move(streams).error());
    }
    co_return co_await start_created_exec(exec_id, exec, std::move(*streams));
  }

  asio::awaitable<Status> exec_resize(std::string exec_id, uint16_t rows,
                                      uint16_t columns) override {
    const auto at = execs_.find(exec_id);
    if (at == execs_.end()) co_return no_such_exec(exec_id);
    const std::shared_ptr<ExecProgress> exec = at->second;
    // If the process isn't running yet, the size is saved and applied when it starts.
    exec->state.config.rows = rows;
    exec->state.config.columns = columns;
    if (!exec->state.running) co_return Status();
    co_return co_await node_.runtime.exec_resize(exec->state.config.container_id, exec_id, rows,
                                                 columns);
  }

  std::string runtime_problem() const override { return node_.runtime_status.error; }
  std::string runtime_version() const override { return node_.runtime_status.version; }
  std::string oci_runtime() const override { return node_.runtime_status.oci_runtime; }

 private:
  // Wakes the task of a removed container, and waits until it has released the container's volumes,
  // so that `volume rm` can follow at once. If a driver takes too long, the task goes on alone. This
  // polls, because the controller and its signal may be destroyed meanwhile.
  asio::awaitable<void> await_release(std::string id) {
    if (node_.owned.contains(id)) node_.owned.at(id)->changed().notify();
    const auto limit = base::mono_time() + kReleaseWaitMax;
    while (node_.owned.contains(id) && node_.owned.at(id)->is_hidden() && base::mono_time() < limit)
      co_await async::sleep_for(kReleasePollInterval);
  }

  asio::awaitable<void> follow_exec(std::string exec_id, std::shared_ptr<ExecProgress> exec) {
    const std::string container = exec->state.config.container_id;
    Result<int64_t> end = co_await node_.runtime.exec_wait(container, exec_id);
    // Retry while the runtime driver is unreachable. If the driver comes back and no longer knows
    // this exec, it returns not_found, which ends the loop.
    while (!end && (end.error().kind == ErrorKind::plugin_lost ||
                    end.error().kind == ErrorKind::unavailable)) {
      co_await async::sleep_for(node_.options.retry_first);
      end = co_await node_.runtime.exec_wait(container, exec_id);
    }
    exec->state.running = false;
    exec->state.exit_code = end.value_or(kExitUnknown);
    exec->waiting = false;
    exec->changed.notify();
    const auto row = node_.table.get(container);
    if (!row) co_return;
    const std::string exit_code = std::to_string(*exec->state.exit_code);
    node_.table.publish(*row, "exec_die", {{"execID", exec_id}, {"exitCode", exit_code}});
  }

  // Returns the process's id. A pause for a copy is skep's own doing, so it only delays an exec.
  asio::awaitable<Result<int64_t>> start_between_pauses(const drivers::ExecRequest& request) {
    const auto is_resumed = [](const Container& row) { return !row.is_paused_for_copy; };
    if (!co_await node_.table.wait_until(request.id, is_resumed, kPauseWaitMax))
      co_return fail(ErrorKind::conflict, "container " + request.id +
                                              " is paused while its volume is copied; try again "
                                              "when that backup has ended");
    node_.table.change(request.id, [](Container& row) { ++row.execs_starting; });
    const auto leave = [id = request.id](ContainerTable* table) {
      table->change(id, [](Container& row) { --row.execs_starting; });
    };
    const std::unique_ptr<ContainerTable, decltype(leave)> is_counted(&node_.table, leave);
    SKEP_CO_TRY(co_await node_.runtime.exec_create(request));
    co_return co_await node_.runtime.exec_start(request.id, request.exec_id);
  }

  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> start_created_exec(
      std::string exec_id, std::shared_ptr<ExecProgress> exec,
      std::unique_ptr<FifoExecStreams> streams) {
    const std::string container = exec->state.config.container_id;
    drivers::ExecRequest request = exec_request(exec_id, exec->state.config);
    streams->describe(&request);
    Result<int64_t> started = co_await start_between_pauses(request);
    if (!started) {
      const ErrorKind kind = started.error().kind;
      const bool missing = kind == ErrorKind::not_found && node_.table.get(container) != nullptr;
      exec->state.exit_code = missing ? kExitMissing : kExitNotExecutable;
      if (missing) co_return fail(ErrorKind::invalid, std::move(started).error().message);
      if (kind != ErrorKind::precondition) co_return fail(std::move(started).error());
      co_return not_running(container);
    }
    exec->state.pid = *started;
    exec->state.running = true;
    exec->waiting = true;
    node_.background.start(follow_exec(exec_id, exec));
    streams->set_on_detach(detach_handler(exec_id, exec));
    const ExecConfig& config = exec->state.config;
    if (config.rows != request.rows || config.columns != request.cols) {
      // The terminal was resized while the process was starting. A failed resize affects only the
      // layout, so the command continues.
      const Status told =
          co_await node_.runtime.exec_resize(container, exec_id, config.rows, config.columns);
      if (!told) base::log_debug("agent", "exec " + exec_id + ": " + told.error().message);
    }
    if (const auto row = node_.table.get(container))
      node_.table.publish(*row, "exec_start: " + model::join(config.shown_argv, " "),
                          {{"execID", exec_id}});
    co_return std::unique_ptr<ExecStreams>(std::move(streams));
  }

  // If the table of execs is full, drops the oldest exec that isn't running. Fails with `exhausted`
  // if all of them are running.
  Status forget_old_execs() {
    if (exec_order_.size() < kExecsMax) return {};
    const auto over = [this](const std::string& id) {
      const auto exec = execs_.find(id);
      return exec == execs_.end() || !exec->second->state.started || exec->second->state.exit_code;
    };
    const auto oldest = std::find_if(exec_order_.begin(), exec_order_.end(), over);
    if (oldest == exec_order_.end()) {
      return fail(ErrorKind::exhausted, std::to_string(kExecsMax) +
                                            " exec processes are still running on this node, which "
                                            "is the limit; try again when one has ended");
    }
    execs_.erase(*oldest);
    exec_order_.erase(oldest);
    return {};
  }

  // Returns a callback that drains an exec's output after its client detaches. At shutdown the
  // callback may outlive `this`; guard() then makes it do nothing.
  FifoExecStreams::OnDetach detach_handler(std::string exec_id,
                                           std::shared_ptr<ExecProgress> exec) {
    return node_.background.guard([this, exec_id, exec](std::shared_ptr<DetachedStreams> remains) {
      if (remains->input_open && exec->state.running) {
        node_.background.start(end_input(exec_id, exec->state.config.container_id));
      }
      node_.background.start(discard_output(std::move(remains)));
    });
  }

  asio::awaitable<void> end_input(std::string exec_id, std::string container) {
    const Status closed = co_await node_.runtime.exec_close_stdin(container, exec_id);
    if (!closed) base::log_debug("agent", "exec " + exec_id + ": " + closed.error().message);
  }

  NodeContext& node_;
  std::map<std::string, std::shared_ptr<ExecProgress>, std::less<>> execs_;
  std::deque<std::string> exec_order_;  // oldest first, for eviction
  async::BlockingWork log_disk_;  // apart from the node's, so that logs don't wait for flushes
  const std::shared_ptr<FolderWatch::Shared> watches_ =
      std::make_shared<FolderWatch::Shared>(node_.loop);
};

}  // namespace

std::unique_ptr<Containers> make_containers(NodeContext& node) {
  return std::make_unique<NodeContainers>(node);
}

}  // namespace skep::agent
