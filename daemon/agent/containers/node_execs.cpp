// Runs additional processes in a container: creates the FIFOs, starts the process and waits for it
// to exit.
//
// A command that can't be started still gets an exit code, as in a shell: 127 if it isn't found,
// 126 if it can't be executed.
// SPDX-License-Identifier: Apache-2.0

#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <filesystem>
#include <system_error>
#include <utility>

#include "core/model/words.hpp"
#include "daemon/agent/containers/node_containers.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

constexpr size_t kExecsMax = 1024;  // kept for inspection; the oldest finished one is evicted
constexpr size_t kExecBytesMax = 256 << 10;
constexpr int64_t kExitMissing = 127;
constexpr int64_t kExitNotExecutable = 126;
constexpr int64_t kExitUnknown = 137;  // the container or runtime was lost while the process ran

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

}  // namespace

Result<std::string> NodeContainers::exec_create(ExecConfig config) {
  SKEP_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(config.container_id));
  if (row->state != ContainerState::running) {
    return fail(ErrorKind::conflict, "container " + row->id + " is not running");
  }
  if (config.argv.empty()) return fail(ErrorKind::invalid, "No exec command specified");
  size_t bytes = config.user.size() + config.working_dir.size();
  for (const auto* list : {&config.argv, &config.env}) {
    for (const std::string& word : *list) bytes += sizeof word + word.size();
  }
  if (bytes > kExecBytesMax)
    return fail(ErrorKind::too_large,
                "an exec's command and environment are over 256 KiB; send the data to its input");
  const auto label = row->labels.find("com.docker.swarm.node.id");
  const auto node = label == row->labels.end() ? std::nullopt : model::NodeId::parse(label->second);
  SKEP_TRY_ASSIGN(std::string id, new_exec_id(node.value_or(model::NodeId())));
  SKEP_TRY(forget_old_execs());
  config.container_id = row->id;
  auto exec = std::make_shared<ExecProgress>(loop_);
  exec->state.config = std::move(config);
  table_.publish(*row, "exec_create: " + model::join(exec->state.config.argv, " "),
                 {{"execID", id}});
  execs_.emplace(id, std::move(exec));
  exec_order_.push_back(id);
  return id;
}

Status NodeContainers::forget_old_execs() {
  if (exec_order_.size() < kExecsMax) return {};
  const auto over = [this](const std::string& id) {
    const auto exec = execs_.find(id);
    return exec == execs_.end() || !exec->second->state.started || exec->second->state.exit_code;
  };
  const auto oldest = std::find_if(exec_order_.begin(), exec_order_.end(), over);
  if (oldest == exec_order_.end()) {
    return fail(ErrorKind::exhausted,
                std::to_string(kExecsMax) +
                    " exec processes are still running on this node, which is the limit");
  }
  execs_.erase(*oldest);
  exec_order_.erase(oldest);
  return {};
}

Result<ExecState> NodeContainers::exec_inspect(std::string_view exec_id) const {
  const auto at = execs_.find(exec_id);
  if (at == execs_.end()) {
    return fail(ErrorKind::not_found, "No such exec instance: " + std::string(exec_id));
  }
  return at->second->state;
}

asio::awaitable<Result<std::unique_ptr<ExecStreams>>> NodeContainers::exec_start(
    std::string exec_id) {
  const auto at = execs_.find(exec_id);
  if (at == execs_.end()) {
    co_return fail(ErrorKind::not_found, "No such exec instance: " + exec_id);
  }
  const std::shared_ptr<ExecProgress> exec = at->second;
  if (exec->state.started) {
    co_return fail(ErrorKind::conflict, "exec " + exec_id + " was started already");
  }
  exec->state.started = true;
  Result<std::unique_ptr<FifoExecStreams>> streams =
      FifoExecStreams::make(loop_, runtime_, options_.run_dir + "/exec/" + exec_id, exec_id, exec);
  if (!streams) {
    exec->state.exit_code = kExitNotExecutable;
    co_return fail(std::move(streams).error());
  }
  co_return co_await start_created_exec(exec_id, exec, std::move(*streams));
}

asio::awaitable<Result<std::unique_ptr<ExecStreams>>> NodeContainers::start_created_exec(
    std::string exec_id, std::shared_ptr<ExecProgress> exec,
    std::unique_ptr<FifoExecStreams> streams) {
  const std::string container = exec->state.config.container_id;
  drivers::ExecRequest request = exec_request(exec_id, exec->state.config);
  streams->describe(&request);
  const Status made = co_await runtime_.exec_create(request);
  Result<int64_t> started = made ? Result<int64_t>(int64_t{0}) : fail(made.error());
  if (made) started = co_await runtime_.exec_start(container, exec_id);
  if (!started) {
    const ErrorKind kind = started.error().kind;
    const bool missing = kind == ErrorKind::not_found && table_.get(container) != nullptr;
    exec->state.exit_code = missing ? kExitMissing : kExitNotExecutable;
    if (missing) co_return fail(ErrorKind::invalid, std::move(started).error().message);
    if (kind != ErrorKind::precondition) co_return fail(std::move(started).error());
    co_return fail(ErrorKind::conflict, "container " + container + " is not running");
  }
  exec->state.pid = *started;
  exec->state.running = true;
  exec->waiting = true;
  background_.start(follow_exec(exec_id, exec));
  streams->set_on_detach(detach_handler(exec_id, exec));
  const ExecConfig& config = exec->state.config;
  if (config.rows != request.rows || config.columns != request.cols) {
    // The terminal was resized while the process was starting. A failed resize affects only the
    // layout, so the command continues.
    const Status told =
        co_await runtime_.exec_resize(container, exec_id, config.rows, config.columns);
    if (!told) base::log_debug("agent", "exec " + exec_id + ": " + told.error().message);
  }
  if (const auto row = table_.get(container)) {
    model::Labels more;
    more["execID"] = exec_id;
    table_.publish(*row, "exec_start: " + model::join(exec->state.config.argv, " "),
                   std::move(more));
  }
  co_return std::unique_ptr<ExecStreams>(std::move(streams));
}

// The streams may outlive this object during daemon shutdown.
FifoExecStreams::OnDetach NodeContainers::detach_handler(std::string exec_id,
                                                         std::shared_ptr<ExecProgress> exec) {
  return background_.guard([this, exec_id, exec](std::shared_ptr<DetachedStreams> remains) {
    if (remains->input_open && exec->state.running) {
      background_.start(end_input(exec_id, exec->state.config.container_id));
    }
    background_.start(discard_output(std::move(remains)));
  });
}

void NodeContainers::release_old_execs() {
  std::error_code error;
  const std::filesystem::path all = options_.run_dir + "/exec";
  std::vector<std::string> folders;
  for (std::filesystem::directory_iterator at(all, error), end; !error && at != end;
       at.increment(error)) {
    folders.push_back(at->path().string());
  }
  for (std::string& folder : folders) {
    background_.start(discard_output(reopen_output(loop_, std::move(folder))));
  }
}

asio::awaitable<void> NodeContainers::end_input(std::string exec_id, std::string container) {
  const Status closed = co_await runtime_.exec_close_stdin(container, exec_id);
  if (!closed) base::log_debug("agent", "exec " + exec_id + ": " + closed.error().message);
}

asio::awaitable<void> NodeContainers::follow_exec(std::string exec_id,
                                                  std::shared_ptr<ExecProgress> exec) {
  const std::string container = exec->state.config.container_id;
  Result<int64_t> end = co_await runtime_.exec_wait(container, exec_id);
  // Retry if the driver was lost. It returns not_found for an exec it no longer knows.
  while (!end && (end.error().kind == ErrorKind::plugin_lost ||
                  end.error().kind == ErrorKind::unavailable)) {
    async::Signal never(loop_);
    co_await never.changed_within(options_.retry_first);
    end = co_await runtime_.exec_wait(container, exec_id);
  }
  exec->state.running = false;
  exec->state.exit_code = end.value_or(kExitUnknown);
  exec->waiting = false;
  exec->changed.notify();
  const auto row = table_.get(container);
  if (!row) co_return;
  model::Labels more;
  more["execID"] = exec_id;
  more["exitCode"] = std::to_string(*exec->state.exit_code);
  table_.publish(*row, "exec_die", std::move(more));
}

asio::awaitable<Status> NodeContainers::exec_resize(std::string exec_id, uint16_t rows,
                                                    uint16_t columns) {
  const auto at = execs_.find(exec_id);
  if (at == execs_.end()) {
    co_return fail(ErrorKind::not_found, "No such exec instance: " + exec_id);
  }
  const std::shared_ptr<ExecProgress> exec = at->second;
  // If the process isn't running yet, the size is saved and applied when it starts.
  exec->state.config.rows = rows;
  exec->state.config.columns = columns;
  if (!exec->state.running) co_return Status();
  co_return co_await runtime_.exec_resize(exec->state.config.container_id, exec_id, rows, columns);
}

}  // namespace skep::agent
