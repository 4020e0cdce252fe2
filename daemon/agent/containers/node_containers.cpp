// Lookups, actions, waits and logs. Execs are in node_execs.cpp.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/node_containers.hpp"

#include <utility>

#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/containers/log_reader.hpp"

namespace skep::agent {

NodeContainers::NodeContainers(asio::any_io_executor loop, drivers::RuntimeDriver& runtime,
                               ContainerTable& table, const AgentOptions& options,
                               const RuntimeStatus& runtime_status,
                               async::CoroutineGroup& background)
    : loop_(std::move(loop)),
      runtime_(runtime),
      table_(table),
      options_(options),
      runtime_status_(runtime_status),
      background_(background) {}

std::vector<std::shared_ptr<const Container>> NodeContainers::list() const {
  return table_.list();
}

Result<std::shared_ptr<const Container>> NodeContainers::find(std::string_view reference) const {
  return table_.find(reference);
}

asio::awaitable<Result<bool>> NodeContainers::stop(std::string id, std::string signal,
                                                   std::optional<model::Nanoseconds> grace) {
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(id));
  if (!row->has_process()) {
    co_return false;
  }
  if (signal.empty()) signal = row->spec.stop_signal;
  const int64_t grace_ms =
      grace ? std::chrono::duration_cast<std::chrono::milliseconds>(*grace).count()
            : stop_grace_ms(row->spec);
  model::Labels more;
  more["signal"] = signal.empty() ? "SIGTERM" : signal;
  table_.publish(*row, "kill", std::move(more));
  SKEP_CO_TRY(co_await runtime_.stop(row->id, signal, grace_ms));
  table_.publish(*row, "stop", {});
  co_return true;
}

asio::awaitable<Status> NodeContainers::kill(std::string id, std::string signal) {
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(id));
  if (!row->has_process()) {
    co_return fail(ErrorKind::conflict, "container " + row->id + " is not running");
  }
  if (signal.empty()) signal = "SIGKILL";
  const Status sent = co_await runtime_.signal(row->id, signal);
  if (!sent) {
    const bool gone =
        sent.error().kind == ErrorKind::precondition || sent.error().kind == ErrorKind::not_found;
    if (!gone) co_return sent;
    co_return fail(ErrorKind::conflict, "container " + row->id + " is not running");
  }
  model::Labels more;
  more["signal"] = signal;
  table_.publish(*row, "kill", std::move(more));
  co_return Status();
}

asio::awaitable<Status> NodeContainers::remove(std::string id, bool force) {
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(id));
  if (row->has_process() && !force) co_return fail(still_runs(row->name));
  const Status removed = co_await runtime_.remove(row->id, force);
  if (!removed && removed.error().kind == ErrorKind::precondition) {
    co_return fail(still_runs(row->name));
  }
  if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  if (table_.get(row->id)) {
    table_.erase(row->id);
    table_.publish(*row, "destroy", {});
  }
  co_return Status();
}

asio::awaitable<Result<int64_t>> NodeContainers::wait(std::string id, WaitCondition condition) {
  SKEP_CO_TRY_ASSIGN(std::shared_ptr<const Container> row, table_.find(id));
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
    co_await table_.changed(full);
    const std::shared_ptr<const Container> now = table_.get(full);
    if (!now) break;
    row = now;
  }
  co_return row->exit_code;
}

asio::awaitable<Status> NodeContainers::logs(
    std::string id, LogQuery query, std::function<asio::awaitable<bool>(const LogLine&)> sink) {
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<const Container> row, table_.find(id));
  const std::string full = row->id;
  LogSource source;
  source.folder = container_log_folder(options_, full);
  source.ended = [this, full] {
    const std::shared_ptr<const Container> now = table_.get(full);
    return !now || now->state == ContainerState::exited || now->state == ContainerState::dead;
  };
  source.change = [this, full] { return table_.changed(full); };
  source.watches = watches_;
  co_return co_await read_log(std::move(source), query, std::move(sink));
}

}  // namespace skep::agent
