// GET /skep/v1/logs?service=ID[&task=ID], with which a manager fetches a service's logs from one
// node. It also takes Docker's log parameters. The response has the lines of the service's
// containers on this node, merged by time, in the binary format of task_line.hpp.
//
// With `follow`, containers that appear later are included from their first line. The stream ends
// once all containers have exited; the manager asks again when the node gets another task.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>
#include <utility>

#include "daemon/api/handler/context.hpp"
#include "daemon/api/logs/log_format.hpp"
#include "daemon/api/logs/log_merge.hpp"
#include "daemon/api/views/container_view.hpp"

namespace skep::api {
namespace {

// A container's last line may be logged up to this long after its exit.
constexpr std::chrono::seconds kLoggerLagMax{10};

asio::awaitable<Status> read_task_lines(agent::Containers& containers, ContainerRow container,
                                        model::TaskId task, agent::LogQuery query,
                                        LogMerge::Queue& queue) {
  SKEP_CO_TRY(check_keeps_logs(*container));
  query.caught_up = [&queue] { queue.go_live(); };
  const auto sink = [&queue, task](const agent::LogLine& read) -> asio::awaitable<bool> {
    TaskLine line;
    line.kind = read.is_stderr ? TaskLine::Kind::err : TaskLine::Kind::out;
    line.time = std::max(read.time, model::WallTime());
    line.task = task;
    line.text = read.text;
    line.details = log_details(read.attrs);
    co_await queue.push(std::move(line));
    co_return true;
  };
  const Status outcome = co_await containers.logs(container->id, std::move(query), sink);
  // A container that was removed meanwhile has no log any more, which is no error.
  if (outcome || outcome.error().kind == ErrorKind::not_found) co_return Status();
  co_return fail(outcome.error().within("container " + container->name));
}

class NodeLogFeed final : public LogFeed {
 public:
  NodeLogFeed(Context& context, const Request& request, agent::LogQuery query)
      : containers_(context.containers),
        service_(request.query_value("service")),
        task_(request.query_value("task")),
        query_(std::move(query)),
        asked_at_(context.options.now()) {}

  asio::awaitable<bool> add_sources(LogMerge& merge) override {
    if (std::exchange(begun_, true) && !query_.follow) co_return false;
    std::set<std::string> present;
    for (const ContainerRow& container : containers_.list()) {
      if (task_label(*container, "service.id") != service_) continue;
      const std::string id = task_label(*container, "task.id");
      const std::optional<model::TaskId> task = model::TaskId::parse(id);
      if (!task || (!task_.empty() && id != task_)) continue;
      present.insert(container->id);
      if (known_.contains(container->id) || ended_before(*container, query_.since)) continue;
      merge.add(*task, model::NodeId(),
                [this, container, of = *task, query = query_](LogMerge::Queue& queue) {
                  return read_task_lines(containers_, container, of, query, queue);
                });
    }
    known_ = std::move(present);
    query_.tail.reset();
    co_return false;
  }

  void print(TaskLine line, std::string* bytes) override {
    if (line.kind == TaskLine::Kind::history_end) line.time = asked_at_;
    encode_task_line(line, bytes);
  }

  std::string ending() override { return ""; }

 private:
  static bool ended_before(const agent::Container& container, model::WallTime time) {
    return container.state == agent::ContainerState::exited && container.finished_at &&
           container.finished_at + kLoggerLagMax < time;
  }

  agent::Containers& containers_;
  const std::string service_;
  const std::string task_;
  agent::LogQuery query_;  // for the next container
  const model::WallTime asked_at_;
  bool begun_ = false;
  std::set<std::string> known_;  // ids of containers
};

Answer send_node_logs(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(agent::LogQuery query, parse_log_query(request, context.options.now()));
  if (!model::ServiceId::parse(request.query_value("service"))) {
    co_return fail(ErrorKind::invalid, "query service: not the id of a service");
  }
  NodeLogFeed feed(context, request, std::move(query));
  const bool begun = co_await exchange.begin_stream(200, "application/octet-stream");
  if (begun) co_await LogMerge::send(feed, exchange);
  co_return Response::sent();
}

}  // namespace

const Routes kNodeLogRoutes = {{"GET", "/skep/v1/logs", &send_node_logs, Role::read}};

}  // namespace skep::api
