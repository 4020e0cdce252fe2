// GET /skep/v1/logs?service=ID[&task=ID], with which a manager fetches a service's logs from one
// node. It also takes Docker's log parameters. The response has the lines of the service's
// containers on this node, merged by time, in the binary format of task_line.hpp.
//
// With `former`, it also has the logs that this node keeps of tasks whose containers are gone. With
// `grep`, it has only the lines with that text, and `context` lines around each (log_search.hpp).
//
// With `follow`, containers that appear later are included from their first line. The stream ends
// once all containers have exited; the manager asks again when the node gets another task.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/logs/log_format.hpp"
#include "daemon/api/logs/log_merge.hpp"
#include "daemon/api/logs/log_search.hpp"
#include "daemon/api/views/container_view.hpp"

namespace skep::api {
namespace {

// A container's last line may be logged up to this long after its exit.
constexpr std::chrono::seconds kLoggerLagMax{10};

// Returns a sink that passes to `queue` those lines of a task that `excerpts` picks.
agent::LogSink line_sink(LogMerge::Queue& queue, model::TaskId task, LogExcerpts excerpts,
                         model::Labels more) {
  return [&queue, task, excerpts,
          more](std::span<agent::LogLine> lines) mutable -> asio::awaitable<bool> {
    for (agent::LogLine& read : excerpts.pick(lines)) {
      TaskLine line{read.is_stderr ? TaskLine::Kind::err : TaskLine::Kind::out,
                    std::max(read.time, model::WallTime()), task, std::move(read.text)};
      if (!read.attrs.empty()) line.details = log_details(read.attrs);
      if (!more.empty()) model::append_item(line.details, ",", log_details(more));
      if (queue.is_full()) co_await queue.await_room();
      queue.push(std::move(line));
    }
    co_return true;
  };
}

// Reads the former logs of one slot in turn. Their tasks ran one after another, and may be thousands.
asio::awaitable<Status> read_former_lines(agent::Containers& containers,
                                          std::vector<agent::FormerLog> logs, agent::LogQuery query,
                                          LogSearch search, LogMerge::Queue& queue) {
  for (const agent::FormerLog& log : logs) {
    const model::Labels slot = {{"skep.slot", std::to_string(log.slot)}};
    const agent::LogSink sink =
        line_sink(queue, log.task, LogExcerpts(search, query.readers), slot);
    SKEP_CO_TRY(co_await containers.read_former(log, query, sink));
  }
  co_return Status();
}

asio::awaitable<Status> read_task_lines(agent::Containers& containers, ContainerRow container,
                                        model::TaskId task, agent::LogQuery query, LogSearch search,
                                        LogMerge::Queue& queue) {
  SKEP_CO_TRY(check_keeps_logs(*container));
  query.caught_up = [&queue] { queue.go_live(); };
  const agent::LogSink sink = line_sink(queue, task, LogExcerpts(search, query.readers), {});
  const Status outcome = co_await containers.logs(container->id, std::move(query), sink);
  // A container that was removed meanwhile has no log any more, which is no error.
  if (outcome || outcome.error().kind == ErrorKind::not_found) co_return Status();
  co_return fail(outcome.error().within("container " + container->name));
}

class NodeLogFeed final : public LogFeed {
 public:
  NodeLogFeed(Context& context, const Request& request, agent::LogQuery query, LogSearch search,
              std::vector<agent::FormerLog> former)
      : containers_(context.containers),
        principal_(request.principal),
        service_(request.query_value("service")),
        task_(request.query_value("task")),
        query_(std::move(query)),
        search_(std::move(search)),
        asked_at_(context.options.now()) {
    for (agent::FormerLog& log : former) {
      if (log.written_at + kLoggerLagMax >= query_.since &&
          (task_.empty() || log.task.str() == task_))
        former_[log.slot].push_back(std::move(log));
    }
  }

  asio::awaitable<bool> add_sources(LogMerge& merge) override {
    if (std::exchange(begun_, true) && !query_.follow) co_return false;
    const auto is_own = [this](const ContainerRow& one) {
      return task_label(*one, "service.id") == service_;
    };
    query_.readers = std::max<size_t>(
        1, former_.size() + static_cast<size_t>(std::ranges::count_if(containers_.list(), is_own)));
    for (const auto& entry : std::exchange(former_, {})) {
      merge.add({.task = entry.second.front().task},
                [this, logs = entry.second, query = query_](LogMerge::Queue& queue) {
                  return read_former_lines(containers_, logs, query, search_, queue);
                });
    }
    std::set<std::string> present;
    for (const ContainerRow& container : containers_.list()) {
      if (!is_own(container) || !model::may_manage(principal_, container->name)) continue;
      const std::string id = task_label(*container, "task.id");
      const std::optional<model::TaskId> task = model::TaskId::parse(id);
      if (!task || (!task_.empty() && id != task_)) continue;
      present.insert(container->id);
      if (known_.contains(container->id) || ended_before(*container, query_.since)) continue;
      merge.add({.task = *task},
                [this, container, of = *task, query = query_](LogMerge::Queue& queue) {
                  return read_task_lines(containers_, container, of, query, search_, queue);
                });
    }
    known_ = std::move(present);
    query_.tail.reset();
    co_return false;
  }

  void print(TaskLine& line, std::string* bytes) override {
    if (line.kind == TaskLine::Kind::history_end) {
      line.time = asked_at_;
      line.text = kKnowsLogSearch;
    }
    encode_task_line(line, bytes);
  }

  std::string ending() override { return ""; }

 private:
  static bool ended_before(const agent::Container& container, model::WallTime time) {
    return container.state == agent::ContainerState::exited && container.finished_at &&
           container.finished_at + kLoggerLagMax < time;
  }

  agent::Containers& containers_;
  const model::Principal principal_;
  const std::string service_;
  const std::string task_;
  agent::LogQuery query_;  // for the next container
  const LogSearch search_;
  const model::WallTime asked_at_;
  bool begun_ = false;
  std::set<std::string> known_;                               // ids of containers
  std::map<uint64_t, std::vector<agent::FormerLog>> former_;  // by slot, until they are added
};

Answer send_node_logs(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(agent::LogQuery query, parse_log_query(request, context.options.now()));
  SKEP_CO_TRY_ASSIGN(LogSearch search, LogSearch::parse(request));
  const auto service = model::ServiceId::parse(request.query_value("service"));
  if (!service) co_return fail(ErrorKind::invalid, "query service: not the id of a service");
  std::vector<agent::FormerLog> former;
  if (query.former) {
    SKEP_CO_TRY_ASSIGN(former, co_await context.containers.former_logs(*service));
  }
  NodeLogFeed feed(context, request, std::move(query), std::move(search), std::move(former));
  const bool begun = co_await exchange.begin_stream(200, "application/octet-stream");
  if (begun) co_await LogMerge::send(feed, exchange);
  co_return Response::sent();
}

}  // namespace

const Routes kNodeLogRoutes = {{"GET", "/skep/v1/logs", &send_node_logs, Role::read}};

}  // namespace skep::api
